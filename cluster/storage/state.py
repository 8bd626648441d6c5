"""The state on disk: its generations, copies and checks."""

from __future__ import annotations

import os
import threading
import zlib
from collections.abc import Callable, Iterable
from contextlib import closing, suppress
from pathlib import Path
from typing import Final, NamedTuple

import lmdb

from cluster.errors import ClusterError, Damaged
from cluster.files import copy_file, remove_tree, replace_file, sync_directory
from cluster.storage import file_check, log_entries, state_machine
from cluster.storage.environment import (
    DATA,
    CheckInterrupted,
    Environment,
    Pin,
    ReadOnlyHandler,
    Retired,
)
from cluster.storage.pin_window import WINDOWS_MAX, Window
from cluster.storage.rows import RowReader, RowWriter
from cluster.storage.state_machine import Space

CHECKSUM = "checksum"
"""The checksum of a state file, which exists only between a clean shutdown and the next start."""
ALWAYS_CHECKED_BYTES: Final = 32 << 20
"""Up to this size, every start checks the structure, which also finds damage from before a clean
shutdown. A larger file would delay each restart by seconds."""
STATE_SPACES = tuple(space.name.lower() for space in Space)


class Generation:
    """A prepared copy of the state that can replace the current one."""

    def __init__(self, env: Environment) -> None:
        self.env = env
        with env.reading() as txn:
            self.applied = state_machine.applied(RowWriter(txn, env))

    def replay(self, entries: Iterable[tuple[int, int, bytes | None]]) -> None:
        """Apply entries (index, term, content) that follow, in one transaction."""

        def work(txn: lmdb.Transaction[bytes]) -> tuple[int, int]:
            rows, at = RowWriter(txn, self.env), self.applied
            for index, term, content in batch:
                if content is None:
                    state_machine.mark(index, term, rows)
                else:
                    state_machine.apply(index, term, content, rows)
                at = (index, term)
            return at

        batch = list(entries)
        self.applied = self.env.write(work)

    def discard(self) -> None:
        """Close this generation and delete its directory."""
        self.env.close()
        remove_tree(self.env.path)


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
            rows = RowWriter(txn, self._env)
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
            lambda txn: state_machine.apply(index, term, entry, RowWriter(txn, self._env))
        )
        self.applied = (index, term)
        self.entry_version = max(self.entry_version, log_entries.version_of(entry))
        self._record_windows()
        return done

    def mark(self, index: int, term: int) -> None:
        """Advance the applied index past an entry that has no commands."""
        self._env.write(lambda txn: state_machine.mark(index, term, RowWriter(txn, self._env)))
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
        """Pin the current rows and those after each later entry. Raises like `check`.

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
            self.check()  # the applied index may be on a damaged page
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
        """Return the stored schema number and index definitions. Raises Damaged."""
        rows = self.read()
        try:
            return rows.schema()
        finally:
            rows.leave()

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


def open_stopped(path: Path) -> Environment:
    """Open the rows of a stopped member without changing anything. Raises Damaged."""
    name = _current(path)
    if name is None or not (path / name / DATA).exists():
        raise Damaged(f"there are no rows in {path}")
    _check_closed_state(path / name)
    return Environment(path / name, STATE_SPACES, map_size=0)


def read_state(path: Path) -> StateSummary:
    """Describe the rows of a stopped member. Raises Damaged."""
    with closing(open_stopped(path)) as env, env.reading() as txn:
        rows = RowWriter(txn, env)
        applied, entry_version = (
            state_machine.applied(rows)[0],
            state_machine.entry_version_of(rows),
        )
        return StateSummary(applied, entry_version, *state_machine.schema_of(rows), env.size())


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
            return state_machine.applied(RowWriter(txn, env))
    finally:
        env.close()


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


def _current(path: Path) -> str | None:
    try:
        name = (path / "CURRENT").read_text("ascii", "replace").strip()
    except FileNotFoundError:
        return None
    if not name.isdigit():
        raise Damaged(f"{path / 'CURRENT'} names no generation")
    return name
