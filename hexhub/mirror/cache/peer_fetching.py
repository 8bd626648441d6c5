"""Fetches a file through the cluster member that is responsible for it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import timedelta

from hexhub.clock import Clock
from hexhub.errors import (
    NotFound,
)
from hexhub.formats.crypto.checksum import sha256
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.fetch_coordinator import ValidatedFile
from hexhub.mirror.cache.freshness import Freshness
from hexhub.mirror.cache.policies import (
    PEER_MAX_AGE,
    CachePolicy,
)
from hexhub.mirror.cache.signature_failures import SignatureFailures
from hexhub.mirror.cache.storing import FileStorer
from hexhub.mirror.client.upstream import AccessDenied, Upstream
from hexhub.mirror.signatures.trust import (
    Trust,
)
from hexhub.schema import CachedFile


class PeerFetcher:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        trust: Trust,
        freshness: Freshness,
        storer: FileStorer,
        signature_failures: SignatureFailures,
        coordinator: Coordinator,
        clock: Clock,
    ) -> None:
        self._upstream = upstream
        self._index = index
        self._trust = trust
        self._freshness = freshness
        self._storer = storer
        self._signature_failures = signature_failures
        self._now = clock.now
        self.coordinator = coordinator
        """Deduplicates fetches across cluster members."""
        self.on_peer_file: Callable[[ValidatedFile], None] = lambda peer_file: None
        """Receives each file that another member provides."""
        self.is_listed: Callable[[str], Awaitable[bool | None]] = _unknown
        """Whether the signed registry lists a path; None if it cannot show that."""

    async def fetch_refused(
        self, path: str, policy: CachePolicy, refusal: NotFound
    ) -> ValidatedFile | None:
        """Fetch a listed file through another voter, after a 403 or 404 for this node."""
        if policy.is_read_ahead:
            return None
        may_exist = (
            isinstance(refusal, AccessDenied)
            and path.startswith("packages/")
            and self._index.get("names") is None  # the upstream may have no lists
        )
        if not (may_exist or await self.is_listed(path)):
            return None
        self.coordinator.suspect_upstream()
        if self._index.get(path) is None:
            with suppress(NotFound):
                return await self._fetch_via_peer(
                    path, policy, PEER_MAX_AGE, (self.coordinator.name,)
                )
        return None

    async def fetch_content(self, row: CachedFile) -> bytes | None:
        """Return a small file's content, if its responsible member has that in memory."""
        with suppress(NotFound):
            found = await self.coordinator.fetch(row.path, None, stores_body=True)
            if found is not None and found.body is not None and sha256(found.body) == row.checksum:
                return found.body
        return None

    async def fetch(
        self, path: str, policy: CachePolicy, max_age: timedelta | None
    ) -> ValidatedFile | None:
        """Fetch a file through the cluster; None means fetch directly. Raises NotFound.

        The upstream or a web filter may refuse only one member, so its "missing" needs a second
        source: the signed registry, this node's own request, or the other voters.
        """
        coordinator = self.coordinator
        if max_age is None:
            return None
        skip: tuple[str, ...] = ()
        while True:
            try:
                return await self._fetch_via_peer(path, policy, max_age, skip)
            except NotFound:
                if await self.is_listed(path) is False:
                    raise
                if coordinator.has_upstream_access and not self._upstream.settings.offline:
                    return None
                skip += (coordinator.name, coordinator.peer_for(path, skip) or "")
                if coordinator.peer_for(path, skip) is None:
                    raise

    async def _fetch_via_peer(
        self, path: str, policy: CachePolicy, max_age: timedelta, skip: tuple[str, ...]
    ) -> ValidatedFile | None:
        """Fetch a file through the responsible member outside `skip`, if any. Raises NotFound."""
        if self._index.get(path) is None:
            peer_file = await self.coordinator.fetch(
                path, None, stores_body=self._storer.stores_body(policy), skip=skip
            )
        elif self.coordinator.peer_for(path, skip) is None:
            return None
        else:
            with self._upstream.measure(policy.site, path) as responded:
                peer_file = await self.coordinator.fetch(path, self._now() - max_age, skip=skip)
                if peer_file is not None:
                    responded()
        if peer_file is None or not self._trust.accepts(peer_file.row):
            return None
        self.on_peer_file(peer_file)
        own = self._index.get(path)
        if own is not None and own.checksum == peer_file.row.checksum:
            if peer_file.checked_at > self._freshness.checked_at(
                own
            ):  # its row may not be replicated yet
                is_reported = peer_file.row.failure_reported_at is not None
                own = self._signature_failures.follow_report(own, is_reported=is_reported)
            checked_at = max(peer_file.checked_at, self._freshness.checked_at(own))
            return ValidatedFile(own, checked_at, headers=peer_file.headers)
        if own is not None and own.fetched_at > peer_file.row.fetched_at:
            return None  # the member lags, and did not compare its copy with this newer one
        if peer_file.body is not None and sha256(peer_file.body) != peer_file.row.checksum:
            return None
        return peer_file


async def _unknown(path: str) -> None:
    return None
