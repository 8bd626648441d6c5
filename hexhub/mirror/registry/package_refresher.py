"""Revalidates the entries that `RefreshSchedule` finds due, so that clients rarely wait.

A package that the lists do not confirm is revalidated when it is requested, even if this task lags.
"""

from __future__ import annotations

import asyncio
import heapq
from contextlib import nullcontext, suppress
from datetime import timedelta
from itertools import takewhile

from hexhub.errors import HubError
from hexhub.mirror.cache.backoff import Backoff
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.complete_mode import CompleteMode
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.registry.list_poller import PACKAGES, POLL_EVERY_S, ListPoller
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.mirror.registry.refresh_schedule import Due, RefreshSchedule
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.runtime.task_runner import Task, for_each

BATCH_MAX = 200
CONCURRENCY = 4
IDLE_RUN_S = 300.0


class PackageRefresher:
    def __init__(
        self,
        index: CacheIndex,
        cache: FileCache,
        files: VerifiedFiles,
        poller: ListPoller,
        coordinator: Coordinator,
        mode: CompleteMode,
        names: PrivateNames,
    ) -> None:
        self._index = index
        self._cache = cache
        self._files = files
        self._poller = poller
        self._mode = mode
        self._schedule = RefreshSchedule(index, cache.freshness, poller, mode)
        self._coordinator = coordinator
        self._names = names
        self._backoff = Backoff(cache.now)
        """For an entry that is still due after a refresh, as when a CDN lags."""
        self._one_connection = asyncio.Lock()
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
            now = self._cache.now
            due = await self._schedule.update(now(), is_refresher=self._coordinator.is_refresher())
            ready = (each for each in due if not self._backoff.waits_until(each.path))
            # With a slow upstream, the rest must not delay the entries that the next poll finds.
            end = now() + timedelta(seconds=POLL_EVERY_S)
            batch = takewhile(lambda _: now() < end, heapq.nsmallest(BATCH_MAX, ready))
            await for_each(batch, self._refresh, CONCURRENCY)
        await self._index.flush_uses()
        self.finished.set()

    async def _refresh(self, due: Due) -> None:
        """A failure leaves the cached copy in place, and is counted like any upstream request."""
        # A complete mirror's fill has most of the cluster's eight connections.
        is_limited = self._mode.is_active and not due.is_used
        async with self._one_connection if is_limited else nullcontext():
            if not self._poller.is_current or self._index.get(due.path) is None:
                return
            with suppress(HubError):
                self._names.require_public(due.path.removeprefix(PACKAGES))
                await self._cache.refresh(due.path, self._files.package, due.max_age)
        if await self._schedule.examine(due.path, self._cache.now()):
            self._backoff.record_failure(due.path)
        else:
            self._backoff.clear(due.path)
