"""Provides the upstream's own files together with the headers that clients verify.

A freshness header expires, and only the upstream can renew it. It therefore has its own deadline,
even while the polled lists confirm the file. Files that the hub signs again do not use this module.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from hexhub.errors import NotFound
from hexhub.mirror.cache.fetch_coordinator import ValidatedFile
from hexhub.mirror.cache.file_cache import CachePolicy, CacheResult, FileCache
from hexhub.mirror.client.upstream import Upstream
from hexhub.schema import CachedFile

RENEW_AFTER = timedelta(minutes=2)
PEER_MAX_AGE = RENEW_AFTER - timedelta(seconds=10)
"""Another member's headers must not be due again when they arrive."""
PEER_WAIT_S = 1.0
ANY_AGE = datetime.fromtimestamp(0, UTC)


class HeaderRelay:
    def __init__(self, upstream: Upstream, cache: FileCache) -> None:
        self._upstream = upstream
        self._cache = cache

    async def get(
        self, path: str, kind: CachePolicy, listed: ValidatedFile | None = None
    ) -> CacheResult:
        """Like `FileCache.get`, with the latest headers. In an outage, they may have expired."""
        cache = self._cache
        copy = await cache.find(path, kind, patient=not kind.stale, listed=listed)
        if copy.state == "hit" and cache.headers.get(copy.row) is None:
            await self._copy_from_peer(copy.row)
        if self._is_due(copy.row):
            copy = await self._renew(copy, kind)
        cache.count_response(copy, kind)
        received = cache.headers.get(copy.row)
        if received is None or not received.fields:
            return copy
        deadline = None if copy.failed else received.at + RENEW_AFTER
        return replace(copy, headers=received.fields, deadline=deadline)

    def _is_due(self, row: CachedFile) -> bool:
        received = self._cache.headers.get(row)
        if received is None:  # another member or an earlier release cached the file
            return self._cache.headers.are_expected(row) or not self._upstream.is_slow("repo")
        age = self._cache.now() - received.at
        return bool(received.fields) and not timedelta() <= age < RENEW_AFTER

    async def _renew(self, copy: CacheResult, kind: CachePolicy) -> CacheResult:
        cache, path = self._cache, copy.row.path
        if copy.state == "hit" or cache.is_fetching(path):
            copy = await cache.revalidate(copy.row, kind, path, peer_max_age=PEER_MAX_AGE)
        if copy.state != "stale" and self._is_due(copy.row):
            # The responsible member runs an earlier release, or lacks the headers too.
            copy = await cache.revalidate(copy.row, kind, path, peer_max_age=None)
        if copy.state == "stale":
            await self._copy_from_peer(copy.row)
        return copy

    async def _copy_from_peer(self, row: CachedFile) -> None:
        """Get the responsible member's last headers, without an upstream request."""
        if (coordinator := self._cache.coordinator) is not None:
            with suppress(NotFound, TimeoutError):
                async with asyncio.timeout(PEER_WAIT_S):
                    vouched = await coordinator.fetch(row.path, ANY_AGE)
                self._cache.record_headers(row, vouched.headers if vouched else None)
