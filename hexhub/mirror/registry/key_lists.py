"""The cache policy of an upstream's key lists. Clients verify them, and the hub does not parse them."""

from __future__ import annotations

from datetime import timedelta

from hexhub.errors import BadUpstreamResponse
from hexhub.mirror.cache.file_cache import CachePolicy
from hexhub.mirror.client.upstream import SMALL, Fetched
from hexhub.schema import CachedFile

FRESH_FOR = timedelta(seconds=5)
"""A client requests the lists again after a signature error, and must then see a new key."""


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
