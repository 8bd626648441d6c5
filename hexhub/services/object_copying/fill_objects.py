"""Replicates the files that only the complete mirror needs, and discards the rows of lost ones.

They have their own queue, so their backlog neither delays other objects nor counts as missing. The
mirror downloads a file again when its row is deleted. The hourly scrub replaces a regular scan.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import asynccontextmanager, suppress
from itertools import takewhile

import structlog

from cluster import Change, Node, View
from hexhub.clock import Clock
from hexhub.derived import table_scans
from hexhub.domain.operations import complete_mirror
from hexhub.errors import NotFound, StorageFull, Unavailable
from hexhub.runtime.task_runner import Task, for_each
from hexhub.schema import CachedFile
from hexhub.storage import Storage
from hexhub.storage.backends import backend_of, fetches_on_demand, layers_of
from hexhub.storage.caches.replica_bucket import ReplicaBucketStorage
from hexhub.storage.copying.backfill import BATCH, CONCURRENCY, SETTLE_S, Backfill
from hexhub.storage.damage import Damaged
from hexhub.storage.disk.disk_reserve import NEARLY_FULL_MAX
from hexhub.storage.fetch_queue import FetchQueue
from hexhub.storage.peers.storage import PeerStorage

INTERVAL_S = 10.0
"""Also limits the copying of one run, so that a long backlog does not delay the other steps."""
LOOKUP_BATCH = 1000
LOST_AFTER_S = 60.0
"""A member that restarts returns with its objects within this time."""
RECHECK_S = 3600.0
"""For an object that another member stores. A change of the reachable members shortens it."""
RETRIES_PER_S = 100
UNCONFIRMED_MAX = 5000
"""While a voter is unreachable, a larger loss waits for its return or its removal."""


class FillObjects:
    """`backfill` is None if this node copies nothing. The scrub adds objects to `reported`.

    `unavailable` receives the paths that no member could supply, until they are copied or discarded.
    """

    def __init__(
        self,
        node: Node,
        storage: Storage,
        backfill: Backfill | None,
        reported: set[bytes],
        may_discard: Callable[[], bool],
        clock: Clock,
        unavailable: set[str],
    ) -> None:
        self._node = node
        self._backend = backend_of(storage)
        self._layers = layers_of(storage)
        self._backfill = backfill
        self._reported = reported
        self._unavailable = unavailable
        self._may_discard = may_discard
        self._clock = clock
        self._wake = asyncio.Event()
        self._scan_due = True
        self._is_scanning = False
        self._unchecked: list[str] = []
        self._missing: dict[str, float] = {}
        """The paths whose objects this node lacks, and when to check whether each is lost."""
        self._to_copy: dict[str, None] = {}
        self._retry_at = 0.0
        self._members: dict[str, bool] = {}

    def task(self) -> Task:
        """Return the task. It does nothing on a hub without such files."""
        return Task(
            "storage_fill",
            self._step,
            INTERVAL_S,
            initial_delay_s=0,
            wake=self._wake,
            debounce_s=SETTLE_S,
            on_copy=False,
            resources=self._subscribed,
        )

    def count_uncopied(self) -> int | None:
        """Return how many files this node has yet to copy; None until it has compared its disk."""
        storage = self._backfill.storage if self._backfill else None
        if storage is None or fetches_on_demand(storage) or len(self._node.members()) < 2:
            return 0
        return None if self._scan_due or self._is_scanning else len(self._missing)

    @asynccontextmanager
    async def _subscribed(self) -> AsyncIterator[None]:
        unsubscribe = self._node.store.subscribe(self._changed)
        try:
            yield
        finally:
            unsubscribe()

    @property
    def _destination(self) -> PeerStorage | ReplicaBucketStorage | None:
        storage = self._backfill.storage if self._backfill else None
        is_alone = len(self._members) < 2  # it has nothing to copy, and the scrub finds a loss
        return None if storage is None or is_alone or fetches_on_demand(storage) else storage

    def _changed(self, change: Change) -> None:
        destination, cache = self._destination, self._layers.bucket_cache
        if change.keys is None or destination is None:
            self._scan_due = True  # after a snapshot, or in case of a promotion
        paths = [key[0] for table, key in change.keys or () if table is CachedFile]
        if not paths or (destination is None and cache is None):
            return
        with self._node.store.view() as view:
            for path, checksum in _read_checksums(view, paths).items():
                if cache is not None:
                    cache.evict_first(checksum)
                if destination is not None and not destination.stored_recently(checksum):
                    self._unchecked.append(path)
                    self._wake.set()

    async def _step(self) -> None:
        try:
            await self._run()
        finally:
            self._unavailable -= self._unavailable.difference(self._missing)

    async def _run(self) -> None:
        members = {each.name: each.reachable for each in self._node.members()}
        if members != self._members:
            self._members, self._retry_at = members, 0.0
            self._missing = dict.fromkeys(self._missing, self._clock.monotonic() + LOST_AFTER_S)
        await self._find_missing()
        if not self._missing:
            if peers := self._layers.peers:
                peers.inventory.also_wanted.clear()
            return
        if self._may_discard():
            with suppress(Unavailable):
                await self._discard_lost()
        if (destination := self._destination) is not None:
            with suppress(StorageFull, Unavailable):  # these have their own findings
                await self._copy(destination)

    async def _find_missing(self) -> None:
        destination = self._destination
        if self._node.replica and destination is None:
            self._reported.clear()  # a caching replica needs none of them
            self._missing, self._to_copy = {}, {}
        if reported := self._reported.copy():
            async for rows in table_scans.rows(self._node.store, CachedFile):
                self._add(row.path for row in rows if row.is_fill and row.checksum in reported)
            self._reported.difference_update(reported)
        if destination is None:  # no member can supply them
            self._unavailable.update(self._missing)
            return
        if self._scan_due:
            self._scan_due, self._is_scanning = False, True
            async for rows in table_scans.rows(self._node.store, CachedFile):
                self._unchecked += [row.path for row in rows if row.is_fill]
        for _ in range(0, len(self._unchecked), LOOKUP_BATCH):
            files = await self._read(self._unchecked[:LOOKUP_BATCH])
            missing = set(await destination.missing_locally(files.values()))
            self._add(path for path, checksum in files.items() if checksum in missing)
            del self._unchecked[:LOOKUP_BATCH]
        self._is_scanning = False

    def _add(self, paths: Iterable[str]) -> None:
        due_at = self._clock.monotonic() + LOST_AFTER_S
        for path in paths:
            # The scrub reports a known loss again, which must not postpone its replacement.
            self._missing[path] = min(due_at, self._missing.get(path, due_at))
            self._to_copy[path] = None

    async def _read(self, paths: list[str]) -> dict[str, bytes]:
        """Return the checksums, and forget the files that were deleted or requested meanwhile."""
        files = await table_scans.read_in_thread(self._node.store, _read_checksums, paths)
        for path in set(paths).difference(files):
            self._missing.pop(path, None)
        return files

    async def _copy(self, destination: PeerStorage | ReplicaBucketStorage) -> None:
        backfill, clock = self._backfill, self._clock
        assert backfill is not None
        if not self._to_copy and clock.monotonic() >= self._retry_at:
            self._to_copy = dict.fromkeys(self._missing)
        until = clock.monotonic() + INTERVAL_S

        def may_continue(_: object) -> bool:
            return clock.monotonic() < until and not backfill.is_busy

        async def copy(paths: list[str]) -> None:
            # Half, so that a member with an equal disk still copies the fill's last files. A smaller
            # disk stops only once it is nearly full, which is the problem that reports this.
            room = await destination.local.reserve.cache_room()
            if room.free <= min(room.headroom, NEARLY_FULL_MAX) // 2:
                raise StorageFull("the remaining space is for hosted and requested files")
            files = await self._read(paths)
            left = await _fetch(destination, set(files.values()))
            for path in paths:
                del self._to_copy[path]
                if files.get(path) in left:
                    self._unavailable.add(path)
                else:
                    self._missing.pop(path, None)
            self._retry_at = clock.monotonic() + len(self._missing) / RETRIES_PER_S

        batches = takewhile(may_continue, _batches(list(self._to_copy), BATCH))
        await for_each(batches, copy, CONCURRENCY)
        if self._to_copy:
            self._wake.set()

    async def _discard_lost(self) -> None:
        """Raises Unavailable, because an outage proves no loss."""
        now, lost = self._clock.monotonic(), []
        due = await asyncio.to_thread(lambda: [p for p, at in self._missing.items() if at <= now])
        if not due or await self._backend.guard.find_detachment():
            return
        for paths in _batches(due, LOOKUP_BATCH):
            files = await self._read(paths)
            absent = await self._find_absent(set(files.values()))
            for path, checksum in files.items():
                if checksum in absent:
                    lost.append(path)
                elif self._backfill is None:
                    del self._missing[path]  # it was stored again
                else:
                    self._missing[path] = now + RECHECK_S
        if len(lost) > UNCONFIRMED_MAX and not all(each.reachable for each in self._node.voters()):
            self._missing = dict.fromkeys(self._missing, now + RECHECK_S)
            return
        for paths in _batches(lost, complete_mirror.BATCH_MAX):
            await self._node.store.transact(complete_mirror.discard, paths, self._clock.now())
            for path in paths:
                del self._missing[path]
        if lost:
            structlog.get_logger().info("discarded lost mirror files", files=len(lost))

    async def _find_absent(self, checksums: set[bytes]) -> set[bytes]:
        """Return the objects that no reachable member stores. Raises Unavailable."""
        if (peers := self._layers.peers) is None:
            return set(await self._backend.missing(checksums))
        members = [each for each in self._node.members() if each.reachable]
        names = [each.name for each in members]
        missing = await peers.inventory.missing_on(names, checksums, cached=True)
        if len(missing) < len(names):
            raise Unavailable("a member did not list its objects")
        unfetchable = checksums.intersection(*(missing[m.name] for m in members if not m.replica))
        absent = unfetchable.intersection(*missing.values())
        peers.inventory.also_wanted |= unfetchable - absent
        return absent


async def _fetch(storage: PeerStorage | ReplicaBucketStorage, checksums: set[bytes]) -> set[bytes]:
    """Copy objects to this node, and return those that no source has."""
    queue, left = FetchQueue(), set()
    queue.wanted = dict.fromkeys(await storage.missing_locally(checksums))
    if peers := layers_of(storage).peers:
        await peers.fetch_batch(list(queue.wanted), queue)
    for checksum in queue.wanted:
        try:
            await storage.fetch(checksum)
        except (NotFound, Damaged):
            left.add(checksum)
    return left


def _read_checksums(view: View, paths: Iterable[str]) -> dict[str, bytes]:
    rows = (view.get(CachedFile, path) for path in paths)
    return {row.path: row.checksum for row in rows if row is not None and row.is_fill}


def _batches(paths: list[str], size: int) -> Iterator[list[str]]:
    return (paths[start : start + size] for start in range(0, len(paths), size))
