"""The application's access to the tables: a View to read, a Transaction to read and write."""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Callable, Container, Iterator, Mapping
from itertools import islice
from types import TracebackType
from typing import Any, Final, Protocol

from cluster.errors import KeyInvalid
from cluster.status import Member
from cluster.storage import log_entries, state_machine, transaction_size
from cluster.table import (
    KEY_BYTES_MAX,
    SEPARATOR,
    R,
    Record,
    Schema,
    Table,
    after as key_after,
    pack,
)


class RowReader(Protocol):
    """A read transaction over raw rows."""

    def get(self, key: bytes) -> bytes | None:
        """Return the stored bytes for a key, or None."""

    def scan(
        self, start: bytes, stop: bytes, *, reverse: bool = False
    ) -> Iterator[tuple[bytes, bytes]]:
        """Rows with start <= key < stop, in key order or backwards."""

    def revision(self, start: bytes, stop: bytes) -> tuple[int, int]:
        """How many rows have start <= key < stop, and the index of their last change."""

    def applied(self) -> int:
        """The index of the last applied log entry."""

    def schema_number(self) -> int:
        """The schema number of the stored rows; 0 if none is recorded."""

    def history(self) -> bytes:
        """Index and proposal ids of the newest entry that changed something."""

    def follows(self, history: bytes) -> bool:
        """Whether `history` identifies one of the recently applied entries."""

    def leave(self) -> None:
        """End this reader's read transaction."""


class View:
    """A consistent read-only view, used with `with`. Cheap to open; never await while it is open.

    An invalid key (with a NUL, or too long) counts as a row that does not exist.
    """

    __slots__ = ("_open", "_rows", "_schema", "members")

    def __init__(
        self,
        open_reading: Callable[[], RowReader],
        schema: Schema,
        members: Callable[[], tuple[Member, ...]] = tuple,
    ) -> None:
        self._open = open_reading
        self._schema = schema
        self.members = members
        """Lists the members as this node sees them now. A change causes no conflict."""
        self._rows: RowReader

    def __enter__(self) -> View:
        self._rows = self._open()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._rows.leave()

    @property
    def applied(self) -> int:
        """The index of the last entry visible in this view."""
        return self._rows.applied()

    @property
    def schema_number(self) -> int:
        """The schema number of the stored rows, which every member supports."""
        return self._rows.schema_number()

    @property
    def history(self) -> bytes:
        """An opaque ID of the newest entry with proposals, for `follows`; empty if there is none."""
        return self._rows.history()

    def follows(self, history: bytes) -> bool:
        """Whether this view provably includes the entry `history`. False for very old entries."""
        return self._rows.follows(history)

    def revision(self, record: type[Record], *prefix: str) -> tuple[int, int]:
        """The number of rows whose key starts with these parts, and the index of their last change.

        Within one log history, an equal revision means that no row has changed. In a transaction,
        this ignores uncommitted writes and adds no conflict check.
        """
        bounds = _bounds(self._schema.of(record).prefix, prefix, None, False)
        return self._rows.revision(*bounds) if bounds else (0, 0)

    def index_revision(self, record: type[Record], index: str, *prefix: str) -> tuple[int, int]:
        """Like `revision`, for the rows that `find` returns. It loads none of them.

        In a transaction, this ignores uncommitted writes, but adds the conflict check of `find`.
        """
        bounds = _bounds(self._schema.of(record).indexes[index].prefix, prefix, None, False)
        return self._index_revision(*bounds) if bounds else (0, 0)

    def get(self, record: type[R], *key: str) -> R | None:
        """The row with exactly this key."""
        table = self._schema.of(record)
        packed = _key(table, key)
        return None if packed is None else self._get(table, packed)

    def scan(
        self,
        record: type[R],
        *prefix: str,
        after: tuple[str, ...] | None = None,
        reverse: bool = False,
    ) -> Iterator[R]:
        """Rows whose key starts with these parts, in key order or backwards.

        `after` is a key, or its leading parts, after which to continue (before it when `reverse`).
        """
        table = self._schema.of(record)
        bounds = _bounds(table.prefix, prefix, after, reverse)
        return self._scan(table, *bounds, reverse) if bounds else iter(())

    def find(
        self,
        record: type[R],
        index: str,
        *prefix: str,
        after: tuple[str, ...] | None = None,
        reverse: bool = False,
        skip: int = 0,
    ) -> Iterator[R]:
        """Rows whose values in this index start with these parts, in the index's order.

        `after` is as for `scan`; its parts are the values in the index, then the key. A view
        passes over the first `skip` rows without loading them.
        """
        table = self._schema.of(record)
        bounds = _bounds(table.indexes[index].prefix, prefix, after, reverse)
        return self._find(table, index, *bounds, reverse, skip) if bounds else iter(())

    def count(self, record: type[R], *prefix: str) -> int:
        """How many rows have a key that starts with these parts."""
        table = self._schema.of(record)
        bounds = _bounds(table.prefix, prefix, None, False)
        return self._count(table, *bounds) if bounds else 0

    def _get(self, table: Table[R], key: bytes) -> R | None:
        row = self._rows.get(key)
        return None if row is None else table.decode(state_machine.record_of(row))

    def _scan(self, table: Table[R], start: bytes, stop: bytes, reverse: bool) -> Iterator[R]:
        for _, row in self._rows.scan(start, stop, reverse=reverse):
            yield table.decode(state_machine.record_of(row))

    def _find(
        self, table: Table[R], index: str, start: bytes, stop: bytes, reverse: bool, skip: int
    ) -> Iterator[R]:
        for _, row in islice(self._rows.scan(start, stop, reverse=reverse), skip, None):
            found = self._rows.get(state_machine.key_of_index_row(row))
            if found is not None:
                yield table.decode(state_machine.record_of(found))

    def _count(self, table: Table[R], start: bytes, stop: bytes) -> int:
        return self._rows.revision(start, stop)[0]

    def _index_revision(self, start: bytes, stop: bytes) -> tuple[int, int]:
        return self._rows.revision(start, stop)


class _ScannedRange:
    """The part of a key range that a scan consumed. Only this part is checked for conflicts."""

    __slots__ = ("newest", "rows", "start", "stop")

    def __init__(self, start: bytes, stop: bytes, reverse: bool) -> None:
        self.start, self.stop = (stop, stop) if reverse else (start, start)
        self.rows = self.newest = 0

    def saw(self, key: bytes, row: bytes, reverse: bool) -> None:
        self.rows += 1
        self.newest = max(self.newest, state_machine.changed_at(row))
        if reverse:
            self.start = key
        else:
            self.stop = key + b"\x00"


class _Put:
    """A write of this transaction that is not proposed yet."""

    __slots__ = ("index_keys", "record", "table", "value")

    def __init__(
        self,
        table: Table[Any],
        record: Any | None,
        value: bytes | None = None,
        index_keys: tuple[bytes, ...] = (),
    ) -> None:
        self.table = table
        self.record = record
        self.value = value
        self.index_keys = index_keys

    def size(self, key: bytes) -> int:
        return transaction_size.of_write(key, self.value, self.index_keys)


class _WriteSet:
    """A transaction's writes, kept sorted because each scan may have to merge thousands."""

    __slots__ = ("_first", "_index_rows", "_keys", "by_key", "size")

    def __init__(self) -> None:
        self.by_key: dict[bytes, _Put] = {}
        self.size = 0
        self._first: dict[bytes, int] = {}
        self._keys: list[bytes] = []
        self._index_rows: list[tuple[bytes, bytes]] = []

    def put(self, key: bytes, put: _Put) -> None:
        old = self.by_key.get(key)
        if old is None:
            self._first[key] = len(self._first)
            insort(self._keys, key)
        else:
            self.size -= old.size(key)
            for index_key in old.index_keys:
                del self._index_rows[bisect_left(self._index_rows, (index_key, key))]
        for index_key in put.index_keys:
            insort(self._index_rows, (index_key, key))
        self.by_key[key] = put
        self.size += put.size(key)

    def within(self, start: bytes, stop: bytes) -> dict[bytes, _Put]:
        """The writes with start <= key < stop, in key order."""
        keys = self._keys[bisect_left(self._keys, start) : bisect_left(self._keys, stop)]
        return {key: self.by_key[key] for key in keys}

    def found(self, start: bytes, stop: bytes) -> list[tuple[bytes, Any]]:
        """The written records whose index keys are in a range."""
        first = bisect_left(self._index_rows, (start, b""))
        rows = self._index_rows[first : bisect_left(self._index_rows, (stop, b""))]
        return [(index_key, self.by_key[key].record) for index_key, key in rows]

    def now(self) -> Callable[[bytes], bool]:
        """Return a predicate for whether a key was written before this call."""
        count, first = len(self._first), self._first
        return lambda key: first.get(key, count) < count


class Transaction(View):
    """A View that records its reads, buffers its writes and reads its own writes.

    A scan sees the writes made before it began.
    """

    SIZE_MAX: Final = transaction_size.LIMIT
    """A transaction that writes, and is larger than this many bytes, raises TooLarge."""

    __slots__ = (
        "_commit_callbacks",
        "_counted",
        "_ended_scans",
        "_open_scans",
        "_points",
        "_ranges",
        "_read_size",
        "_revocation",
        "_seen",
        "_writes",
    )

    def __init__(
        self,
        open_reading: Callable[[], RowReader],
        schema: Schema,
        members: Callable[[], tuple[Member, ...]] = tuple,
    ) -> None:
        super().__init__(open_reading, schema, members)
        self._points: dict[bytes, int] = {}
        self._seen: dict[bytes, Any] = {}
        self._ranges: list[_ScannedRange] = []
        self._open_scans: set[_ScannedRange] = set()
        self._ended_scans: set[tuple[bytes, bytes]] = set()
        self._read_size = transaction_size.EMPTY
        self._writes = _WriteSet()
        self._revocation = False
        self._commit_callbacks: list[Callable[[], None]] = []
        self._counted = (b"", b"", 0)
        """The range and result of the last count. Writes update it, so that repeating it is free."""

    def __enter__(self) -> Transaction:
        super().__enter__()
        return self

    @property
    def size(self) -> int:
        """A close upper bound for the bytes of the reads and writes so far, in constant time.

        A `get` adds its key, and a scan only its two bounds, however many rows it returns.
        """
        scans = sum(transaction_size.of_range(one.start, one.stop) for one in self._open_scans)
        return self._read_size + scans + self._writes.size

    def widen_reads(self) -> None:
        """Replace the reads so far with one range per table or index, to make the transaction small.

        Any change in those tables is then a conflict.
        """
        ended = [one for one in self._ranges if one not in self._open_scans]
        keys = [*self._points, *(one.start for one in ended)]
        prefixes = sorted({key.partition(SEPARATOR)[0] + SEPARATOR for key in keys})
        self._points.clear()
        self._ranges = [one for one in self._ranges if one in self._open_scans]
        self._ended_scans.clear()
        self._read_size = transaction_size.EMPTY
        for prefix in prefixes:
            for _ in self._watch(prefix, key_after(prefix), False):
                pass

    def put(self, record: Record) -> None:
        """Write this record, replacing the row with its key. Raises KeyInvalid."""
        table = self._schema.of(type(record))
        key = table.key_of(record)
        index_keys = table.index_keys_of(record, key)
        self._write(key, _Put(table, record, table.encode(record), index_keys))

    def delete(self, record: Record) -> None:
        """Delete the row with this record's key, if there is one."""
        table = self._schema.of(type(record))
        self._write(table.key_of(record), _Put(table, None))

    def _write(self, key: bytes, put: _Put) -> None:
        start, stop, count = self._counted
        if start <= key < stop:
            own = self._writes.by_key.get(key)
            existed = (self._rows.get(key) if own is None else own.record) is not None
            self._counted = (start, stop, count + (put.record is not None) - existed)
        self._writes.put(key, put)

    def mark_revocation(self) -> None:
        """Make `Store.transact` wait like `Store.revoke` for this transaction."""
        self._revocation = True

    def after_commit(self, callback: Callable[[], None]) -> None:
        """Call `callback` if this run of the transaction commits, or ends without a write.

        It runs in the task that awaits the transaction. An exception is logged, and not raised.
        """
        self._commit_callbacks.append(callback)

    @property
    def commit_callbacks(self) -> tuple[Callable[[], None], ...]:
        """The callbacks of `after_commit`, in order."""
        return tuple(self._commit_callbacks)

    def is_revocation(self, rules: Mapping[type[Record], Callable[[Any, Any], bool]]) -> bool:
        """Whether this transaction is marked, or matches `Store.revocation_rules`."""
        if self._revocation:
            return True
        return any(
            old is not None and (new is None or rules[type(old)](old, new))
            for old, new in self.changed_rows(rules)
        )

    def changed_rows(self, tables: Container[type[Record]]) -> Iterator[tuple[Any, Any]]:
        """Yield (old row, new row) for each write to these tables, with None for an absent row.

        Inspecting a write does not count as a read, so it adds no conflict.
        """
        for key, put in self._writes.by_key.items():
            if put.table.record in tables:
                row = self._rows.get(key)
                old = None if row is None else put.table.decode(state_machine.record_of(row))
                yield old, put.record

    def writes(self) -> tuple[log_entries.Write, ...]:
        """The buffered row writes of this transaction, with their index keys."""
        return tuple(
            log_entries.Write(key, put.value, put.index_keys)
            for key, put in self._writes.by_key.items()
        )

    def used_keys(self) -> list[bytes]:
        """The packed keys that were read or written; for a scan, the start of its range."""
        return [*self._points, *(one.start for one in self._ranges), *self._writes.by_key]

    def commit(self) -> log_entries.Commit | None:
        """Build the Commit command for the store to propose; None if nothing was written."""
        if not self._writes.by_key:
            return None
        ranges = (
            log_entries.Range(one.start, one.stop, one.rows, one.newest)
            for one in self._ranges
            if one.start < one.stop
        )
        return log_entries.Commit(
            tuple(log_entries.Point(key, index) for key, index in self._points.items()),
            tuple(dict.fromkeys(ranges)),
            self.writes(),
        )

    def _get(self, table: Table[R], key: bytes) -> R | None:
        if (own := self._writes.by_key.get(key)) is not None:
            return own.record
        if key not in self._seen:
            row = self._rows.get(key)
            self._points[key] = state_machine.changed_at(row)
            self._read_size += transaction_size.of_point(key)
            self._seen[key] = None if row is None else table.decode(state_machine.record_of(row))
        found: R | None = self._seen[key]
        return found

    def _scan(self, table: Table[R], start: bytes, stop: bytes, reverse: bool) -> Iterator[R]:
        written = self._writes.within(start, stop)
        if not written:
            for _, row in self._watch(start, stop, reverse):
                yield table.decode(state_machine.record_of(row))
            return
        own = [(key, put.record) for key, put in written.items() if put.record is not None]
        stored = (
            (key, row) for key, row in self._watch(start, stop, reverse) if key not in written
        )
        for record, row in _merge(own, stored, reverse):
            yield table.decode(state_machine.record_of(row)) if record is None else record

    def _find(
        self, table: Table[R], index: str, start: bytes, stop: bytes, reverse: bool, skip: int
    ) -> Iterator[R]:
        own, written = self._writes.found(start, stop), self._writes.now()
        stored = (
            (key, row)
            for key, row in self._watch(start, stop, reverse)
            if not written(state_machine.key_of_index_row(row))
        )
        for record, row in islice(_merge(own, stored, reverse), skip, None):
            if record is not None:
                yield record
            elif (found := self._rows.get(state_machine.key_of_index_row(row))) is not None:
                yield table.decode(state_machine.record_of(found))

    def _count(self, table: Table[R], start: bytes, stop: bytes) -> int:
        if self._counted[:2] != (start, stop):
            written = self._writes.within(start, stop)
            stored = sum(1 for key, _ in self._watch(start, stop, False) if key not in written)
            own = sum(1 for put in written.values() if put.record is not None)
            self._counted = (start, stop, stored + own)
        return self._counted[2]

    def _index_revision(self, start: bytes, stop: bytes) -> tuple[int, int]:
        watched = _ScannedRange(start, stop, False)
        watched.stop = stop
        watched.rows, watched.newest = self._rows.revision(start, stop)
        self._ranges.append(watched)
        self._count_range(watched)
        return watched.rows, watched.newest

    def _count_range(self, ended: _ScannedRange) -> None:
        if (bounds := (ended.start, ended.stop)) not in self._ended_scans:
            self._ended_scans.add(bounds)
            self._read_size += transaction_size.of_range(*bounds)

    def _watch(self, start: bytes, stop: bytes, reverse: bool) -> Iterator[tuple[bytes, bytes]]:
        watched = _ScannedRange(start, stop, reverse)
        self._ranges.append(watched)
        self._open_scans.add(watched)
        try:
            for key, row in self._rows.scan(start, stop, reverse=reverse):
                watched.saw(key, row, reverse)
                yield key, row
            watched.start, watched.stop = start, stop
        finally:
            self._open_scans.remove(watched)
            self._count_range(watched)


def _merge(
    own: list[tuple[bytes, Any]], stored: Iterator[tuple[bytes, bytes]], reverse: bool
) -> Iterator[tuple[Any | None, bytes]]:
    """Merge buffered records and stored rows in key order. Their keys are disjoint."""
    own.sort(key=lambda item: item[0], reverse=not reverse)  # the next one is the last
    for key, row in stored:
        while own and (own[-1][0] > key if reverse else own[-1][0] < key):
            yield own.pop()[1], b""
        yield None, row
    while own:
        yield own.pop()[1], b""


def _key(table: Table[Any], parts: tuple[str, ...]) -> bytes | None:
    if len(parts) != len(table.key):
        raise TypeError(f"the key of {table.name!r} is {table.key}, not {len(parts)} parts")
    try:
        key = table.prefix + pack(parts)
    except KeyInvalid:
        return None
    return key if len(key) <= KEY_BYTES_MAX else None


def _bounds(
    head: bytes, prefix: tuple[str, ...], follow: tuple[str, ...] | None, reverse: bool
) -> tuple[bytes, bytes] | None:
    """The range of keys that start with `prefix`; None when none can."""
    try:
        start = head + pack(prefix)
        stop = key_after(start)
        if follow and reverse:
            stop = min(stop, head + pack(follow))
        elif follow:
            start = max(start, key_after(head + pack(follow)))
    except KeyInvalid:
        return None
    if len(start) > KEY_BYTES_MAX or len(stop) > KEY_BYTES_MAX or start >= stop:
        return None
    return start, stop
