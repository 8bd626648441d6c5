"""Provides the upstream's own files with the key lists and the header that clients verify.

A freshness header expires, and only the upstream can renew it. It therefore has its own deadline,
even while the polled lists confirm the file. Files that the hub signs again do not use this module.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta

import msgspec

from hexhub.errors import BadUpstreamResponse, HubError, NotFound, Unreachable
from hexhub.formats.crypto.checksum import sha256
from hexhub.formats.repository import key_chain
from hexhub.formats.repository.key_chain import HEADER, ChainError, Check
from hexhub.formats.repository.resource_path import SIGNING_KEYS
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.local_records import ReceivedHeaders
from hexhub.mirror.cache.policies import (
    COLD_WAIT_S,
    PEER_MAX_AGE,
    CachePolicy,
    CacheResult,
    Confirmation,
)
from hexhub.mirror.cache.totals import ENTRIES, CacheTotals
from hexhub.mirror.client.upstream import Upstream
from hexhub.mirror.registry.signed_files import SignedFiles
from hexhub.mirror.registry.transparent_use import RELAYED_FOR
from hexhub.mirror.registry.unconfirmed_files import UnconfirmedFiles
from hexhub.mirror.signatures import advice
from hexhub.mirror.signatures.key_list_updates import INTERVAL_MIN
from hexhub.schema import CachedFile

RENEW_AFTER = timedelta(hours=1)
MARGIN_S = 60
"""A header that expires sooner may have expired by a client's clock."""
EXPIRED_WAIT_S = 5.0
"""How long a request waits for a file or a header that a verifying client would accept."""
PEER_WAIT_S = 1.0
COMMIT_WAIT_S = 2.0


class HeaderRelay:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        cache: FileCache,
        coordinator: Coordinator,
        files: SignedFiles,
        unconfirmed: UnconfirmedFiles,
        totals: CacheTotals,
    ) -> None:
        self._coordinator = coordinator
        self._index = index
        self._upstream = upstream
        self._cache = cache
        self._files = files
        self._unconfirmed = unconfirmed
        self._totals = totals
        self._trust = cache.trust
        self._headers = cache.freshness.headers

    async def key_list(self, path: str) -> bytes:
        """Return a verified key list, even an expired one. Raises NotFound, or the update's error.

        A client requests the lists after a signature error, and must then see a new key. Its next
        request can reach any member, so new lists are replicated first.
        """
        if (chain := self._trust.chain) is None:
            raise NotFound
        if chain.lists is None:
            await chain.update(wait_s=COLD_WAIT_S)
        elif self._coordinator.has_upstream_access:
            await chain.update(INTERVAL_MIN, self._upstream.settings.wait_s)
        with suppress(TimeoutError):
            async with asyncio.timeout(COMMIT_WAIT_S):
                await chain.wait_until_saved()
        if (lists := chain.lists) is not None:
            return (lists.signing if path == SIGNING_KEYS else lists.intermediate).body
        if not isinstance(error := chain.error, ChainError):
            raise Unreachable(str(error or "the upstream has not sent its key lists in time"))
        if error.check is Check.KEY_LIST_UNAVAILABLE:
            raise NotFound
        raise BadUpstreamResponse(advice.describe(error, self._cache.now().timestamp()))

    async def get(
        self, path: str, policy: CachePolicy, listed: Confirmation | None = None
    ) -> CacheResult:
        """Like `FileCache.get`, with the latest verified header. In an outage, it may have expired."""
        cache, chain = self._cache, self._trust.chain
        if chain is None:
            return await cache.get(path, policy, listed=listed)
        loop, wait_s = asyncio.get_running_loop(), self._upstream.settings.wait_s
        until = loop.time() + max(EXPIRED_WAIT_S, wait_s)
        if (row := self._index.get(path)) is not None and not await self._is_acceptable(row):
            policy = replace(policy, is_urgent=True)
        copy = await cache.find(path, policy, patient=False, listed=listed)
        if chain.lists is None:  # other members have verified every file so far
            await chain.update(wait_s=wait_s)
        if copy.state == "hit" and not await self._is_acceptable(copy.row):
            await self._copy_from_peers(copy.row, only_responsible=True)
        # The responsible member may lack a header too, or still have the previous key lists.
        for peer_max_age in (PEER_MAX_AGE, None):
            if not await self._is_acceptable(copy.row) and (left_s := until - loop.time()) > 0:
                copy = await cache.revalidate(copy.row, policy, left_s, peer_max_age)
                if copy.state == "stale":
                    break
        if copy.state == "stale" and not await self._is_acceptable(copy.row):
            await self._copy_from_peers(copy.row, only_responsible=False)
        cache.record_use(copy)
        return await self._with_header(copy, policy)

    async def _with_header(self, copy: CacheResult, policy: CachePolicy) -> CacheResult:
        cache, received = self._cache, await self._verified_header(copy.row)
        if received is None or received.freshness is None:
            # The response cache must not keep a response that clients reject.
            return replace(copy, deadline=cache.now()) if self._is_owed(copy) else copy
        lifetime = timedelta(seconds=received.freshness.expires_at - received.at.timestamp())
        renew_at = received.at + min(RENEW_AFTER, lifetime / 2)
        if renew_at <= cache.now() and not copy.failed:
            cache.revalidate_soon(copy.row.path, policy)
        return replace(copy, headers=received.fields, deadline=None if copy.failed else renew_at)

    def _is_owed(self, copy: CacheResult) -> bool:
        return self._trust.requires_header and not copy.failed

    async def _is_acceptable(self, row: CachedFile) -> bool:
        """Whether a client that has the current key lists accepts the file with its header."""
        if not self._trust.is_confirmed(row) and not await self._unconfirmed.confirm(row):
            return False
        if not self._trust.requires_header:
            return True
        received = await self._verified_header(row)
        if received is None or received.freshness is None:
            return False
        return received.freshness.expires_at > self._cache.now().timestamp() + MARGIN_S

    async def _verified_header(self, row: CachedFile) -> ReceivedHeaders | None:
        """A header is verified again only if 0.12.0 received it, or if its key is not active."""
        received, lists = self._headers.get(row), self._trust.lists
        if received is None or lists is None:
            return None
        if received.freshness is not None and received.freshness.key_id in lists.freshness_keys:
            return received
        header, now = dict(received.fields).get(HEADER), self._cache.now().timestamp()
        try:
            digest = row.payload_hash or sha256(await self._files.payload(row))
            found = await asyncio.to_thread(key_chain.verify_header, lists, header, digest, now)
        except ChainError:
            found = None
        except HubError:  # the caller replaces an unreadable file
            return None
        if self._headers.get(row) is not received:
            return await self._verified_header(row)
        if found is None or header is None:
            self._headers.discard(row.path)
            return None
        verified = msgspec.structs.replace(received, fields=((HEADER, header),), freshness=found)
        self._headers.put(row.path, verified)
        return verified

    async def find_header(self, path: str) -> bool:
        """Whether this node has a file's header, after it has copied a missing one from a member."""
        if (row := self._index.get(path)) is not None and self._headers.get(row) is None:
            await self._copy_from_peers(row, only_responsible=False)
        return row is not None and self._headers.get(row) is not None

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

    async def first_expiry(self) -> datetime | None:
        """Return when verifying clients begin to fail, unless the upstream responds before then."""
        lists, now = self._trust.lists, self._cache.now()
        if lists is None:
            return None
        used = await self._totals.requested_since(ENTRIES, now - RELAYED_FOR)
        records = filter(None, map(self._headers.of_path, (ENTRIES + name for name in used)))
        times = [(each.at, each.freshness.expires_at) for each in records if each.freshness]
        if not times:
            return None
        # A header that had expired before the outage belongs to an entry that is not renewed.
        last_response = max(times)[0].timestamp()
        first = min([lists.expires_at, *(end for _, end in times if end > last_response)])
        return key_chain.to_datetime(first)
