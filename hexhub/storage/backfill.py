"""Background replication of referenced objects that this node is missing."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator

import structlog

from cluster import Change, Record, Store
from hexhub.errors import HubError
from hexhub.storage.backends import fetches_on_demand
from hexhub.storage.peers import PeerStorage
from hexhub.storage.replica_bucket import ReplicaBucketStorage
from hexhub.task_runner import Task

SETTLE_S = 0.5
"""Delay before fetching a new object, which the publishing node is probably already sending."""
CONCURRENCY = 4
RETRY_S = 2.0
RETRY_MAX_S = 60.0
FULL_SCAN_INTERVAL_S = 600.0
"""Interval of the full comparison, which detects objects that were lost locally."""


class Backfill:
    """Fetches missing objects from peers, or from the bucket into a replica.

    `pointed_to` lists all referenced checksums. `carriers` are the record types that reference
    objects, and `of` returns the checksums in one such record.
    """

    def __init__(
        self,
        storage: PeerStorage | ReplicaBucketStorage,
        store: Store,
        carriers: tuple[type[Record], ...],
        of: Callable[[Record | None], tuple[bytes, ...]],
        pointed_to: Callable[[Store], Awaitable[Iterable[bytes]]],
    ) -> None:
        self._storage = storage
        self._store = store
        self._carriers = carriers
        self._of = of
        self._pointed_to = pointed_to
        self._new: dict[bytes, None] = {}
        self._everything = True
        self._left = 0
        self._retry_s = RETRY_S
        self._compare_at = 0.0
        self._wake = asyncio.Event()
        store.subscribe(self._changed)

    def _changed(self, change: Change) -> None:
        if change.keys is None:
            self._everything = True
            self._wake.set()
            return
        carried = [(kind, key) for kind, key in change.keys if kind in self._carriers]
        if not carried:
            return
        with self._store.view() as view:
            for kind, key in carried:
                self._new |= dict.fromkeys(self._of(view.get(kind, *key)))
        self._wake.set()

    def task(self) -> Task:
        """Return the task that fetches this node's missing objects from peers."""
        return Task(
            "storage_backfill",
            self._step,
            RETRY_S,
            initial_delay_s=0,
            wake=self._wake,
            debounce_s=SETTLE_S,
        )

    async def _step(self) -> None:
        """Fetch missing objects. Objects that no peer has are requested again with backoff."""
        if fetches_on_demand(self._storage):
            self._new.clear()
            self._everything = True  # for the first run after a promotion
            requested = list(self._storage.wanted)  # by a pending promotion, which repeats it
            await self._fetch()
            for checksum in requested:
                self._storage.wanted.pop(checksum, None)
            return
        self._everything |= time.monotonic() >= self._compare_at
        if not (self._everything or self._new or self._storage.behind > self._left):
            return
        # A partial run must not postpone the full comparison, or a busy hub would never run one.
        due_at = float("inf") if self._everything else self._compare_at
        self._compare_at = 0.0  # if this run fails, the next one compares everything
        await self._note_missing()
        before = self._storage.behind
        await self._fetch()
        left = self._left = self._storage.behind
        stalled = left and left >= before
        self._retry_s = min(self._retry_s * 2, RETRY_MAX_S) if stalled else RETRY_S
        self._compare_at = min(
            due_at, time.monotonic() + (self._retry_s if left else FULL_SCAN_INTERVAL_S)
        )

    async def _note_missing(self) -> None:
        wanted, self._new = self._new, {}
        if self._everything:
            self._everything = False
            wanted = dict.fromkeys(await self._pointed_to(self._store))
            self._storage.wanted.clear()
        self._storage.wanted |= dict.fromkeys(await self._storage.missing_locally(wanted))

    async def _fetch(self) -> None:
        queue = iter(list(self._storage.wanted))
        async with asyncio.TaskGroup() as group:
            for _ in range(min(CONCURRENCY, self._storage.behind)):
                group.create_task(self._fetch_each(queue))

    async def _fetch_each(self, queue: Iterator[bytes]) -> None:
        for checksum in queue:
            try:
                if await self._storage.missing_locally([checksum]):
                    await self._storage.fetch(checksum)
                self._storage.wanted.pop(checksum, None)
            except HubError as error:
                structlog.get_logger().info(
                    "object still missing", object=checksum.hex(), reason=str(error)
                )
            except OSError as error:
                structlog.get_logger().warning("object not stored", reason=str(error))
