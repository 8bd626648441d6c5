"""Every LMDB environment: the rows, the journal, and copies of the rows.

The only file that opens them through LMDB.
"""

from __future__ import annotations

import os
import threading
import time
import zlib
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, NamedTuple, TypeVar

import lmdb

from cluster.errors import ClusterError, Damaged, DiskFailed, DiskFull, DiskReadOnly
from cluster.files import copy_file, remove_tree, rename_durably, replace_file, sync_directory
from cluster.storage import file_check, log_entries, state_machine
from cluster.storage.state_machine import Space

T = TypeVar("T")

DATA = "data.mdb"
NEW = DATA + ".new"
CHECKSUM = "checksum"
"""The checksum of a state file, which exists only between a clean shutdown and the next start."""
ALWAYS_CHECKED_BYTES: Final = 32 << 20
"""Up to this size, every start checks the structure, which also finds damage from before a clean
shutdown. A larger file would delay each restart by seconds."""
PINS_PER_WINDOW: Final = 128
WINDOWS_MAX: Final = 3
"""Together, these limits leave a quarter of LMDB's reader slots for views."""
STATE_SPACES = tuple(space.name.lower() for space in Space)
JOURNAL_SPACES = ("entries", "meta")

ReadOnlyHandler = Callable[[], bool]
"""Called when the disk has become read-only; waits, and returns whether to try again."""
_FULL = ("No space left", "File too large", "Disk quota exceeded")
_READ_ONLY = "Read-only file system"
_CORRUPT = (lmdb.CorruptedError, lmdb.PageNotFoundError)


class Retired(Exception):
    """This environment was replaced by another one."""


class CheckInterrupted(ClusterError):
    """A check of the tables ended without a result. It can be repeated."""

    def __init__(self) -> None:
        super().__init__("the check was interrupted by a change of the database file: try again")


class Pin:
    """Keeps the pages of one transaction from being reused, so that they can be checked.

    Unlike a view, a pin never delays the writer, which releases it to remap or close the file.
    """

    def __init__(self, txn: lmdb.Transaction[bytes], data: Path, meta_pages: bytes) -> None:
        self.txn = txn
        self.data = data
        self.meta_pages = meta_pages
        self.released = False


class Environment:
    """An LMDB environment whose map grows when it is full.

    LMDB can remap only while this process has no reader, so readers are counted. Growth waits for
    running copies first, then blocks new views and waits for the open ones.
    """

    def __init__(
        self,
        path: Path,
        spaces: tuple[str, ...],
        *,
        map_size: int,
        metasync: bool = True,
        check: bool = False,
    ) -> None:
        self.path = path
        data = path / DATA
        # the process was killed while LMDB created it
        fresh = not data.exists() or not data.stat().st_size
        path.mkdir(parents=True, exist_ok=True)
        if check and not fresh:
            check_structure(data)
        with _readable(data):
            self._env = lmdb.open(
                str(path),
                max_dbs=len(spaces),
                map_size=max(map_size, 2 * data.stat().st_size if not fresh else 0),
                max_readers=512,
                metasync=metasync,
            )
        try:
            if self._pages() > data.stat().st_size:
                # The file is shorter than its header claims. Valid only if the rest is free pages.
                check_structure(data)
            with _readable(data):
                self.dbs = [self._env.open_db(name.encode()) for name in spaces]
            self._env.reader_check()
        except BaseException:
            self._env.close()
            raise
        if fresh:
            sync_directory(path)
            sync_directory(path.parent)
        self._lock = threading.Lock()
        self._gate = threading.Condition(self._lock)
        self._views = self._copies = 0
        self._growing = self._retired = False
        self.on_read_only: ReadOnlyHandler = lambda: False
        self.on_damage: Callable[[str], None] = lambda problem: None
        self.pin_lock = threading.RLock()
        """Held during a commit, so that a pin's transaction and meta pages belong together."""
        self._pins: set[Pin] = set()
        self._closed = False

    def pin(self) -> Pin:
        """Pin the newest transaction, from any thread. Raises CheckInterrupted, OSError."""
        with self.pin_lock:
            if self._closed:
                raise CheckInterrupted
            data = self.path / DATA
            try:
                with data.open("rb", buffering=0) as file:
                    meta_pages = file.read(2 * self._env.stat()["psize"])
                pin = Pin(self._env.begin(), data, meta_pages)
            except lmdb.Error:
                raise CheckInterrupted from None
            self._pins.add(pin)
            return pin

    def unpin(self, pin: Pin) -> None:
        """Release a pin, which also stops its check. It may have been released already."""
        with self.pin_lock:
            if not pin.released:
                pin.released = True
                self._pins.remove(pin)
                pin.txn.abort()

    def _unpin_all(self) -> None:
        for pin in list(self._pins):
            self.unpin(pin)

    def view(self) -> lmdb.Transaction[bytes]:
        """A short read transaction; return it with `leave`. Raises Retired after `retire`."""
        with self._lock:
            while self._growing:
                self._gate.wait()
            if self._retired:
                raise Retired
            self._views += 1
        try:
            return self._env.begin()
        except BaseException:
            self._left()
            raise

    def leave(self, txn: lmdb.Transaction[bytes]) -> None:
        """End a read transaction that `view` opened."""
        txn.abort()
        self._left()

    def _left(self) -> None:
        with self._lock:
            self._views -= 1
            if self._growing or self._retired:
                self._gate.notify_all()

    @contextmanager
    def reading(self) -> Iterator[lmdb.Transaction[bytes]]:
        """Yield a read transaction, and end it after the block."""
        txn = self.view()
        try:
            yield txn
        finally:
            self.leave(txn)

    def write(self, work: Callable[[lmdb.Transaction[bytes]], T]) -> T:
        """Run `work` in one write transaction, and again in a larger map when this one is full."""
        while True:
            txn = self._env.begin(write=True)
            try:
                with _writing():
                    result = work(txn)
                    with self.pin_lock:
                        txn.commit()
                return result
            except lmdb.MapFullError:
                txn.abort()
                self._grow()
            except DiskReadOnly:
                txn.abort()  # nothing of it reached the disk
                if not self.on_read_only():
                    raise
            except BaseException:
                txn.abort()
                raise

    def begin_copy(self) -> lmdb.Transaction[bytes]:
        """Open the read transaction that `copy` needs.

        Call it while no write is in progress.
        """
        if 2 * self._pages() > self._env.info()["map_size"]:
            self._grow()  # first, since growth would wait for the end of the copy
        txn = self._env.begin()
        with self._gate:
            self._copies += 1
        return txn

    def copy(self, txn: lmdb.Transaction[bytes], fd: int) -> None:
        """Write the whole environment as of `txn` to `fd`, compacted, and end `txn`."""
        try:
            with _writing():
                self._env.copyfd(fd, compact=True, txn=txn)
        finally:
            self.end_copy(txn)

    def end_copy(self, txn: lmdb.Transaction[bytes]) -> None:
        """End the transaction of `begin_copy`."""
        txn.abort()
        with self._gate:
            self._copies -= 1
            self._gate.notify_all()

    def size(self) -> int:
        """The size of the allocated pages in bytes, an upper bound for a copy."""
        return self._pages()

    def extent(self) -> tuple[int, int]:
        """The sizes of the allocated pages and of the memory map, in bytes."""
        with self.reading():  # the map does not move meanwhile
            return self._pages(), int(self._env.info()["map_size"])

    def sync(self) -> None:
        """Flush committed transactions to disk."""
        with _writing():
            self._env.sync(True)

    def close(self) -> None:
        with self.pin_lock:
            self._closed = True
            self._unpin_all()
            self._env.close()

    def retire(self) -> None:
        """Refuse new readers, wait for the present ones, and close."""
        with self._gate:
            self._retired = True
            while self._views or self._copies:
                self._gate.wait()
        self.close()

    def _pages(self) -> int:
        return (self._env.info()["last_pgno"] + 1) * self._env.stat()["psize"]

    def _grow(self) -> None:
        with self._gate:
            while self._copies:
                self._gate.wait()
            self._growing = True
            try:
                while self._views:
                    self._gate.wait()
                with self.pin_lock:
                    self._unpin_all()
                    self._env.set_mapsize(2 * self._env.info()["map_size"])
            finally:
                self._growing = False
                self._gate.notify_all()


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
        except _CORRUPT as error:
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
        except _CORRUPT as error:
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
        except _CORRUPT as error:
            raise self._report(error) from None
        return len(changes), state_machine.changed_at(max(changes, default=None))

    def applied(self) -> int:
        """The index of the last applied log entry."""
        value = self._txn.get(state_machine.APPLIED, db=self._meta)
        return int.from_bytes(value[:8], "big") if value else 0

    def schema_number(self) -> int:
        """The schema number of the stored rows; 0 if none is recorded."""
        value = self._txn.get(state_machine.SCHEMA, db=self._meta)
        return int.from_bytes(value[:8], "big") if value else 0

    def metadata(self) -> list[tuple[bytes, bytes]]:
        """The raw applied index, schema and entry version."""
        with self._txn.cursor(self._meta) as cursor:
            return list(cursor.iternext())

    def history(self) -> bytes:
        """Index and proposal ids of the newest entry that changed something."""
        with self._txn.cursor(self._recent) as cursor:
            return b"".join(cursor.item()) if cursor.last() else b""

    def follows(self, history: bytes) -> bool:
        """Whether `history` identifies one of the recently applied entries."""
        return len(history) > 8 and self._txn.get(history[:8], db=self._recent) == history[8:]

    def leave(self) -> None:
        """End this reader's read transaction."""
        self._env.leave(self._txn)


class _RowWriter:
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


class Generation:
    """A prepared copy of the state that can replace the current one."""

    def __init__(self, env: Environment) -> None:
        self.env = env
        with env.reading() as txn:
            self.applied = state_machine.applied(_RowWriter(txn, env))

    def replay(self, entries: Iterable[tuple[int, int, bytes | None]]) -> None:
        """Apply entries (index, term, content) that follow, in one transaction."""

        def work(txn: lmdb.Transaction[bytes]) -> tuple[int, int]:
            rows, at = _RowWriter(txn, self.env), self.applied
            for index, term, content in kept:
                if content is None:
                    state_machine.mark(index, term, rows)
                else:
                    state_machine.apply(index, term, content, rows)
                at = (index, term)
            return at

        kept = list(entries)
        self.applied = self.env.write(work)

    def discard(self) -> None:
        """Close this generation and delete its directory."""
        self.env.close()
        remove_tree(self.env.path)


class Window:
    """Pins the rows at each recent log index, while members agree on the index to compare."""

    def __init__(self, env: Environment) -> None:
        self.env = env
        self._pins: deque[tuple[int, Pin]] = deque()
        self._selected: int | None = None
        self.newest = -1
        """The index of the newest entry that was applied while this window was open."""

    def record(self) -> None:
        """Pin the current rows. Never raises, because it runs on the tick thread."""
        with self.env.pin_lock, suppress(CheckInterrupted, OSError, lmdb.Error):
            if self._selected is not None and self.newest >= self._selected:
                return
            pin = self.env.pin()
            self._pins.append((-1, pin))
            self.newest = state_machine.applied(_RowWriter(pin.txn, self.env))[0]
            self._pins[-1] = (self.newest, pin)
            if len(self._pins) > PINS_PER_WINDOW:
                self.env.unpin(self._pins.popleft()[1])

    def select(self, index: int) -> None:
        """Stop pinning once `index` is applied, so that its pin is retained."""
        self._selected = index

    def find(self, index: int) -> Pin | None:
        """The pin of the rows at exactly this index, if there is one."""
        with self.env.pin_lock:
            return next((pin for at, pin in self._pins if at == index), None)

    def close(self) -> None:
        """Release all pins."""
        with self.env.pin_lock:
            self._selected = self.newest
            while self._pins:
                self.env.unpin(self._pins.pop()[1])


class State:
    """The rows and the applied index, in `state/<generation>/`; `CURRENT` names the valid one.

    The environment is not fully synced (metasync=False): a power cut may undo its last transaction
    but never damage it, and the journal has what is missing.
    """

    def __init__(self, path: Path, *, map_size: int, check: bool = False) -> None:
        """With `check`, raises Damaged instead of mapping a damaged file."""
        self._path = path
        self._map_size = map_size
        self._retiring: threading.Thread | None = None
        self._on_read_only: ReadOnlyHandler = lambda: False
        self._windows: list[Window] = []
        self.damage = ""
        """The damage that a check found in the open file; empty if there is none."""
        self.on_damage: Callable[[], None] = lambda: None
        """Called on the thread that found the damage."""
        path.mkdir(parents=True, exist_ok=True)
        name = _current(path) or self._start(path)
        if check:
            _check_closed_state(path / name)
        self._env = self._open(path / name)
        for other in path.iterdir():
            if other.is_dir() and other.name != name:
                remove_tree(other)
        self._load()

    def _open(self, path: Path) -> Environment:
        if (path / CHECKSUM).exists():
            (path / CHECKSUM).unlink()
            sync_directory(path)
        env = Environment(path, STATE_SPACES, map_size=self._map_size, metasync=False)
        env.on_read_only, env.on_damage = self._on_read_only, self._record_damage
        return env

    def _record_damage(self, problem: str) -> None:
        if not self.damage:
            self.damage = problem
            self.on_damage()

    def set_read_only_handler(self, handler: ReadOnlyHandler) -> None:
        """Set the callback that decides whether to retry a write on a read-only disk."""
        self._on_read_only = self._env.on_read_only = handler

    def _start(self, path: Path) -> str:
        (path / "1").mkdir(exist_ok=True)
        replace_file(path / "CURRENT", b"1")
        return "1"

    def _load(self) -> None:
        with self._env.reading() as txn:
            rows = _RowWriter(txn, self._env)
            self.applied = state_machine.applied(rows)
            self.entry_version = state_machine.entry_version_of(rows)
            """The version in which new entries are written."""

    def read(self) -> RowReader:
        """Open a reader on the current rows. The caller must call its `leave`."""
        while True:
            with suppress(Retired):
                return RowReader(self._env)

    def apply(self, index: int, term: int, entry: bytes) -> state_machine.Applied:
        """Apply a log entry and store its index in one transaction. Return the outcome."""
        done = self._env.write(
            lambda txn: state_machine.apply(index, term, entry, _RowWriter(txn, self._env))
        )
        self.applied = (index, term)
        self.entry_version = max(self.entry_version, log_entries.version_of(entry))
        self._record_windows()
        return done

    def mark(self, index: int, term: int) -> None:
        """Advance the applied index past an entry that has no commands."""
        self._env.write(lambda txn: state_machine.mark(index, term, _RowWriter(txn, self._env)))
        self.applied = (index, term)
        self._record_windows()

    def replay(self, entries: Iterable[tuple[int, int, bytes | None]]) -> None:
        """Apply entries (index, term, content) in one transaction, before Raft starts."""
        Generation(self._env).replay(entries)
        self._load()

    def _record_windows(self) -> None:
        for window in tuple(self._windows):
            window.record()

    def open_window(self) -> Window:
        """Pin the current rows and those after each later entry. Raises CheckInterrupted.

        Waits for a commit in progress. The caller must call `close_window`.
        """
        window = Window(self._env)
        with window.env.pin_lock:
            if len(self._windows) >= WINDOWS_MAX:
                raise ClusterError("too many checks of the tables are running: try again")
            self._windows.append(window)
            window.record()
        if window.newest < 0:
            self.close_window(window)
            raise CheckInterrupted
        return window

    def close_window(self, window: Window) -> None:
        """Release the pins of a window, which also stops their checks."""
        self._windows.remove(window)
        window.close()

    def check(self, canceled: Callable[[], bool] = lambda: False) -> None:
        """Verify the structure of the current rows. Slow; raises like `check_pinned`."""
        env = self._env
        pin = env.pin()
        try:
            self.check_pinned(pin, canceled=canceled)
        finally:
            env.unpin(pin)

    def check_pinned(
        self, pin: Pin, *, digest: bool = False, canceled: Callable[[], bool] = lambda: False
    ) -> str:
        """Verify the structure of pinned rows, and return their digest if requested. Slow.

        Raises Damaged, which also sets `damage`, CheckInterrupted or OSError.
        """
        if self.damage:
            raise Damaged(self.damage)
        try:
            found = file_check.check(
                pin.data,
                meta_pages=pin.meta_pages,
                digest=digest,
                canceled=lambda: pin.released or canceled(),
            )
        except file_check.Canceled:
            raise CheckInterrupted from None
        if pin.released:  # its pages may have been reused during the check
            raise CheckInterrupted
        if problem := _state_problem(found):
            self._record_damage(f"{pin.data} is damaged: {problem}")
            raise Damaged(self.damage)
        return found.digest

    def read_schema(self) -> tuple[int, bytes]:
        """Return the stored schema number and index definitions."""
        with self._env.reading() as txn:
            return state_machine.schema_of(_RowWriter(txn, self._env))

    def begin_copy(self) -> Callable[[Path], None]:
        """Begin a point-in-time copy.

        Returns a function that verifies the rows and writes them durably to a new file. Call it
        once, from any thread.
        """
        env = self._env
        txn = env.begin_copy()

        def copy(target: Path) -> None:
            try:
                self.check()  # LMDB may abort the process if it copies a damaged page
                file = target.open("wb")
            except BaseException:
                env.end_copy(txn)
                raise
            with file:
                env.copy(txn, file.fileno())
                os.fsync(file.fileno())

        return copy

    def size(self) -> int:
        """The size of the allocated pages in bytes."""
        return self._env.size()

    def extent(self) -> tuple[int, int]:
        """The sizes of the allocated pages and of the memory map, in bytes."""
        while True:
            with suppress(Retired):
                return self._env.extent()

    def sync(self) -> None:
        """Flush committed transactions to disk."""
        self._env.sync()

    @staticmethod
    def inspect_copy(data: Path) -> tuple[int, int]:
        """Verify the structure of a closed state file; return its applied index and term.

        Raises Damaged.
        """
        found = file_check.check(data)
        if problem := _state_problem(found):
            raise Damaged(f"{data} is damaged: {problem}")
        return int(found.applied[:16] or "0", 16), int(found.applied[16:] or "0", 16)

    @property
    def generation(self) -> str:
        """The name of the current state directory. It changes with each replacement."""
        return self._env.path.name

    def prepare(
        self, source: Path, verify: Callable[[Path], None], *, ahead: int = 1
    ) -> Generation:
        """Copy a state file into the generation `ahead` of the current one, verify and open it.

        Any thread may call this, but only one at a time for each value of `ahead`.
        """
        if (retiring := self._retiring) is not None:
            retiring.join()  # an earlier attempt may have left this folder
        target = self._path / str(int(self._env.path.name) + ahead)
        remove_tree(target)
        target.mkdir()
        try:
            copy_file(source, target / DATA)
            verify(target / DATA)
            return Generation(self._open(target))
        except BaseException:
            remove_tree(target)
            raise

    def switch(self, rows: Generation) -> None:
        """Switch to a prepared generation. Writing `CURRENT` is the commit point.

        Open views keep the old rows, which are deleted when the last of them is closed.
        """
        replace_file(self._path / "CURRENT", rows.env.path.name.encode())
        old, self._env = self._env, rows.env
        self._load()
        self._retiring = threading.Thread(target=_retire, args=(old,), name="retire")
        self._retiring.start()

    def settle(self) -> None:
        """Wait until replaced rows are deleted from the disk."""
        if self._retiring is not None:
            self._retiring.join()

    def close(self) -> None:
        """Wait until replaced rows are deleted, then sync and close the database."""
        self.settle()
        self._env.sync()
        self._env.close()

    def record_checksum(self) -> None:
        """After `close`, store the file's checksum, which the next start verifies quickly."""
        if not self.damage:
            folder = self._env.path
            replace_file(folder / CHECKSUM, b"".join(_checksums(folder / DATA)))


class StateSummary(NamedTuple):
    """Applied index, entry version, schema number, index shapes and size of a stored state."""

    applied: int
    entry_version: int
    schema: int
    shape: bytes
    bytes: int


def read_state(path: Path) -> StateSummary:
    """Describe the rows of a stopped member without changing anything.

    Raises Damaged when there are none.
    """
    name = _current(path)
    if name is None or not (path / name / DATA).exists():
        raise Damaged(f"there are no rows in {path}")
    _check_closed_state(path / name)
    env = Environment(path / name, STATE_SPACES, map_size=0)
    try:
        with env.reading() as txn:
            rows = _RowWriter(txn, env)
            applied, entry_version = (
                state_machine.applied(rows)[0],
                state_machine.entry_version_of(rows),
            )
            return StateSummary(applied, entry_version, *state_machine.schema_of(rows), env.size())
    finally:
        env.close()


def build_state(
    path: Path, metadata: list[tuple[bytes, bytes]], chunks: Iterable[list[tuple[bytes, bytes]]]
) -> tuple[int, int]:
    """Create a state file from exported rows, with their indexes. Returns its index and term."""
    env = Environment(path, STATE_SPACES, map_size=1 << 30, metasync=False)

    def put(space: Space, items: list[tuple[bytes, bytes]]) -> None:
        env.write(lambda txn: txn.cursor(env.dbs[space]).putmulti(items))

    try:
        pending: list[tuple[bytes, bytes]] = []
        for number, chunk in enumerate(chunks, start=1):
            for key, row in chunk:
                pending += [(key, row), *state_machine.index_rows(key, row)]
            if not number % 64:  # every transaction costs an fsync
                put(Space.ROWS, pending)
                pending = []
        put(Space.ROWS, pending)
        put(Space.META, metadata)
        with env.reading() as txn:
            return state_machine.applied(_RowWriter(txn, env))
    finally:
        env.close()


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
        old, made = self._env, self._env.path / NEW
        try:
            with made.open("wb") as file, _writing():
                old.copy(old.begin_copy(), file.fileno())
                os.fsync(file.fileno())
        except BaseException:
            made.unlink(missing_ok=True)
            raise
        old.close()
        rename_durably(made, old.path / DATA)
        self._env = Environment(old.path, JOURNAL_SPACES, map_size=self._map_size)
        self._env.on_read_only = old.on_read_only
        self._entries, self._meta = self._env.dbs

    def entries(self, start: int = 0, stop: int = 1 << 63) -> Iterator[tuple[int, bytes]]:
        """Stored entries with start <= index < stop."""
        with (
            _readable(self._env.path),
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


def _retire(env: Environment) -> None:
    env.retire()
    remove_tree(env.path)


def _check_closed_state(folder: Path) -> None:
    """Verify a generation before it is mapped. Raises Damaged.

    After a clean shutdown, its checksum is faster than the structure check and also covers values.
    """
    data = folder / DATA
    if not data.exists() or not data.stat().st_size:
        return
    with suppress(OSError):  # no checksum, or a read error that the structure check reports
        recorded = (folder / CHECKSUM).read_bytes()
        meta_pages, content = _checksums(data)
        if recorded == meta_pages + content:
            if data.stat().st_size > ALWAYS_CHECKED_BYTES:
                return
        # Other meta pages mean that an older program, which ignores the checksum, has written.
        elif recorded.startswith(meta_pages):
            State.inspect_copy(data)
            raise Damaged(
                f"{data} is damaged: it differs from its checksum at shutdown ({folder / CHECKSUM})"
            )
    State.inspect_copy(data)


def _checksums(data: Path) -> tuple[bytes, bytes]:
    """The CRC32 of a file's meta pages, and of the whole file."""
    with data.open("rb", buffering=0) as file:
        head = crc = zlib.crc32(file.read(2 * os.sysconf("SC_PAGE_SIZE")))
        while chunk := file.read(1 << 20):
            crc = zlib.crc32(chunk, crc)
    return b"%08x " % head, b"%08x\n" % crc


def _state_problem(found: file_check.Result) -> str:
    """The damage of a state file. LMDB would silently recreate a database with a damaged name."""
    unknown = set(found.spaces).difference(STATE_SPACES)
    return found.problem or (f"unknown database {min(unknown)!r}" if unknown else "")


def check_structure(data: Path) -> None:
    """Verify the page structure of a closed LMDB file before it is mapped. Raises Damaged."""
    if problem := file_check.check(data).problem:
        raise Damaged(f"{data} is damaged: {problem}")


def _current(path: Path) -> str | None:
    try:
        name = (path / "CURRENT").read_text("ascii", "replace").strip()
    except FileNotFoundError:
        return None
    if not name.isdigit():
        raise Damaged(f"{path / 'CURRENT'} names no generation")
    return name


@contextmanager
def _readable(data: Path) -> Iterator[None]:
    try:
        yield
    except lmdb.Error as error:
        if any(word in str(error) for word in _FULL):
            raise DiskFull(f"the disk is full: {error}") from error
        raise Damaged(f"{data} is damaged: {error}") from error


@contextmanager
def _writing() -> Iterator[None]:
    try:
        yield
    except lmdb.MapFullError:
        raise
    except (lmdb.Error, OSError) as error:
        if any(word in str(error) for word in _FULL):
            raise DiskFull(f"the disk is full: {error}") from error
        if _READ_ONLY in str(error):
            raise DiskReadOnly(f"the disk is read-only: {error}") from error
        raise DiskFailed(f"disk write failed: {error}") from error
