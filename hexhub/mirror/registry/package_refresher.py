"""Revalidates cached packages in the background, so that clients rarely wait for the upstream.

One member refreshes the packages that `RefreshSchedule` finds due. Each node also revalidates the
recently used packages, because the lists do not show every change. A package that the lists do not
confirm is revalidated when it is requested, even if this task lags.
"""

from __future__ import annotations

import asyncio
import heapq
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING

from hexhub.errors import HubError
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.complete_mode import CompleteMode
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import PEER_MAX_AGE
from hexhub.mirror.cache.totals import CacheTotals
from hexhub.mirror.registry.list_poller import IDLE_AFTER, PACKAGES, ListPoller, is_recently_used
from hexhub.mirror.registry.refresh_schedule import RefreshSchedule
from hexhub.runtime.task_runner import Task, for_each
from hexhub.schema import PUBLIC

if TYPE_CHECKING:
    from hexhub.mirror.registry.verified_files import VerifiedFiles

AFTER_USE = timedelta(minutes=10)
"""A used package is revalidated if its last validation is older than this."""
REVALIDATE_AFTER = timedelta(minutes=50)
"""The interval for packages that were used within `IDLE_AFTER`. It precedes `CONFIRMS_FOR`."""
WHILE_YOUNG = timedelta(seconds=55)
"""The interval while a release can be replaced. Clients would wait for a copy of twice that age."""
SCAN_EVERY = timedelta(minutes=2)
RETRY_MIN = timedelta(seconds=25)
RETRY_MAX = timedelta(hours=12)
"""Backoff for a package that still differs after a refresh, as when a CDN lags."""
BATCH_MAX = 200
"""Limit per run on changed packages, on young ones, on just used ones, and on overdue ones."""
CONCURRENCY = 4
IDLE_RUN_S = 300.0


class PackageRefresher:
    def __init__(
        self,
        index: CacheIndex,
        totals: CacheTotals,
        cache: FileCache,
        files: VerifiedFiles,
        poller: ListPoller,
        coordinator: Coordinator,
        mode: CompleteMode,
        require_public_name: Callable[[str], None],
    ) -> None:
        self._index = index
        self._totals = totals
        self._cache = cache
        self._files = files
        self._poller = poller
        self._mode = mode
        self._schedule = RefreshSchedule(index, cache.freshness, poller, mode)
        self._coordinator = coordinator
        self._require_public_name = require_public_name
        self._retries: dict[str, tuple[datetime, timedelta]] = {}
        """The next attempt and the last delay of each package that is due."""
        self._attempts: dict[str, datetime] = {}
        """The last attempt for each overdue package, so that failing ones starve no others."""
        self._next_scan: datetime | None = None
        self.finished = asyncio.Event()
        """Set after each run of the task."""

    def task(self) -> Task:
        """A separate task, so that slow refreshes never delay a poll."""
        return Task(
            "mirror_refresh", self.run, IDLE_RUN_S, wake=self._poller.finished, on_copy=False
        )

    async def run(self) -> None:
        """Refresh one batch of packages, and write the pending times of use."""
        if self._poller.is_current:
            due = await self._schedule.update(
                self._cache.now(), is_refresher=self._coordinator.is_refresher()
            )
            # A complete mirror's fill has most of the cluster's eight connections.
            concurrency = 1 if self._mode.is_active else CONCURRENCY
            await for_each(self._ready(due), self._refresh_due, concurrency)
            refresh_young = partial(self._refresh, max_age=WHILE_YOUNG)
            await for_each(await self._young(), refresh_young, CONCURRENCY)
            await for_each(self._used(), partial(self._refresh, max_age=AFTER_USE), CONCURRENCY)
            await for_each(await self._overdue(), self._refresh_overdue, CONCURRENCY)
        await self._index.flush_uses()
        self.finished.set()

    def _ready(self, due: dict[str, datetime]) -> list[tuple[str, datetime]]:
        """The latest come first, so that no change waits behind a backlog of routine checks."""
        self._retries = {path: self._retries[path] for path in due if path in self._retries}
        now = self._cache.now()
        ready = (
            (path, at)
            for path, at in due.items()
            if path not in self._retries or self._retries[path][0] <= now
        )
        return heapq.nlargest(BATCH_MAX, ready, key=lambda each: (each[1], each[0]))

    async def _young(self) -> list[str]:
        """Return the recently used packages that the lists cannot confirm yet."""
        index, now, found = self._index, self._cache.now(), []
        if index.upstream != PUBLIC:  # a vendor may meter requests
            return []
        for count, path in enumerate(list(self._schedule.young), 1):
            if is_recently_used(index, path, now):
                await self._schedule.examine(path, now)
                if path in self._schedule.young and (row := index.get(path)):
                    found.append((self._cache.freshness.checked_at(row), path))
            if count % BATCH_MAX == 0:
                await asyncio.sleep(0)
        return [path for _, path in heapq.nsmallest(BATCH_MAX, found)]

    async def _overdue(self) -> list[str]:
        """Return the recently used packages that the lists will soon stop confirming."""
        index, now = self._index, self._cache.now()
        if self._next_scan is not None and self._next_scan - SCAN_EVERY <= now < self._next_scan:
            return []
        self._attempts = {path: at for path, at in self._attempts.items() if now - at < AFTER_USE}
        uses, found = await self._totals.requested_since(PACKAGES, now - IDLE_AFTER), []
        for count, name in enumerate(sorted(uses, key=uses.__getitem__, reverse=True), 1):
            path = PACKAGES + name
            row = None if path in self._attempts else index.get(path)
            if row is not None and self._cache.freshness.age(row) >= REVALIDATE_AFTER:
                found.append(path)
                if len(found) > BATCH_MAX:
                    break
            if count % BATCH_MAX == 0:
                await asyncio.sleep(0)
        self._next_scan = None if len(found) > BATCH_MAX else now + SCAN_EVERY
        return found[:BATCH_MAX]

    async def _refresh_overdue(self, path: str) -> None:
        """Another member's validation counts, so a cluster sends no more requests than one node."""
        self._attempts[path] = self._cache.now()
        await self._refresh(path, REVALIDATE_AFTER)
        row = self._index.get(path)
        if row is not None and self._cache.freshness.age(row) < REVALIDATE_AFTER:
            del self._attempts[path]  # that member's copy may become overdue within minutes

    def _used(self) -> list[str]:
        used, found = self._poller.used_packages, list[str]()
        while used and len(found) < BATCH_MAX:
            row = self._index.get(used.pop())
            if row is not None and self._cache.freshness.age(row) >= AFTER_USE:
                found.append(row.path)
        return found

    async def _refresh_due(self, due: tuple[str, datetime]) -> None:
        """Another member's validation counts, if the entry was due by then."""
        (path, at), now = due, self._cache.now()
        last = self._retries.get(path)
        delay = RETRY_MIN if last is None else min(2 * last[1], RETRY_MAX)
        self._retries[path] = (now + delay, delay)
        await self._refresh(path, max(PEER_MAX_AGE, now - at))
        if not await self._schedule.examine(path, self._cache.now()):
            del self._retries[path]

    async def _refresh(self, path: str, max_age: timedelta = PEER_MAX_AGE) -> None:
        """A failure leaves the cached copy in place, and is counted like any upstream request."""
        if not self._poller.is_current or (row := self._index.get(path)) is None:
            return
        if self._mode.is_active and self._poller.held_until(row, await self._poller.agreement(row)):
            return
        with suppress(HubError):
            self._require_public_name(path.removeprefix(PACKAGES))
            await self._cache.refresh(path, self._files.package, max_age)
