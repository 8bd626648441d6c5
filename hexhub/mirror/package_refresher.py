"""Revalidates cached packages in the background, so that clients rarely wait for the upstream.

One member refreshes the packages that the polled lists do not confirm. Each node also revalidates
the packages that it served, because the lists do not show every change. Correctness does not depend
on the first part: a package that the lists do not confirm is revalidated when it is requested.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

import msgspec

from hexhub.errors import HubError
from hexhub.mirror.list_poller import PACKAGES, ListPoller
from hexhub.task_runner import Task, for_each

if TYPE_CHECKING:
    from hexhub.mirror.verified_files import VerifiedFiles
    from hexhub.schema import CachedFile

AFTER_USE = timedelta(minutes=10)
"""A used package is revalidated if its last validation is older than this."""
RETRY_MIN = timedelta(seconds=25)
RETRY_MAX = timedelta(hours=12)
"""Backoff for a package that still differs after a refresh, as when a CDN lags."""
BATCH_MAX = 200
"""Limit per run on changed packages, and again on used ones."""
CONCURRENCY = 4
ROWS_AT_ONCE = 50
IDLE_RUN_S = 300.0


class PackageRefresher:
    def __init__(
        self,
        files: VerifiedFiles,
        poller: ListPoller,
        require_public_name: Callable[[str], None],
    ) -> None:
        self._files = files
        self._cache = files.cache
        self._poller = poller
        self._require_public_name = require_public_name
        self._retries: dict[str, tuple[datetime, timedelta]] = {}
        """The next attempt and the last delay of each package that is due."""

    def task(self) -> Task:
        """A separate task, so that slow refreshes never delay a poll."""
        return Task("mirror_refresh", self.run, IDLE_RUN_S, wake=self._poller.finished)

    async def run(self) -> None:
        """Refresh one batch of packages, and write the pending times of use."""
        if self._poller.is_current:
            coordinator = self._cache.coordinator
            if coordinator is None or coordinator.is_refresher():
                await for_each(await self._due(), self._refresh_changed, CONCURRENCY)
            await for_each(self._used(), self._refresh, CONCURRENCY)
        await self._files.index.flush_uses()

    async def _due(self) -> list[str]:
        """Return the packages that a revalidation could bring into agreement with the lists."""
        due = []
        async for rows in self._files.index.batches(PACKAGES, ROWS_AT_ONCE, pause_s=0.001):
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
        if agreement.confirms(self._cache.checked_at(row)):
            self._share_confirmation(row, agreement.settled_at)
            return False
        return agreement.settled_at <= self._cache.now()

    def _share_confirmation(self, row: CachedFile, settled_at: datetime) -> None:
        """Replicate the one validation that other nodes and restarts must know about."""
        recorded = max(row.fetched_at, row.confirmed_at or row.fetched_at)
        if recorded < settled_at and self._files.index.get(row.path) == row:
            checked_at = self._cache.checked_at(row)
            self._files.index.put(msgspec.structs.replace(row, confirmed_at=checked_at))

    def _used(self) -> list[str]:
        used, found = self._poller.used_packages, list[str]()
        while used and len(found) < BATCH_MAX:
            row = self._files.index.get(used.pop())
            if row is not None and self._cache.age(row) >= AFTER_USE:
                found.append(row.path)
        return found

    async def _refresh_changed(self, path: str) -> None:
        last = self._retries.get(path)
        delay = RETRY_MIN if last is None else min(2 * last[1], RETRY_MAX)
        self._retries[path] = (self._cache.now() + delay, delay)
        await self._refresh(path)
        row = self._files.index.get(path)
        if row is None or not await self._is_due(row):
            del self._retries[path]

    async def _refresh(self, path: str) -> None:
        """A failure leaves the cached copy in place, and is counted like any upstream request."""
        if not self._poller.is_current or self._files.index.get(path) is None:
            return
        with suppress(HubError):
            self._require_public_name(path.removeprefix(PACKAGES))
            await self._cache.refresh(path, self._files.package)
