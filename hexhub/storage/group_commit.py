"""Small objects that arrive together are made durable together.

One thread appends all that wait to a journal, syncs it once, and gives each object its own file
without syncing that. When the journal is full, or nothing has arrived for some seconds, the whole
file system is synced and the journal deleted. So it is read only after a crash, and an object that
has its file is durable.
"""

from __future__ import annotations

import asyncio
import itertools
import os
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from queue import Empty, SimpleQueue
from threading import Thread

import structlog

from cluster import lock
from hexhub.storage import journal
from hexhub.storage.file_system import FileSystem
from hexhub.storage.journal import Journal

OBJECT_MAX = 256 * 1024
"""Larger objects take longer to write twice than to sync."""
TOGETHER_MAX = 4 << 20
JOURNAL_MAX = 16 << 20
JOURNAL_OBJECTS_MAX = 2000
"""There are two journals at most: one that is written, and one whose objects are being synced. A
start after a crash writes again what they hold, in about a second."""
REST_S = 5.0


@dataclass(frozen=True, slots=True)
class _Arrival:
    checksum: bytes
    data: bytes
    stored: asyncio.Future[None]


class GroupCommit:
    """`place` writes an object's own file, `sound` tells whether that is there and whole.

    Both are called on threads; the file need not be durable. `lost` is told of an object that the
    journal should have brought back after a crash. Raises DataInUse where a process has these
    journals already.
    """

    def __init__(
        self,
        journals: Path,
        objects: Path,
        *,
        place: Callable[[bytes, bytes], None],
        sound: Callable[[bytes], bool],
        lost: Callable[[bytes], None],
    ) -> None:
        journals.mkdir(parents=True, exist_ok=True, mode=0o700)
        self._held = lock.take(journals)
        self._folder = journals
        self._place = place
        self._sound = sound
        self._lost = lost
        self._log = structlog.get_logger()
        self._arrivals: SimpleQueue[_Arrival | None] = SimpleQueue()
        self._journal: Journal | None = None
        self._emptying: Future[None] | None = None
        self._emptier = ThreadPoolExecutor(1, "journal")
        self._file_system = FileSystem(objects)
        self.works = self._file_system.syncs_as_a_whole
        """Whether objects are taken. If not, each must be made durable by itself."""
        left = self._journals()
        self._names = itertools.count(int(left[-1].name) + 1 if left else 1)
        for path in left:
            self._empty_after_crash(path)
        self._thread = Thread(target=self._work, name="small objects", daemon=True)
        self._thread.start()

    @property
    def accepts(self) -> bool:
        """Whether to journal a new object. While both journals are full, it is synced on its own."""
        return self.works and not (self._journal_is_full() and self._is_emptying())

    def _is_emptying(self) -> bool:
        return self._emptying is not None and not self._emptying.done()

    async def put(self, checksum: bytes, data: bytes) -> None:
        """Return when this object is durable and has its file. Raises OSError."""
        stored = asyncio.get_running_loop().create_future()
        self._arrivals.put(_Arrival(checksum, data, stored))
        await stored

    def erase(self, checksum: bytes) -> None:
        """Leave nothing of this object in a journal."""
        for path in self._journals():
            with suppress(FileNotFoundError):  # emptied meanwhile
                journal.erase(path, checksum)

    def _journals(self) -> list[Path]:
        return sorted(path for path in self._folder.iterdir() if path.name.isdecimal())

    def close(self) -> None:
        """Store what has arrived, and empty the journal. Blocks."""
        self._arrivals.put(None)
        self._thread.join()
        self._emptier.shutdown(wait=True)
        self._file_system.close()
        os.close(self._held)

    def _work(self) -> None:
        ended = False
        while not ended:
            try:
                first = self._arrivals.get(timeout=REST_S if self._journal else None)
            except Empty:
                self._begin_emptying()
                continue
            together, size = [], 0
            while first is not None:
                together.append(first)
                size += len(first.data)
                if size > TOGETHER_MAX:
                    break
                try:
                    first = self._arrivals.get_nowait()
                except Empty:
                    break
            ended = first is None
            if together and (not self._store(together) or self._journal_is_full()):
                self._begin_emptying()  # on a full disk that makes room
        self._begin_emptying(closing=True)

    def _journal_is_full(self) -> bool:
        written = self._journal
        return written is not None and (
            written.size > JOURNAL_MAX or written.objects > JOURNAL_OBJECTS_MAX
        )

    def _store(self, together: list[_Arrival]) -> bool:
        """Whether all are stored. Those who wait are told in any case."""
        objects = {arrival.checksum: arrival.data for arrival in together}
        outcomes: dict[bytes, Exception | None] = {}
        try:
            if self._journal is None:
                self._journal = Journal(self._folder / f"{next(self._names):08}")
            self._journal.append(objects)
        except Exception as error:  # whatever it is, those who wait must know
            outcomes = dict.fromkeys(objects, error)
        else:
            for checksum, data in objects.items():
                try:
                    self._place(checksum, data)
                except Exception as error:
                    # After a crash the journal brings it back, and a sweep takes it.
                    outcomes[checksum] = error
        with suppress(RuntimeError):  # the loop has ended, so nobody waits
            together[0].stored.get_loop().call_soon_threadsafe(_tell, together, outcomes)
        return not outcomes

    def _begin_emptying(self, *, closing: bool = False) -> None:
        full = self._journal
        # Never wait for the previous sync: it also flushes the writes of every other program.
        if full is None or (self._is_emptying() and not closing):
            return
        self._journal = None
        full.close()
        self._emptying = self._emptier.submit(self._empty, full.path)

    def _empty(self, path: Path) -> None:
        """Delete a journal once its objects are durable. If they cannot be, it stays."""
        try:
            try:
                self._file_system.sync()
            except OSError:
                # A lost write is told once, and what was lost may still be read from memory. So
                # everything is written again; what was swept meanwhile is swept again.
                self._restore(path)
                self._file_system.sync()
            path.unlink(missing_ok=True)
        except OSError as error:
            self._give_up(path, error)

    def _empty_after_crash(self, path: Path) -> None:
        """As `_empty`, after bringing back what the crash took.

        Every object is rewritten: after a failed sync, a file can be readable from the page cache
        without being on the disk.

        What was swept or dropped while the journal had it comes back too, young, and goes again.
        """
        try:
            self._restore(path)
        except OSError as error:
            self._give_up(path, error)
        else:
            self._empty(path)

    def _restore(self, path: Path) -> None:
        for record in journal.read(path):
            checksum, data = record.checksum, record.data
            if checksum is None:
                self._log.warning("a part of a journal of small objects is damaged", at=record.at)
            elif data is not None:
                self._place(checksum, data)
            elif not self._sound(checksum):
                self._log.warning(
                    "a small object is lost: its journal is damaged", object=checksum.hex()
                )
                self._lost(checksum)

    def _give_up(self, path: Path, error: OSError) -> None:
        self.works = False
        self._log.error(
            "small objects could not be synced; their journal is kept for the next start, and each "
            "new one is synced by itself",
            journal=str(path),
            reason=error.strerror or str(error),
        )


def _tell(together: list[_Arrival], outcomes: dict[bytes, Exception | None]) -> None:
    for arrival in together:
        if arrival.stored.done():
            continue  # who waited was cancelled
        error = outcomes.get(arrival.checksum)
        if error is None:
            arrival.stored.set_result(None)
        else:
            arrival.stored.set_exception(error)
