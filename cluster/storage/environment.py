"""An LMDB environment that grows when it is full. The only module that opens one."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TypeVar

import lmdb

from cluster.errors import ClusterError, Damaged, DiskFailed, DiskFull, DiskReadOnly
from cluster.files import sync_directory
from cluster.storage import file_check

T = TypeVar("T")

DATA = "data.mdb"

ReadOnlyHandler = Callable[[], bool]
"""Called when the disk has become read-only; waits, and returns whether to try again."""
CORRUPT = (lmdb.CorruptedError, lmdb.PageNotFoundError, lmdb.BadTxnError)
_FULL = ("No space left", "File too large", "Disk quota exceeded")
_READ_ONLY = "Read-only file system"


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
        with translate_read_errors(data):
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
            with translate_read_errors(data):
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
                with translate_write_errors():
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
            with translate_write_errors():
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
        with translate_write_errors():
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


def check_structure(data: Path) -> None:
    """Verify the page structure of a closed LMDB file before it is mapped. Raises Damaged."""
    if problem := file_check.check(data).problem:
        raise Damaged(f"{data} is damaged: {problem}")


@contextmanager
def translate_read_errors(data: Path) -> Iterator[None]:
    try:
        yield
    except lmdb.Error as error:
        if any(word in str(error) for word in _FULL):
            raise DiskFull(f"the disk is full: {error}") from error
        raise Damaged(f"{data} is damaged: {error}") from error


@contextmanager
def translate_write_errors() -> Iterator[None]:
    try:
        yield
    except lmdb.MapFullError:
        raise
    except CORRUPT as error:
        raise DiskFailed(
            f"a database page is damaged ({error}): check the disk, and start the node again "
            "to rebuild its tables"
        ) from error
    except (lmdb.Error, OSError) as error:
        if any(word in str(error) for word in _FULL):
            raise DiskFull(f"the disk is full: {error}") from error
        if _READ_ONLY in str(error):
            raise DiskReadOnly(f"the disk is read-only: {error}") from error
        raise DiskFailed(f"disk write failed: {error}") from error
