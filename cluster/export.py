"""Incremental, consistent exports of the tables, and their conversion back into a snapshot.

An export is a sequence of chunks that each cover a key range. Boundaries depend on the rows alone,
so every member produces the same chunks. Index rows are omitted, because each row lists its own.

A long read transaction would block the growth of the database. The exporter therefore reads chunks
one at a time, repeats this for those that changed meanwhile, and reads only the last few in a
single transaction. Later exports reuse every chunk whose range has not changed.
"""

from __future__ import annotations

import asyncio
import hashlib
import threading
import zlib
from bisect import bisect_left
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Generic, TypeVar

import msgpack
import msgspec

from cluster.consensus import snapshots
from cluster.errors import Conflict, Damaged
from cluster.maintenance import recovery
from cluster.storage import state_machine
from cluster.storage.environment import DATA, CheckInterrupted
from cluster.storage.rows import RowReader
from cluster.storage.state import build_state
from cluster.store import Change, Store
from cluster.table import SEPARATOR, Record, after, pack
from cluster.view import View

T = TypeVar("T")
V = TypeVar("V")

CHUNK_BYTES_MIN = 64 << 10
"""The average chunk is twice as large. A chunk ends at eight times this size, or with its table."""
CHANGES_MAX = 200_000
"""Beyond this many remembered row changes, the next export reads everything instead."""
ATTEMPTS = 10
START, END = b"\x00", b"\xff"
"""Bounds of all keys, which are UTF-8."""

_decode_rows = msgspec.msgpack.Decoder(list[tuple[bytes, bytes]]).decode


@dataclass(frozen=True, slots=True)
class Chunk:
    """Encoded rows of one table. `records` decodes them lazily; `table` is None if unknown."""

    start: bytes
    data: bytes
    table: type[Record] | None
    records: Iterator[Record]


@dataclass(frozen=True, slots=True)
class Export(Generic[T, V]):
    """The saved chunks, the store's metadata and the caller's description, all of one log index."""

    chunks: list[T]
    metadata: bytes
    description: V


@dataclass(frozen=True, slots=True)
class _Range(Generic[T]):
    stop: bytes
    read_at: int
    saved: T


class Exporter(Generic[T]):
    """Exports a store repeatedly, one export at a time.

    `save` stores a chunk and returns a reference. `is_saved` returns whether an earlier reference
    is still usable. Both run on a thread and must not wait for the network. `omit` maps a table
    to a function that selects the rows to leave out, and that depends on the row alone.
    """

    def __init__(
        self,
        store: Store,
        save: Callable[[Chunk], T],
        is_saved: Callable[[T], bool],
        omit: Mapping[type[Record], Callable[[Any], bool]] | None = None,
    ) -> None:
        self._store = store
        self._save = save
        self._is_saved = is_saved
        self._omit = omit or {}
        self._ranges: dict[bytes, _Range[T]] = {}
        self._lock = threading.Lock()
        self._changes: list[tuple[bytes, int]] = []
        self._valid_from = 0
        self._canceled = False
        self.close = store.subscribe(self._record_change, at_once=True)
        """Stop tracking changes."""

    def _record_change(self, change: Change) -> None:
        with self._lock:
            if change.keys is None or len(self._changes) + len(change.keys) > CHANGES_MAX:
                self._changes, self._valid_from = [], change.index
                return
            for record, key in change.keys:
                packed = self._store.schema.of(record).prefix + pack(key)
                self._changes.append((packed, change.index))

    async def export(
        self, describe: Callable[[View], V], commit: Callable[[], Awaitable[object]]
    ) -> Export[T, V]:
        """Export the current rows. `describe` receives a view of exactly the exported state.

        `commit` must commit any write. A change is visible shortly before it is announced, and a
        later commit proves that all announcements have arrived. Raises Conflict or Damaged.
        """
        try:
            await self._store.check_rows()
        except CheckInterrupted:  # a write doubled the memory map, which rarely happens twice
            await self._store.check_rows()
        for _ in range(ATTEMPTS):
            for _ in range(2):  # the second pass reads the changes made during the first
                await self._in_thread(lambda: self._refresh(None))
            export, applied = await self._in_thread(lambda: self._finish(describe))
            await commit()
            if await asyncio.to_thread(self._confirm, applied):
                return export
        raise Conflict("the tables changed too quickly to be exported")

    async def _in_thread(self, work: Callable[[], V]) -> V:
        """Run `work`. If canceled, wait for it to stop, because the store may close next."""
        self._canceled = False
        running = asyncio.get_running_loop().run_in_executor(None, work)
        try:
            return await asyncio.shield(running)
        except asyncio.CancelledError:
            self._canceled = True
            await asyncio.gather(running, return_exceptions=True)
            raise

    def _finish(self, describe: Callable[[View], V]) -> tuple[Export[T, V], int]:
        rows = self._store.read_rows()
        with View(lambda: rows, self._store.schema) as view:
            description = describe(view)
            self._refresh(rows)
            chunks = [each.saved for each in self._ranges.values()]
            metadata = msgpack.packb(rows.metadata())
            return Export(chunks, metadata, description), rows.applied()

    def _confirm(self, applied: int) -> bool:
        if len(self._unchanged(applied)) < len(self._ranges):
            return False
        with self._lock:
            self._changes = [each for each in self._changes if each[1] > applied]
        return True

    def _unchanged(self, until: int) -> dict[bytes, _Range[T]]:
        """The ranges without a known change between their reading and the index `until`."""
        with self._lock:
            changes, valid_from = self._changes.copy(), self._valid_from
        ranges = list(self._ranges.items())
        stops = [each.stop for _, each in ranges]
        unchanged = {start: each for start, each in ranges if each.read_at >= valid_from}
        for key, index in changes if ranges else ():
            start, each = ranges[bisect_left(stops, key + b"\x00")]
            if each.read_at < index <= until:
                unchanged.pop(start, None)
        return unchanged

    def _refresh(self, final: RowReader | None) -> None:
        """Read the changed ranges from `final`, or else each in its own transaction."""
        unchanged = self._unchanged(final.applied() if final else self._store.applied)
        # Changes to tables that only a newer member knows are not announced.
        unknown = self._unknown_tables(final) if final else []
        ranges, start = {}, START
        while start != END:
            if self._canceled:
                raise Conflict("the export was canceled")
            found = unchanged.get(start)
            if (
                found is None
                or not self._is_saved(found.saved)
                or any(start < after(prefix) and prefix < found.stop for prefix in unknown)
            ):
                found = self._read(final, start)
            ranges[start] = found
            start = found.stop
        self._ranges = ranges

    def _unknown_tables(self, rows: RowReader) -> list[bytes]:
        """The prefixes of stored tables outside the schema, and of those in the earlier export."""
        prefixes = {
            _prefix_of(each.stop[:-1]) for each in self._ranges.values() if each.stop != END
        }
        start = START
        while prefix := _next_table(rows, start):
            prefixes.add(prefix)
            start = after(prefix)
        return [each for each in prefixes if self._store.schema.named(each[:-1].decode()) is None]

    def _read(self, final: RowReader | None, start: bytes) -> _Range[T]:
        rows = final or self._store.read_rows()
        try:
            applied, prefix = rows.applied(), _next_table(rows, start)
            items, stop = _cut(rows, max(start, prefix), after(prefix)) if prefix else ([], END)
        finally:
            if final is None:
                rows.leave()
        table = self._store.schema.named(prefix[:-1].decode())
        if table and (omit := self._omit.get(table.record)):
            items = [
                (key, row)
                for key, row in items
                if not omit(table.decode(state_machine.record_of(row)))
            ]
        records = (table.decode(state_machine.record_of(row)) for _, row in items if table)
        data = msgpack.packb(items)
        chunk = Chunk(start, data, table.record if table else None, records)
        return _Range(stop, applied, self._save(chunk))


def _prefix_of(key: bytes) -> bytes:
    return key.partition(SEPARATOR)[0] + SEPARATOR


def _next_table(rows: RowReader, start: bytes) -> bytes:
    """The prefix of the first table with a row at or after `start`; empty if there is none."""
    while first := next(rows.scan(start, END), None):
        prefix = _prefix_of(first[0])
        if b"." not in prefix:  # an index is named TABLE.INDEX
            return prefix
        start = after(prefix)
    return b""


def _cut(rows: RowReader, start: bytes, stop: bytes) -> tuple[list[tuple[bytes, bytes]], bytes]:
    """Read rows up to the next chunk boundary. Returns them and the start of the next chunk."""
    items, size = [], 0
    for key, row in rows.scan(start, stop):
        items.append((key, row))
        length = len(key) + len(row)
        size += length
        if size >= CHUNK_BYTES_MIN and (
            zlib.crc32(key) % CHUNK_BYTES_MIN < length or size >= 8 * CHUNK_BYTES_MIN
        ):
            return items, key + b"\x00"
    return items, stop


def write_snapshot(folder: Path, metadata: bytes, chunks: Iterable[bytes]) -> None:
    """Convert an export into a snapshot for `restore`, in an empty folder. Raises Damaged."""
    try:
        index, term = build_state(folder, _decode_rows(metadata), map(_decode_rows, chunks))
    except msgspec.MsgspecError as error:
        raise Damaged(f"the exported tables cannot be read: {error}") from None
    with (folder / DATA).open("rb") as file:
        digest = hashlib.file_digest(file, snapshots.new_digest).digest()
    no_op = recovery.FIRST[1][0]
    meta = snapshots.Meta(
        file=DATA,
        size=(folder / DATA).stat().st_size,
        digest=digest,
        last=(no_op, index, term),
        before=(no_op, index - 1, term),
        members=(),
        cluster="",
    )
    (folder / snapshots.META).write_bytes(msgspec.msgpack.encode(meta))
