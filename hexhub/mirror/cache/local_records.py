"""This node's records of the upstream's latest response for each cached file.

Replicating them would fill the Raft log. They are saved in a local file instead, so that a restart
does not revalidate every file. Losing that file costs only those requests.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import Annotated, ClassVar, Generic, TypeVar

import msgspec
import structlog

from hexhub.formats.repository.key_chain import Freshness
from hexhub.mirror.client.response_info import Headers
from hexhub.schema import CachedFile

FILES_MAX = 50_000
"""More than hex.pm has packages."""
SAVED_PER_S = 40
"""The file is rewritten whole, so a large one is saved less often."""


class Validation(msgspec.Struct, frozen=True, array_like=True):
    """The upstream confirmed the content with this checksum."""

    checksum: bytes
    at: Annotated[datetime, msgspec.Meta(tz=True)]


class ReceivedHeaders(Validation, frozen=True):
    """The freshness header of that response. 0.12.0 recorded other headers too, and verified none."""

    fields: Headers
    freshness: Freshness | None = None


R = TypeVar("R", bound=Validation)


class _LocalRecords(Generic[R]):
    saved_prefix: ClassVar[str] = ""
    _decoder: msgspec.msgpack.Decoder[tuple[str, dict[str, R]]]

    def __init__(self, file: Path, upstream_url: str, now: Callable[[], datetime]) -> None:
        self._file = file
        self._upstream_url = upstream_url
        self._now = now
        self._records: dict[str, R] = {}
        self._restored: set[str] = set()
        self._is_saved = True
        self._saved_at = now()
        self._writing = threading.Lock()
        with suppress(OSError, ValueError, msgspec.DecodeError):
            url, records = self._decoder.decode(file.read_bytes())
            if url == upstream_url:
                self._records, self._restored = records, set(records)

    def get(self, row: CachedFile) -> R | None:
        """Return the latest record for a row's content."""
        found = self._records.get(row.path)
        if found is None or found.checksum != row.checksum:
            return None
        if row.path in self._restored and found.at > self._now():
            self.discard(row.path)  # the clock was wrong before the restart
            return None
        return found

    def put(self, path: str, record: R) -> None:
        """Store a record. At the size limit, it replaces the oldest one."""
        self.discard(path)
        if len(self._records) >= FILES_MAX:
            self.discard(next(iter(self._records)))
        self._records[path] = record

    def discard(self, path: str) -> None:
        """Delete the record of a path."""
        self._records.pop(path, None)
        self._restored.discard(path)
        if path.startswith(self.saved_prefix):
            self._is_saved = False

    @property
    def is_save_due(self) -> bool:
        """Whether a periodic save is worth its cost."""
        return (
            abs(self._now() - self._saved_at).total_seconds() >= len(self._records) // SAVED_PER_S
        )

    async def save(self) -> None:
        """Write the file if a record has changed. A failure is only logged."""
        if self._is_saved:
            return
        self._is_saved, self._saved_at = True, self._now()
        try:
            await asyncio.to_thread(self._write, dict(self._records))
        except OSError as error:
            self._is_saved = False
            structlog.get_logger().warning(
                "failed to save validation times; will retry", error=str(error)
            )

    def _write(self, records: dict[str, R]) -> None:
        saved = {path: each for path, each in records.items() if path.startswith(self.saved_prefix)}
        partial = self._file.with_name(f"{self._file.name}.partial")
        with self._writing:  # the thread of a canceled save may still be running
            self._file.parent.mkdir(mode=0o700, exist_ok=True)
            partial.write_bytes(msgspec.msgpack.encode((self._upstream_url, saved)))
            partial.replace(self._file)


class ValidationTimes(_LocalRecords[Validation]):
    """When the upstream last confirmed each file."""

    saved_prefix = "packages/"
    _decoder = msgspec.msgpack.Decoder(tuple[str, dict[str, Validation]])


class HeaderRecords(_LocalRecords[ReceivedHeaders]):
    """The latest headers of each file. A validation by an older member does not renew them."""

    _decoder = msgspec.msgpack.Decoder(tuple[str, dict[str, ReceivedHeaders]])

    def of_path(self, path: str) -> ReceivedHeaders | None:
        """Return the latest record of a path, for any content."""
        return self._records.get(path)
