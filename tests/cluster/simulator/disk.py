"""In-memory journals and tables that lose unsynced writes in a crash."""

from __future__ import annotations

import bisect
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

import msgspec

from cluster.consensus.journal import Identity
from cluster.storage import state_machine
from cluster.storage.environment import ReadOnlyHandler
from cluster.storage.state_machine import Applied, Space

Tables = dict[int, dict[bytes, bytes]]


class MemoryLog:
    """What `cluster.storage.log_file.Log` is, as of the last sync."""

    def __init__(self) -> None:
        self.stored: dict[int, bytes] = {}
        self.named: dict[bytes, bytes] = {}
        self.order: list[int] = []
        self.allocated = 0

    def entries(self, start: int = 0, stop: int = 1 << 63) -> Iterator[tuple[int, bytes]]:
        first = bisect.bisect_left(self.order, start)
        for index in self.order[first : bisect.bisect_left(self.order, stop)]:
            yield index, self.stored[index]

    def set_read_only_handler(self, handler: ReadOnlyHandler) -> None:
        """No disk of the simulator becomes read-only."""

    def size(self) -> int:
        return self.allocated

    def compact(self) -> None:
        self.allocated = 0

    def values(self) -> dict[bytes, bytes]:
        return dict(self.named)

    def write(
        self,
        cut: tuple[int, int] | None,
        drop: tuple[int, int] | None,
        entries: Iterable[tuple[int, bytes]],
        values: dict[bytes, bytes],
    ) -> None:
        added = list(entries)
        for span in (cut, drop):
            for index in range(*span) if span else ():
                self.stored.pop(index, None)
        self.stored.update(added)
        self.allocated += sum(len(entry) for _, entry in added)
        self.named.update(values)
        if added and cut == drop == (0, 0):
            self.order.extend(index for index, _ in added)
        else:
            self.order = sorted(self.stored)

    def close(self) -> None: ...


class _Rows:
    """The tables as the state machine sees them."""

    def __init__(self, tables: Tables) -> None:
        self._tables = tables

    def get(self, space: Space, key: bytes) -> bytes | None:
        return self._tables[space].get(key)

    def put(self, space: Space, key: bytes, value: bytes) -> None:
        self._tables[space][key] = value

    def delete(self, space: Space, key: bytes) -> None:
        self._tables[space].pop(key, None)

    def scan(self, space: Space, start: bytes, stop: bytes) -> Iterator[tuple[bytes, bytes]]:
        found = sorted(key for key in self._tables[space] if start <= key < stop)
        return ((key, self._tables[space][key]) for key in found)


class _Reader:
    """What `cluster.storage.rows.RowReader` is."""

    def __init__(self, tables: Tables) -> None:
        self._rows = _Rows(tables)

    def scan(self, start: bytes, stop: bytes) -> Iterator[tuple[bytes, bytes]]:
        return self._rows.scan(Space.ROWS, start, stop)

    def leave(self) -> None: ...


class MemoryGeneration:
    """Rows read from a snapshot."""

    def __init__(self, path: Path) -> None:
        self.tables: Tables = msgspec.msgpack.decode(path.read_bytes(), type=Tables)
        self.applied = state_machine.applied(_Rows(self.tables))

    def replay(self, entries: Iterable[tuple[int, int, bytes | None]]) -> None:
        for index, term, content in entries:
            if content is None:
                state_machine.mark(index, term, _Rows(self.tables))
            else:
                state_machine.apply(index, term, content, _Rows(self.tables))
            self.applied = (index, term)

    def discard(self) -> None: ...


class MemoryState:
    """What `cluster.storage.state.State` is. A kill takes nothing from it: rows are written, not synced."""

    def __init__(self) -> None:
        self.tables: Tables = {space: {} for space in Space}
        self.applied = (0, 0)
        self.generation = 1
        self._switched_at = 0
        self.on_applied: Callable[[int, bytes, Applied], None] = lambda index, entry, done: None

    def apply(self, index: int, term: int, entry: bytes) -> Applied:
        done = state_machine.apply(index, term, entry, _Rows(self.tables))
        self.applied = (index, term)
        self.on_applied(index, entry, done)
        return done

    def mark(self, index: int, term: int) -> None:
        state_machine.mark(index, term, _Rows(self.tables))
        self.applied = (index, term)

    def set_read_only_handler(self, handler: ReadOnlyHandler) -> None:
        """No disk of the simulator becomes read-only."""

    def read(self) -> _Reader:
        return _Reader(self.tables)

    def rows(self) -> dict[bytes, bytes]:
        return self.tables[Space.ROWS]

    def begin_copy(self) -> Callable[[Path], None]:
        encoded = msgspec.msgpack.encode(self.tables)

        def copy(target: Path) -> None:
            target.write_bytes(encoded)

        return copy

    def size(self) -> int:
        """Each entry leaves free pages, so that compaction becomes due."""
        return 1000 * (self.applied[0] - self._switched_at)

    def sync(self) -> None: ...

    @staticmethod
    def inspect_copy(data: Path) -> tuple[int, int]:
        return MemoryGeneration(data).applied

    def prepare(
        self, source: Path, verify: Callable[[Path], None], *, ahead: int = 1
    ) -> MemoryGeneration:
        verify(source)
        return MemoryGeneration(source)

    def switch(self, rows: MemoryGeneration) -> None:
        self.tables, self.applied = rows.tables, rows.applied
        self.generation += 1
        self._switched_at = self.applied[0]


class Disk:
    """The data that outlives a crash of one member."""

    def __init__(self, root: Path, identity: Identity) -> None:
        self.log = MemoryLog()
        self.state = MemoryState()
        self.path = root / identity.member.replace("/", "-")
        self.path.mkdir()
        self.identity = identity
