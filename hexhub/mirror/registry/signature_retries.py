"""Requests the files that failed their signature, or are unconfirmed, without waiting for a client."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable
from datetime import timedelta

from hexhub.errors import HubError, NotFound
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import CachePolicy
from hexhub.mirror.cache.totals import ENTRIES, CacheTotals
from hexhub.mirror.registry.transparent_use import RELAYED_FOR
from hexhub.mirror.registry.unconfirmed_files import UnconfirmedFiles
from hexhub.runtime.task_runner import Task

RETRY_EVERY_S = 60.0
BATCH = 4
"""A series ends with the first batch in which no file recovers."""
UNCONFIRMED_MAX = 1000
"""The downloads per run for the unconfirmed entries in use, and again for the others."""


class SignatureRetries:
    def __init__(
        self,
        index: CacheIndex,
        cache: FileCache,
        cache_policy: Callable[[str], Awaitable[CachePolicy]],
        unconfirmed: UnconfirmedFiles,
        totals: CacheTotals,
        coordinator: Coordinator,
    ) -> None:
        self._index = index
        self._cache = cache
        self._failures = cache.signature_failures
        self._cache_policy = cache_policy
        self._unconfirmed = unconfirmed
        self._totals = totals
        self._coordinator = coordinator
        self.wake = asyncio.Event()

    def task(self) -> Task:
        """Return the background task."""
        return Task("mirror_signatures", self.run, RETRY_EVERY_S, wake=self.wake, on_copy=False)

    async def run(self) -> None:
        """Retry this node's failures. One member also confirms the cluster's files."""
        await self._retry_series(failing := set(self._failures.current()))
        if not self._coordinator.is_refresher():
            return
        paths = set(await self._unconfirmed.confirm_all()) - failing
        if paths and not self._index.is_offline():
            names = await self._totals.requested_since(ENTRIES, self._cache.now() - RELAYED_FOR)
            used = {path for path in paths if "/" not in path or path[len(ENTRIES) :] in names}
            for series in (used, paths - used):
                await self._retry_series(series, UNCONFIRMED_MAX)

    async def _retry_series(self, unordered: set[str], limit: int | None = None) -> None:
        """Request the lists, and the entries in random order, so that none starves the others."""
        paths = sorted(sorted(unordered), key=lambda path: ("/" in path, random.random()))[:limit]
        for start in range(0, len(paths), BATCH):
            if not any([await self._retry(path) for path in paths[start : start + BATCH]]):
                return

    async def _retry(self, path: str) -> bool:
        try:
            await self._cache.refresh(path, await self._cache_policy(path), timedelta())
        except NotFound:  # the package was removed, or its name is now withheld
            self._failures.end(path, self._cache.now())
        except HubError:
            return False
        row = self._index.get(path)
        is_confirmed = row is None or self._cache.trust.is_confirmed(row)
        return is_confirmed and self._failures.since(path) is None
