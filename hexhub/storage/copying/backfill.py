"""Background replication of referenced objects that this node is missing.

A node compares its tables with its disk at startup, every ten minutes and after a snapshot. Four
batches of 64 objects run at a time, each with one request and one journal sync. Copies stop at the
disk reserve, and those of mirrored files yield to a burst of builds.
The complete mirror's own files are not part of this backlog; see `fill_objects`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import msgspec
import structlog

from cluster import Change, ClusterError, Record, Store, View
from hexhub.clock import Clock
from hexhub.errors import HubError, StorageFull
from hexhub.runtime.burst import Burst
from hexhub.runtime.task_runner import Task
from hexhub.storage.backends import fetches_on_demand
from hexhub.storage.caches.replica_bucket import ReplicaBucketStorage
from hexhub.storage.peers.storage import PeerStorage

SETTLE_S = 0.5
"""Delay before fetching a new object, which the publishing node is probably already sending."""
CONCURRENCY = 4
"""Concurrent batches: some are transferred while others are written."""
BATCH = 64
FULL_SCAN_INTERVAL_S = 600.0
"""Interval of the full comparison, which detects objects that were lost locally."""
BARRIER_S = 1.0
"""How long a count waits for the newest entries. Without them, it covers an older log index."""
DEFERRED_MAX_S = 30.0
"""Half of the minute within which a mirrored file reaches every member. The copies need the rest."""


@dataclass(frozen=True, slots=True)
class Deferral:
    """Copies wait for a `burst`, until a changed row `is_urgent`, or the backlog is requested."""

    burst: Burst
    is_urgent: Callable[[View, type[Record], tuple[Any, ...]], bool]


class Backlog(msgspec.Struct, frozen=True, kw_only=True):
    """The objects that one member is missing. The defaults describe an unknown backlog."""

    missing: int | None = None
    """The number of referenced objects that are missing or damaged; None if it is unknown."""
    index: int = 0
    """The count includes every object that is referenced at this log index."""
    complete_index: int = 0
    """The member stores every object that is referenced at this log index.

    Unlike `missing == 0`, a given index is also reached while objects are published continuously.
    """
    on_demand: bool = False
    """The member is a caching read replica. It needs no objects, and is no durable copy of any."""
    uncopied_files: int | None = None
    """The complete mirror's own files that it has yet to copy; None if unknown. Since 0.11.0."""


class Backfill:
    """Fetches missing objects from peers, or from the bucket into a replica.

    `list_referenced` lists all referenced checksums. `tables` are the record types that reference
    objects, and `of` returns the checksums in one such record.
    """

    def __init__(
        self,
        storage: PeerStorage | ReplicaBucketStorage,
        store: Store,
        tables: tuple[type[Record], ...],
        of: Callable[[Record | None], tuple[bytes, ...]],
        list_referenced: Callable[[Store], Awaitable[Iterable[bytes]]],
        clock: Clock,
        deferral: Deferral | None = None,
    ) -> None:
        self._deferral, self._urgent = deferral, asyncio.Event()
        self._clock = clock
        self.storage = storage
        self._store = store
        self._tables = tables
        self._of = of
        self._list_referenced = list_referenced
        self._queue = storage.queue
        self._queue.known = False
        self._scan_due = True
        self._index = 0
        """The changes up to this log index are in the queue, or a scan is due."""
        self._complete_index = 0
        self._left = 0
        self._disk_full: StorageFull | None = None
        self._retry_s = clock.timings.backfill_retry_s
        self._compare_at = 0.0
        self._is_fetching = False
        store.subscribe(self._changed)

    @property
    def is_busy(self) -> bool:
        """Whether less urgent copies should wait. An object that no peer has does not count."""
        return self._is_fetching or not self._queue.known

    def _changed(self, change: Change) -> None:
        self._index = max(self._index, change.index)
        if change.keys is None:
            self._index = change.index  # a member that resynchronizes can move backward
            self._require_scan()
            self._queue.wake.set()
            return
        carried = [(kind, key) for kind, key in change.keys if kind in self._tables]
        if (deferral := self._deferral) and not self._urgent.is_set():
            with self._store.view() as view:
                if any(deferral.is_urgent(view, *each) for each in change.keys):
                    self._urgent.set()
        if not carried:
            return
        if fetches_on_demand(self.storage):
            self._require_scan()
            return
        with self._store.view() as view:
            for kind, key in carried:
                for checksum in self._of(view.get(kind, *key)):
                    if not self.storage.stored_recently(checksum):
                        self._queue.unchecked[checksum] = None
        self._queue.wake.set()

    def _require_scan(self) -> None:
        self._scan_due = True
        self._queue.known = False
        self._complete_index = 0

    async def backlog(self) -> Backlog:
        """Count the objects that this node is missing now, without waiting for a scan."""
        self._urgent.set()  # a membership change waits for the result to reach zero
        applied = self._store.applied
        # An entry is applied before its change is delivered. The barrier returns after both.
        with suppress(ClusterError, TimeoutError):
            async with asyncio.timeout(BARRIER_S):
                await self._store.barrier()
            self._store.notify_subscribers()
            self._index = max(self._index, applied)
        index = self._index
        if fetches_on_demand(self.storage):
            return Backlog(missing=0, index=index, complete_index=index, on_demand=True)
        try:
            await self._check_new()
        except OSError:
            return Backlog()
        if not self._queue.known:
            return Backlog()
        wanted = self._queue.wanted
        # The bucket's damage is not a replica's backlog.
        damaged = self.storage.damage.snapshot() if isinstance(self.storage, PeerStorage) else {}
        if not wanted:
            self._mark_complete(index)
        return Backlog(
            missing=len(wanted) + sum(each not in wanted for each in damaged),
            index=index,
            complete_index=0 if damaged else self._complete_index,
        )

    def _mark_complete(self, index: int) -> None:
        if self._queue.known:
            self._complete_index = max(self._complete_index, min(index, self._index))

    def task(self) -> Task:
        """Return the task that fetches this node's missing objects from peers."""
        return Task(
            "storage_backfill",
            self._step,
            self._clock.timings.backfill_retry_s,
            initial_delay_s=0,
            wake=self._queue.wake,
            debounce_s=SETTLE_S,
            wait_until_ready=self._yield_to_burst,
        )

    async def _yield_to_burst(self) -> None:
        if self._deferral is not None and self._queue.known:
            await self._deferral.burst.wait(DEFERRED_MAX_S, self._urgent)
        self._urgent.clear()

    async def _step(self) -> None:
        try:
            await self._run()
        finally:
            self._is_fetching = False
        if self._disk_full is not None:
            raise self._disk_full  # `doctor` and an alert report a failing task

    async def _run(self) -> None:
        """Fetch missing objects. Objects that no peer has are requested again with backoff."""
        queue = self._queue
        if fetches_on_demand(self.storage):
            queue.unchecked.clear()
            self._require_scan()  # for the first run after a promotion
            for checksum in await self._fetch():  # a pending promotion requests them again
                queue.discard(checksum)
            return
        scan = self._scan_due or self._clock.monotonic() >= self._compare_at
        if not (scan or self._disk_full or queue.unchecked or len(queue.wanted) != self._left):
            return
        # A partial run must not postpone the full comparison, or a busy hub would never run one.
        due_at = float("inf") if scan else self._compare_at
        self._compare_at = 0.0  # if this run fails, the next one compares everything
        if scan:
            await self._scan()
        self._is_fetching = True
        index = self._index
        await self._check_new()
        requested = await self._fetch()
        left = self._left = sum(checksum in queue.wanted for checksum in requested)
        if not left:  # objects that were queued meanwhile belong to later entries
            self._mark_complete(index)
        stalled = left and left >= len(requested)
        timings = self._clock.timings
        longer_s = min(self._retry_s * 2, timings.backfill_retry_max_s)
        self._retry_s = longer_s if stalled else timings.backfill_retry_s
        self._compare_at = min(
            due_at, self._clock.monotonic() + (self._retry_s if left else FULL_SCAN_INTERVAL_S)
        )

    async def _scan(self) -> None:
        """Compare all references with the disk. The previous count stays valid meanwhile."""
        self._store.notify_subscribers()  # this scan covers them
        self._scan_due = False
        wanted = self._queue.wanted
        earlier = list(wanted)
        missing = await self.storage.missing_locally(await self._list_referenced(self._store))
        for checksum in earlier:
            wanted.pop(checksum, None)
        if any(checksum not in self._queue.unchecked for checksum in missing):
            self._complete_index = 0  # an older object may have been lost
        wanted.update(dict.fromkeys(missing))
        self._queue.known = not self._scan_due

    async def _check_new(self) -> None:
        """Look up the newly referenced objects. Each stays counted until its result is known."""
        queue = self._queue
        if not (checksums := list(queue.unchecked)):
            return
        missing = await self.storage.missing_locally(checksums)
        queue.wanted.update({each: None for each in missing if each in queue.unchecked})
        for checksum in checksums:
            queue.unchecked.pop(checksum, None)

    async def _fetch(self) -> list[bytes]:
        """Try to fetch the wanted objects, and return them all. A full disk sets `_disk_full`."""
        wanted = list(self._queue.wanted)
        if len(wanted) > BATCH and isinstance(self.storage, PeerStorage):
            wanted.sort(key=(await self.storage.hosted()).__contains__, reverse=True)
        await self._fetch_all(wanted)
        if (full := self._disk_full) and isinstance(self.storage, PeerStorage):
            hosted = await self.storage.hosted()  # these may use more space than cached files
            await self._fetch_all([each for each in wanted if each in hosted])
            self._disk_full = self._disk_full or full
        return wanted

    async def _fetch_all(self, wanted: list[bytes]) -> None:
        self._disk_full = None
        size = min(BATCH, len(wanted) // CONCURRENCY + 1)
        batches = (wanted[start : start + size] for start in range(0, len(wanted), size))
        async with asyncio.TaskGroup() as group:
            for _ in range(min(CONCURRENCY, len(wanted))):
                group.create_task(self._fetch_batches(batches))

    async def _fetch_batches(self, batches: Iterator[list[bytes]]) -> None:
        try:
            while self._disk_full is None and (batch := next(batches, None)):
                await self._fetch_batch(batch)
        except StorageFull as error:
            self._disk_full = error

    async def _fetch_batch(self, batch: list[bytes]) -> None:
        try:
            missing = await self.storage.missing_locally(batch)
            for checksum in set(batch).difference(missing):
                self._queue.discard(checksum)
            if isinstance(self.storage, PeerStorage):
                await self.storage.fetch_batch(missing)
        except StorageFull:
            raise
        except (HubError, OSError) as error:
            structlog.get_logger().info("batch of objects not fetched", reason=str(error))
        for checksum in batch:
            if checksum in self._queue.wanted:
                await self._fetch_one(checksum)

    async def _fetch_one(self, checksum: bytes) -> None:
        try:
            if await self.storage.missing_locally([checksum]):
                await self.storage.fetch(checksum)
            self._queue.discard(checksum)
        except StorageFull:
            raise
        except HubError as error:
            structlog.get_logger().info(
                "object still missing", object=checksum.hex(), reason=str(error)
            )
        except OSError as error:
            structlog.get_logger().warning("object not stored", reason=str(error))
