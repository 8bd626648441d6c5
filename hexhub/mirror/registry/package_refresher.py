"""Revalidates the entries that `RefreshSchedule` finds due, so that clients rarely wait.

A package that the lists do not confirm is revalidated when it is requested, even if this task lags.
"""

from __future__ import annotations

import asyncio
import heapq
from collections.abc import Hashable
from contextlib import nullcontext
from datetime import datetime, timedelta
from itertools import takewhile

from hexhub.errors import HubError
from hexhub.mirror.cache.backoff import Backoff, Retry
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.complete_mode import CompleteMode
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import PEER_MAX_AGE
from hexhub.mirror.registry.header_relay import HeaderRelay
from hexhub.mirror.registry.list_poller import PACKAGES, POLL_EVERY_S, ListPoller
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.mirror.registry.refresh_schedule import Due, RefreshSchedule
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.runtime.task_runner import Task, describe, for_each

BATCH_MAX = 200
CONCURRENCY = 4
IDLE_RUN_S = 300.0
OUTDATED_ENTRY = "the entry lacks a release that the upstream lists"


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
        relay: HeaderRelay,
    ) -> None:
        self._relay = relay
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
        self._differing: dict[str, tuple[Hashable, datetime]] = {}
        """For each entry that differs from the lists, their state and its validation time then."""
        self.behind: dict[str, Retry | None] = {}
        """The entries that lack a change in the lists, by path, with their next attempts."""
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
            ready = (each for each in due if not self._backoff.pending(self._attempt(each)))
            # With a slow upstream, the rest must not delay the entries that the next poll finds.
            end = now() + timedelta(seconds=POLL_EVERY_S)
            batch = takewhile(lambda _: now() < end, heapq.nsmallest(BATCH_MAX, ready))
            changes = [each for each in due if each.agreement and each.agreement.differs]
            self._note_differences(changes)
            await for_each(batch, self._refresh, CONCURRENCY)
            self.behind = {
                each.path: self._backoff.pending(self._attempt(each))
                for each in changes
                if await self._is_behind(each.path)
            }
        await self._index.flush_uses()
        self.finished.set()

    def _attempt(self, due: Due) -> Hashable:
        """A change in the lists, or a client's revalidation, starts with a first attempt."""
        differs = due.agreement is not None and due.agreement.differs
        listing = self._poller.listing(due.path.removeprefix(PACKAGES))
        return due.path, listing, None if differs else due.checked_at

    def _note_differences(self, changes: list[Due]) -> None:
        earlier, self._differing = self._differing, {}
        for each in changes:
            listing = self._poller.listing(each.path.removeprefix(PACKAGES))
            old = earlier.get(each.path)
            self._differing[each.path] = (
                old if old and old[0] == listing else (listing, each.checked_at)
            )

    async def _is_behind(self, path: str) -> bool:
        """A revalidated entry can also be ahead of the lists, which hex.pm's retirements leave as is."""
        row = self._index.get(path)
        if row is None or not (found := await self._poller.agreement(row)) or not found.differs:
            return False
        is_unchecked = self._cache.freshness.checked_at(row) <= self._differing[path][1]
        return is_unchecked or found.only_lacks_releases

    async def _refresh(self, due: Due) -> None:
        """A failure leaves the cached copy in place, and is counted like any upstream request."""
        # A complete mirror's fill has most of the cluster's eight connections.
        is_limited = self._mode.is_active and not due.is_used
        async with self._one_connection if is_limited else nullcontext():
            if not self._poller.is_current or self._index.get(due.path) is None:
                return
            reason = OUTDATED_ENTRY
            try:
                self._names.require_public(due.path.removeprefix(PACKAGES))
                max_age = due.max_age
                if self._poller.renews_headers and not await self._relay.find_header(due.path):
                    max_age = min(max_age, PEER_MAX_AGE)
                if (await self._cache.refresh(due.path, self._files.package, max_age)).failed:
                    reason = self._cache.failures.describe(due.path)
            except HubError as error:
                reason = describe(error)
        if still_due := await self._schedule.examine(due.path, self._cache.now()):
            self._backoff.record_failure(self._attempt(still_due), reason)
        else:
            self._backoff.clear(self._attempt(due))
