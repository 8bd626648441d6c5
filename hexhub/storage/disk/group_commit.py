"""Group commit: concurrent small objects share one fsync.

One thread appends all queued objects to a write-ahead journal, syncs it once, and then writes each
object's file without syncing. When the journal is full or idle, the whole file system is synced and
the journal is deleted. The journal is read only for recovery. Any object that has a file is durable.

The journals are in `DATA_DIR/arriving`. Objects are synced individually while both journals are
full, and on NFS, SMB and FUSE, where a file system sync guarantees nothing.
"""

from __future__ import annotations

import asyncio
import itertools
import os
from collections.abc import Callable, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from queue import Empty, SimpleQueue
from threading import Thread

import structlog

from cluster import lock
from hexhub.storage.disk import journal
from hexhub.storage.disk.file_system import FileSystem
from hexhub.storage.disk.journal import Journal

OBJECT_MAX = 256 * 1024
"""Larger objects take longer to write twice than to sync."""
BATCH_BYTES_MAX = 4 << 20
JOURNAL_MAX = 16 << 20
JOURNAL_OBJECTS_MAX = 2000
"""At most two journals exist: the active one and one being checkpointed. Replaying both after a
crash takes about a second."""
IDLE_S = 5.0


@dataclass(frozen=True, slots=True)
class _QueuedWrite:
    objects: Mapping[bytes, bytes]
    stored: asyncio.Future[None]


class GroupCommit:
    """Stores small objects through a write-ahead journal.

    `place` writes an object's file and need not sync it. `sound` checks that the file is intact.
    `lost` receives each object that recovery could not restore. All three may run on worker
    threads. Raises DataInUse if another process uses the journal directory.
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
        self._held = lock.acquire_lock(journals)
        self._folder = journals
        self._place = place
        self._sound = sound
        self._lost = lost
        self._log = structlog.get_logger()
        self._arrivals: SimpleQueue[_QueuedWrite | None] = SimpleQueue()
        self._journal: Journal | None = None
        self._emptying: Future[None] | None = None
        self._emptier = ThreadPoolExecutor(1, "journal")
        self._file_system = FileSystem(objects)
        self.works = self._file_system.syncs_as_a_whole
        """Whether group commit is available. If not, callers must sync each object."""
        left = self._journals()
        self._names = itertools.count(int(left[-1].name) + 1 if left else 1)
        for path in left:
            self._recover(path)
        self._thread = Thread(target=self._work, name="small objects", daemon=True)
        self._thread.start()

    @property
    def accepts(self) -> bool:
        """Whether to journal a new object. While both journals are full, it is synced on its own."""
        return self.works and not (self._journal_is_full() and self._is_checkpointing())

    def _is_checkpointing(self) -> bool:
        return self._emptying is not None and not self._emptying.done()

    async def put(self, checksum: bytes, data: bytes) -> None:
        """Return when this object is durable and has its file. Raises OSError."""
        await self.put_many({checksum: data})

    async def put_many(self, objects: Mapping[bytes, bytes]) -> None:
        """Like `put`, for several objects by checksum."""
        stored = asyncio.get_running_loop().create_future()
        self._arrivals.put(_QueuedWrite(objects, stored))
        await stored

    def erase(self, checksum: bytes) -> None:
        """Overwrite this object in every journal."""
        for path in self._journals():
            with suppress(FileNotFoundError):  # checkpointed concurrently
                journal.erase(path, checksum)

    def _journals(self) -> list[Path]:
        return sorted(path for path in self._folder.iterdir() if path.name.isdecimal())

    def close(self) -> None:
        """Store the queued objects and checkpoint the journal. Blocks."""
        self._arrivals.put(None)
        self._thread.join()
        self._emptier.shutdown(wait=True)
        self._file_system.close()
        os.close(self._held)

    def _work(self) -> None:
        ended = False
        while not ended:
            try:
                first = self._arrivals.get(timeout=IDLE_S if self._journal else None)
            except Empty:
                self._start_checkpoint()
                continue
            together, size = [], 0
            while first is not None:
                together.append(first)
                size += sum(map(len, first.objects.values()))
                if size > BATCH_BYTES_MAX:
                    break
                try:
                    first = self._arrivals.get_nowait()
                except Empty:
                    break
            ended = first is None
            if together and (not self._store(together) or self._journal_is_full()):
                self._start_checkpoint()  # also frees space on a full disk
        self._start_checkpoint(closing=True)

    def _journal_is_full(self) -> bool:
        written = self._journal
        return written is not None and (
            written.size > JOURNAL_MAX or written.objects > JOURNAL_OBJECTS_MAX
        )

    def _store(self, together: list[_QueuedWrite]) -> bool:
        """Store a batch and resolve all of its futures. Returns whether every object was stored."""
        objects = {key: data for arrival in together for key, data in arrival.objects.items()}
        outcomes: dict[bytes, Exception | None] = {}
        try:
            if self._journal is None:
                self._journal = Journal(self._folder / f"{next(self._names):08}")
            self._journal.append(objects)
        except Exception as error:  # every failure must reach the waiting callers
            outcomes = dict.fromkeys(objects, error)
        else:
            for checksum, data in objects.items():
                try:
                    self._place(checksum, data)
                except Exception as error:
                    # Recovery may restore the object; garbage collection then deletes it.
                    outcomes[checksum] = error
        with suppress(RuntimeError):  # the event loop is closed
            together[0].stored.get_loop().call_soon_threadsafe(_resolve_futures, together, outcomes)
        return not outcomes

    def _start_checkpoint(self, *, closing: bool = False) -> None:
        full = self._journal
        # Never wait for the previous sync: it also flushes the writes of every other program.
        if full is None or (self._is_checkpointing() and not closing):
            return
        self._journal = None
        full.close()
        self._emptying = self._emptier.submit(self._checkpoint, full.path)

    def _checkpoint(self, path: Path) -> None:
        """Sync the file system and delete the journal. The journal is retained if that fails."""
        try:
            try:
                self._file_system.sync()
            except OSError:
                # A write error is reported only once, and the page cache may hide the loss. Rewrite
                # every object; garbage collection removes those that were deleted in the meantime.
                self._restore(path)
                self._file_system.sync()
            path.unlink(missing_ok=True)
        except OSError as error:
            self._disable(path, error)

    def _recover(self, path: Path) -> None:
        """Replay a journal left by a crash, then checkpoint it.

        Every object is rewritten: after a failed sync, a file can be readable from the page cache
        without being on the disk.

        Replay also restores deleted objects, which a later garbage collection removes.
        """
        try:
            self._restore(path)
        except OSError as error:
            self._disable(path, error)
        else:
            self._checkpoint(path)

    def _restore(self, path: Path) -> None:
        for record in journal.read(path):
            checksum, data = record.checksum, record.data
            if checksum is None:
                self._log.warning("corrupt record in the object journal", at=record.at)
            elif data is not None:
                self._place(checksum, data)
            elif not self._sound(checksum):
                self._log.warning(
                    "object lost: its journal record is corrupt", object=checksum.hex()
                )
                self._lost(checksum)

    def _disable(self, path: Path, error: OSError) -> None:
        self.works = False
        self._log.error(
            "object journal checkpoint failed; the journal is retained for the next start, and "
            "group commit is disabled",
            journal=str(path),
            reason=error.strerror or str(error),
        )


def _resolve_futures(together: list[_QueuedWrite], outcomes: dict[bytes, Exception | None]) -> None:
    for arrival in together:
        if arrival.stored.done():
            continue  # the caller was canceled
        error = next(filter(None, map(outcomes.get, arrival.objects)), None)
        if error is None:
            arrival.stored.set_result(None)
        else:
            arrival.stored.set_exception(error)
