"""The LMDB file that stores the journal."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from pathlib import Path

import lmdb

from cluster.files import rename_durably
from cluster.storage.environment import (
    DATA,
    Environment,
    ReadOnlyHandler,
    translate_read_errors,
    translate_write_errors,
)

NEW = DATA + ".new"
JOURNAL_SPACES = ("entries", "meta")


class Log:
    """The journal's environment: entries by index, and a few named values. Fully synced."""

    def __init__(self, path: Path, *, map_size: int) -> None:
        self._map_size = map_size
        (path / NEW).unlink(missing_ok=True)  # killed while it was written
        self._env = Environment(path, JOURNAL_SPACES, map_size=map_size, check=True)
        self._entries, self._meta = self._env.dbs

    def set_read_only_handler(self, handler: ReadOnlyHandler) -> None:
        """Set the callback that decides whether to retry a write on a read-only disk."""
        self._env.on_read_only = handler

    def size(self) -> int:
        """The size of the allocated pages in bytes, including free ones."""
        return self._env.size()

    def compact(self) -> None:
        """Rewrite the file without free pages. No reader may be open."""
        old, compacted = self._env, self._env.path / NEW
        try:
            with compacted.open("wb") as file, translate_write_errors():
                old.copy(old.begin_copy(), file.fileno())
                os.fsync(file.fileno())
        except BaseException:
            compacted.unlink(missing_ok=True)
            raise
        old.close()
        rename_durably(compacted, old.path / DATA)
        self._env = Environment(old.path, JOURNAL_SPACES, map_size=self._map_size)
        self._env.on_read_only = old.on_read_only
        self._entries, self._meta = self._env.dbs

    def entries(self, start: int = 0, stop: int = 1 << 63) -> Iterator[tuple[int, bytes]]:
        """Stored entries with start <= index < stop."""
        with (
            translate_read_errors(self._env.path),
            self._env.reading() as txn,
            txn.cursor(self._entries) as cursor,
        ):
            if cursor.set_range(start.to_bytes(8, "big")):
                for key, value in cursor.iternext():
                    index = int.from_bytes(key, "big")
                    if index >= stop:
                        return
                    yield index, value

    def values(self) -> dict[bytes, bytes]:
        """Return the log's metadata, such as the term and the commit index, by key."""
        with self._env.reading() as txn, txn.cursor(self._meta) as cursor:
            return dict(cursor.iternext())

    def write(
        self,
        cut: tuple[int, int] | None,
        drop: tuple[int, int] | None,
        entries: Iterable[tuple[int, bytes]],
        values: dict[bytes, bytes],
    ) -> None:
        """Atomically delete two index ranges (first, stop), add entries and set values."""

        def work(txn: lmdb.Transaction[bytes]) -> None:
            for span in (cut, drop):
                for index in range(*span) if span else ():
                    txn.delete(index.to_bytes(8, "big"), db=self._entries)
            for index, value in entries:
                txn.put(index.to_bytes(8, "big"), value, db=self._entries)
            for key, value in values.items():
                txn.put(key, value, db=self._meta)

        self._env.write(work)

    def close(self) -> None:
        self._env.close()
