"""Provides the upstream's own files together with the headers that clients verify.

A freshness header expires, and only the upstream can renew it. It therefore has its own deadline,
even while the polled lists confirm the file. Files that the hub signs again do not use this module.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta

from hexhub.formats.repository.resource_path import KEY_LISTS, SIGNING_KEYS
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.complete_mode import CompleteMode
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.local_records import ReceivedHeaders
from hexhub.mirror.cache.policies import CachePolicy, CacheResult, Confirmation
from hexhub.mirror.client.upstream import Upstream
from hexhub.schema import CachedFile

RENEW_AFTER = timedelta(minutes=2)
PEER_MAX_AGE = RENEW_AFTER - timedelta(seconds=10)
"""Another member's headers must not be due again when they arrive."""
PEER_WAIT_S = 1.0


class HeaderRelay:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        cache: FileCache,
        coordinator: Coordinator,
        mode: CompleteMode,
    ) -> None:
        self._mode = mode
        self._coordinator = coordinator
        self._index = index
        self._upstream = upstream
        self._cache = cache

    async def get(
        self, path: str, policy: CachePolicy, listed: Confirmation | None = None
    ) -> CacheResult:
        """Like `FileCache.get`, with the latest headers. In an outage, they may have expired."""
        cache, row = self._cache, self._index.get(path)
        if row and cache.freshness.headers.are_expected(row) and self._is_due(row):
            policy = replace(policy, is_urgent=True)  # a client may reject the cached copy
        copy = await cache.find(path, policy, patient=not policy.stale, listed=listed)
        if copy.state == "hit" and cache.freshness.headers.get(copy.row) is None:
            if listed and self._mode.is_active and not self._sends_headers():
                cache.record_use(copy)
                return copy
            await self._copy_from_peers(copy.row, only_responsible=True)
        if self._is_due(copy.row):
            copy = await self._renew(copy, policy)
        cache.record_use(copy)
        received = cache.freshness.headers.get(copy.row)
        if received is None or not self._expires(received):
            return copy
        deadline = None if copy.failed else received.at + RENEW_AFTER
        return replace(copy, headers=received.fields, deadline=deadline)

    def _sends_headers(self) -> bool:
        """Only one member has downloaded a complete mirror's entries, but each polls the lists."""
        versions = self._index.get("versions")
        received = self._cache.freshness.headers.get(versions) if versions else None
        return received is None or self._expires(received)

    def _is_due(self, row: CachedFile) -> bool:
        received = self._cache.freshness.headers.get(row)
        if received is None:  # another member or an earlier release cached the file
            return self._cache.freshness.headers.are_expected(row) or not self._upstream.is_slow(
                "repo"
            )
        now = self._cache.now()
        age = now - received.at
        if row.path not in KEY_LISTS and age > self._age_of_keys(now):
            return True  # clients may now require a header, or reject the key that signed it
        return self._expires(received) and not timedelta() <= age < RENEW_AFTER

    def _expires(self, received: ReceivedHeaders) -> bool:
        """An upstream with key lists may have omitted its headers only once."""
        return bool(received.fields) or self._index.get(SIGNING_KEYS) is not None

    def _age_of_keys(self, now: datetime) -> timedelta:
        """Return the time since the list of signing keys appeared or changed."""
        keys = self._index.get(SIGNING_KEYS)
        return now - keys.fetched_at if keys and keys.fetched_at <= now else timedelta.max

    async def _renew(self, copy: CacheResult, policy: CachePolicy) -> CacheResult:
        cache, path = self._cache, copy.row.path
        if copy.state == "hit" or cache.running.is_fetching(path):
            max_age = min(PEER_MAX_AGE, self._age_of_keys(cache.now()))
            copy = await cache.revalidate(copy.row, policy, peer_max_age=max_age)
        if copy.state != "stale" and self._is_due(copy.row):
            # The responsible member lacks the headers too.
            copy = await cache.revalidate(copy.row, policy, peer_max_age=None)
        if copy.state == "stale":
            await self._copy_from_peers(copy.row, only_responsible=False)
        return copy

    async def _copy_from_peers(self, row: CachedFile, *, only_responsible: bool) -> None:
        """Get other members' last headers, without an upstream request."""
        coordinator = self._coordinator

        async def copy_from(member: str) -> None:
            peer_file = await coordinator.cached_copy(member, row.path)
            self._cache.freshness.record_headers(row, peer_file.headers if peer_file else None)

        members = (
            [coordinator.peer_for(row.path)]
            if only_responsible
            else coordinator.other_voters(row.path)
        )
        with suppress(TimeoutError):
            async with asyncio.timeout(PEER_WAIT_S):
                await asyncio.gather(*map(copy_from, filter(None, members)))
