"""Reads and writes rows inside one LMDB transaction."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator

import lmdb

from cluster.errors import Damaged
from cluster.storage import state_machine
from cluster.storage.environment import (
    CORRUPT,
    DATA,
    Environment,
)
from cluster.storage.state_machine import Space

"""LMDB reports damage to the page that lists the databases only as a failed transaction."""


class RowReader:
    """A read transaction over the rows. Close it with `leave`."""

    __slots__ = ("_env", "_meta", "_reads", "_recent", "_rows", "_txn")

    def __init__(self, env: Environment) -> None:
        self._env = env
        self._rows = env.dbs[Space.ROWS]
        self._recent = env.dbs[Space.RECENT]
        self._meta = env.dbs[Space.META]
        self._txn = env.view()
        self._reads = 0

    def _count_read(self) -> None:
        """Pause a long-running reader thread now and then, so that the event loop gets to run.

        LMDB releases the interpreter lock too briefly for a waiting thread to take it, and each
        release restarts the timer after which that thread would demand it.
        """
        self._reads += 1
        if not self._reads % 128 and threading.current_thread() is not threading.main_thread():
            time.sleep(0.0001)

    def get(self, key: bytes) -> bytes | None:
        """Return the stored bytes for a key, or None."""
        self._count_read()
        try:
            return self._txn.get(key, db=self._rows)
        except CORRUPT as error:
            raise self._report(error) from None

    def _report(self, error: lmdb.Error) -> Damaged:
        problem = f"{self._env.path / DATA} is damaged: {error}"
        self._env.on_damage(problem)
        return Damaged(problem)

    def scan(
        self, start: bytes, stop: bytes, *, reverse: bool = False
    ) -> Iterator[tuple[bytes, bytes]]:
        """Rows with start <= key < stop, in key order or backwards."""
        self._count_read()
        try:
            with self._txn.cursor(self._rows) as cursor:
                if not reverse:
                    if cursor.set_range(start):
                        for item in cursor.iternext():
                            if item[0] >= stop:
                                return
                            yield item
                elif cursor.prev() if cursor.set_range(stop) else cursor.last():
                    for item in cursor.iterprev():
                        if item[0] < start:
                            return
                        yield item
        except CORRUPT as error:
            raise self._report(error) from None

    def revision(self, start: bytes, stop: bytes) -> tuple[int, int]:
        """How many rows have start <= key < stop, and the index of their last change."""
        changes = []
        try:
            with self._txn.cursor(self._rows) as cursor:
                if cursor.set_range(start):
                    for key, row in cursor.iternext():
                        if key >= stop:
                            break
                        changes.append(row[:8])  # big-endian, so byte order is numeric order
        except CORRUPT as error:
            raise self._report(error) from None
        return len(changes), state_machine.changed_at(max(changes, default=None))

    def _read_meta(self, key: bytes) -> bytes:
        try:
            return self._txn.get(key, db=self._meta) or b""
        except CORRUPT as error:
            raise self._report(error) from None

    def applied(self) -> int:
        """The index of the last applied log entry."""
        return int.from_bytes(self._read_meta(state_machine.APPLIED)[:8], "big")

    def schema(self) -> tuple[int, bytes]:
        """The stored schema number and index definitions."""
        return state_machine.decode_schema(self._read_meta(state_machine.SCHEMA))

    def schema_number(self) -> int:
        """The schema number of the stored rows; 0 if none is recorded."""
        return self.schema()[0]

    def metadata(self) -> list[tuple[bytes, bytes]]:
        """The raw applied index, schema and entry version."""
        try:
            with self._txn.cursor(self._meta) as cursor:
                return list(cursor.iternext())
        except CORRUPT as error:
            raise self._report(error) from None

    def history(self) -> bytes:
        """Index and proposal ids of the newest entry that changed something."""
        try:
            with self._txn.cursor(self._recent) as cursor:
                return b"".join(cursor.item()) if cursor.last() else b""
        except CORRUPT as error:
            raise self._report(error) from None

    def follows(self, history: bytes) -> bool:
        """Whether `history` identifies one of the recently applied entries."""
        try:
            return len(history) > 8 and self._txn.get(history[:8], db=self._recent) == history[8:]
        except CORRUPT as error:
            raise self._report(error) from None

    def leave(self) -> None:
        """End this reader's read transaction."""
        self._env.leave(self._txn)
        # LMDB frees the reader slot only with this object, and a closed view can live much longer.
        del self._txn


class RowWriter:
    """The rows inside a write transaction, as the state machine sees them."""

    def __init__(self, txn: lmdb.Transaction[bytes], env: Environment) -> None:
        self._txn = txn
        self._dbs = env.dbs

    def get(self, space: Space, key: bytes) -> bytes | None:
        return self._txn.get(key, db=self._dbs[space])

    def put(self, space: Space, key: bytes, value: bytes) -> None:
        self._txn.put(key, value, db=self._dbs[space])

    def delete(self, space: Space, key: bytes) -> None:
        self._txn.delete(key, db=self._dbs[space])

    def scan(self, space: Space, start: bytes, stop: bytes) -> Iterator[tuple[bytes, bytes]]:
        with self._txn.cursor(self._dbs[space]) as cursor:
            if cursor.set_range(start) if start else cursor.first():
                for item in cursor.iternext():
                    if item[0] >= stop:
                        return
                    yield item
