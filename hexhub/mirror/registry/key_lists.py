"""Caches an upstream's key lists. Clients verify them, and the hub does not parse them."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from datetime import timedelta

from cluster import ClusterError
from hexhub.errors import BadUpstreamResponse
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.header_relay import HeaderRelay
from hexhub.mirror.cache.policies import CachePolicy, CacheResult
from hexhub.mirror.client.response_body import SMALL, Fetched
from hexhub.schema import CachedFile

FRESH_FOR = timedelta(seconds=5)
"""A client requests the lists again after a signature error, and must then see a new key."""
COMMIT_WAIT_S = 2.0


async def _reject_page(path: str, fetched: Fetched, old: CachedFile | None) -> None:
    """A captive portal's page must not replace the list that is served during an outage."""
    if not fetched.size or fetched.content_type == "text/html" or fetched.read().startswith(b"<"):
        raise BadUpstreamResponse(f"{path}: not a key list; check any proxy or web filter")


POLICY = CachePolicy(
    site="repo",
    size_max=SMALL,
    verify=_reject_page,
    fresh=FRESH_FOR,
    stale=timedelta(),
    absent=FRESH_FOR,
    early=True,
    has_headers=True,
)


async def get(relay: HeaderRelay, index: CacheIndex, path: str) -> CacheResult:
    """Return a key list. A new one is replicated first, if the cluster accepts writes.

    The client's next request can reach any member, which must then renew its registry files.
    """
    copy = await relay.get(path, POLICY)
    with suppress(ClusterError, TimeoutError):
        async with asyncio.timeout(COMMIT_WAIT_S):
            await index.wait_until_stored(path)
            await index.commit([path])
    return copy
