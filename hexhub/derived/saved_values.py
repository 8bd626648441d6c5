"""Persists per-package derived values in a file, to speed up the next start.

The file is validated on load. Its log position must be in the current database's history, and each
value's row revisions must still match. Any other value is recomputed.

The package catalog and the public registry chunks are saved in `DATA_DIR/derived` at shutdown and
every ten minutes (`node/background/saved_lists.py`). The directory is safe to delete.
"""

from __future__ import annotations

import asyncio
import hashlib
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Generic, TypeAlias, TypeVar

import msgspec
import structlog

from cluster.files import replace_file
from hexhub import __version__

if TYPE_CHECKING:
    from cluster import Store

T = TypeVar("T")

Name: TypeAlias = tuple[str, str]
"""Repository and package."""
Basis: TypeAlias = tuple[int | str, ...]
"""The input revisions of a value. An equal basis implies an equal value."""
_Found: TypeAlias = dict[Name, tuple[Basis, msgspec.Raw]]

FORMAT = 1
ENTRIES_MAX = 16_384
"""Log entries after which the file is rewritten. History covers only the last 65,536."""
DIGEST_SIZE = 32
BATCH_SIZE = 100
"""Values encoded between releases of the GIL."""


class _Content(msgspec.Struct, array_like=True):
    format: int
    version: str
    applied: int
    history: bytes
    values: list[tuple[Name, Basis, msgspec.Raw]]


class SavedValues(Generic[T]):
    """One file of values of one type."""

    def __init__(
        self, path: Path, kind: type[T], finish: Callable[[T], T] = lambda value: value
    ) -> None:
        """`finish` is called for each value that was read."""
        self._path = path
        self._finish = finish
        self._encode = msgspec.msgpack.Encoder().encode
        self._decode = msgspec.msgpack.Decoder(kind).decode
        self._found: _Found = {}
        self._applied = 0

    async def load(self, store: Store) -> None:
        """Load the file, unless it is corrupt or from another version or database history."""
        read = await asyncio.to_thread(self._read)
        if read is None:
            return
        applied, history, found = read
        with store.view() as view:
            if view.follows(history):
                self._applied, self._found = applied, found

    def is_old(self, store: Store) -> bool:
        """Whether the file should be rewritten before its log position leaves the history."""
        return store.applied - self._applied > ENTRIES_MAX

    def take(self, name: Name, basis: Basis) -> T | None:
        """Pop a package's loaded value; None if it is missing or its basis differs."""
        before, raw = self._found.pop(name, ((), None))
        if raw is None or before != basis:
            return None
        try:
            return self._finish(self._decode(raw))
        except msgspec.MsgspecError:
            return None

    def drop(self) -> None:
        """Discard the loaded values that were not used."""
        self._found = {}

    async def save(
        self, store: Store, values: Mapping[Name, T], bases: Mapping[Name, Basis]
    ) -> None:
        """Replace the file. A failure is only logged, because the file is just a cache."""
        try:
            with store.view() as view:
                applied, history = view.applied, view.history
            await asyncio.to_thread(self._write, applied, history, dict(values), dict(bases))
            self._applied = applied
        except Exception as error:
            structlog.get_logger().warning(
                "failed to save derived data; the next start will take longer",
                path=str(self._path),
                reason=str(error),
            )

    def _read(self) -> tuple[int, bytes, _Found] | None:
        try:
            data = self._path.read_bytes()
            digest, body = data[:DIGEST_SIZE], memoryview(data)[DIGEST_SIZE:]
            if hashlib.sha256(body).digest() != digest:
                return None
            content = msgspec.msgpack.decode(body, type=_Content)
        except (OSError, msgspec.MsgspecError):
            return None
        if (content.format, content.version) != (FORMAT, __version__):
            return None
        found = {name: (basis, raw) for name, basis, raw in content.values}
        return content.applied, content.history, found

    def _write(
        self, applied: int, history: bytes, values: dict[Name, T], bases: dict[Name, Basis]
    ) -> None:
        encoded = []
        for name, value in values.items():
            if (basis := bases.get(name)) is not None:
                encoded.append((name, basis, msgspec.Raw(self._encode(value))))
                if len(encoded) % BATCH_SIZE == 0:
                    time.sleep(0)
        body = self._encode(_Content(FORMAT, __version__, applied, history, encoded))
        self._path.parent.mkdir(exist_ok=True)
        replace_file(self._path, hashlib.sha256(body).digest() + body)
