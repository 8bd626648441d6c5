"""Revalidates cached packages in the background, so that clients rarely wait for the upstream.

One member refreshes the packages that the polled lists do not confirm. Each node also revalidates
the recently used packages, because the lists do not show every change. Correctness does not depend
on this task: a package that the lists do not confirm is revalidated when it is requested.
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
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import PEER_MAX_AGE
from hexhub.mirror.registry.list_poller import IDLE_AFTER, PACKAGES, ListPoller, is_recently_used
from hexhub.mirror.signatures.verification import REVERTIBLE
from hexhub.runtime.task_runner import Task, for_each
from hexhub.schema import PUBLIC

if TYPE_CHECKING:
    from hexhub.mirror.registry.verified_files import VerifiedFiles
    from hexhub.schema import CachedFile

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
BATCH_ROWS = 50
IDLE_RUN_S = 300.0


class PackageRefresher:
    def __init__(
        self,
        index: CacheIndex,
        cache: FileCache,
        files: VerifiedFiles,
        poller: ListPoller,
        coordinator: Coordinator,
        require_public_name: Callable[[str], None],
    ) -> None:
        self._index = index
        self._cache = cache
        self._files = files
        self._poller = poller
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
            if self._coordinator.is_refresher():
                await for_each(await self._due(), self._refresh_changed, CONCURRENCY)
            refresh_young = partial(self._refresh, max_age=WHILE_YOUNG)
            await for_each(await self._young(), refresh_young, CONCURRENCY)
            await for_each(self._used(), partial(self._refresh, max_age=AFTER_USE), CONCURRENCY)
            await for_each(await self._overdue(), self._refresh_overdue, CONCURRENCY)
        await self._index.flush_uses()
        self.finished.set()

    async def _due(self) -> list[str]:
        """Return the packages that a revalidation could bring into agreement with the lists."""
        due = []
        async for rows in self._index.batches(PACKAGES, BATCH_ROWS, pause_s=0.001):
            due += [row.path for row in rows if await self._is_due(row)]
        self._retries = {path: self._retries[path] for path in due if path in self._retries}
        now = self._cache.now()
        ready = [path for path in due if path not in self._retries or self._retries[path][0] <= now]
        return ready[:BATCH_MAX]

    async def _is_due(self, row: CachedFile) -> bool:
        agreement = await self._poller.agreement(row)
        if agreement is None:
            return False
        if agreement.settled_at is None:
            return agreement.differs
        if agreement.confirms(self._cache.freshness.checked_at(row)):
            return False
        return agreement.settled_at <= self._cache.now()

    async def _young(self) -> list[str]:
        """Return the recently used packages that the lists cannot confirm yet."""
        index, now, found = self._index, self._cache.now(), []
        if index.upstream != PUBLIC:  # a vendor may meter requests
            return []
        async for rows in index.batches(PACKAGES, BATCH_ROWS, pause_s=0.001):
            for row in rows:
                if now - row.fetched_at >= REVERTIBLE or not is_recently_used(index, row.path, now):
                    continue
                agreement = await self._poller.agreement(row)
                if agreement and agreement.is_young(at := self._cache.freshness.checked_at(row)):
                    found.append((at, row.path))
        return [path for _, path in heapq.nsmallest(BATCH_MAX, found)]

    async def _overdue(self) -> list[str]:
        """Return the recently used packages that the lists will soon stop confirming."""
        index, now = self._index, self._cache.now()
        if self._next_scan is not None and self._next_scan - SCAN_EVERY <= now < self._next_scan:
            return []
        self._attempts = {path: at for path, at in self._attempts.items() if now - at < AFTER_USE}
        found = []
        async for rows in index.batches(PACKAGES, BATCH_ROWS, pause_s=0.001):
            for row in rows:
                if (
                    self._cache.freshness.age(row) >= REVALIDATE_AFTER
                    and row.path not in self._attempts
                ):
                    used_at = index.recorded_use(row.path)
                    if used_at is not None and now - used_at < IDLE_AFTER:
                        found.append((used_at, row.path))
        self._next_scan = None if len(found) > BATCH_MAX else now + SCAN_EVERY
        return [path for _, path in heapq.nlargest(BATCH_MAX, found)]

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

    async def _refresh_changed(self, path: str) -> None:
        last = self._retries.get(path)
        delay = RETRY_MIN if last is None else min(2 * last[1], RETRY_MAX)
        self._retries[path] = (self._cache.now() + delay, delay)
        await self._refresh(path)
        row = self._index.get(path)
        if row is None or not await self._is_due(row):
            del self._retries[path]

    async def _refresh(self, path: str, max_age: timedelta = PEER_MAX_AGE) -> None:
        """A failure leaves the cached copy in place, and is counted like any upstream request."""
        if not self._poller.is_current or self._index.get(path) is None:
            return
        with suppress(HubError):
            self._require_public_name(path.removeprefix(PACKAGES))
            await self._cache.refresh(path, self._files.package, max_age)
