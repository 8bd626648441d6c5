"""Searches the upstream's API without disclosing private names or failing during an outage.

No other module searches the upstream.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from itertools import takewhile
from urllib.parse import urlencode

import msgspec
from cachetools import LRUCache

from hexhub.errors import BadUpstreamResponse, HubError
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.client.upstream import Upstream
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.mirror.registry.signed_files import SignedFiles
from hexhub.mirror.registry.verified_files import DOCUMENT_SIZE_MAX
from hexhub.runtime.single_flight import SingleFlight

CACHED_MAX = 200
FRESH = timedelta(seconds=60)
TEXT_LENGTH_MAX = 200


@dataclass(frozen=True, slots=True)
class SearchResult:
    """Packages in the upstream's API format. A withheld search looks like one without matches.

    If the upstream is `unavailable`, they are those of an earlier, identical search.
    """

    packages: list[dict[str, object]] = field(default_factory=list)
    unavailable: bool = False


class UpstreamSearch:
    def __init__(
        self, upstream: Upstream, cache: FileCache, files: SignedFiles, names: PrivateNames
    ) -> None:
        self._cache = cache
        self._upstream = upstream
        self._files = files
        self._names = names
        self._cached: LRUCache[str, tuple[datetime, list[dict[str, object]]]] = LRUCache(CACHED_MAX)
        self._running = SingleFlight[list[dict[str, object]]]()
        """A request outlasts an impatient caller, because only its success ends a known outage."""
        self._has_failed = False

    async def find(
        self,
        text: str,
        pages: Iterable[int] = (1,),
        per_page: int = 100,
        sort: object = None,
        outage_wait_s: float | None = None,
    ) -> SearchResult:
        """Return the matches on these pages, without withheld names. Raises no upstream error."""
        text = text.strip()
        if not text or len(text) > TEXT_LENGTH_MAX or not text.isprintable():
            return SearchResult()
        order = {"sort": sort} if sort else {}
        queries = [
            urlencode({"search": text, "page": n, "per_page": per_page} | order) for n in pages
        ]
        unavailable = False
        try:
            async with asyncio.timeout(outage_wait_s):
                if await self._names.leaks_private_name(text):
                    # Report an outage as any other search would, so that it does not reveal the name.
                    upstream = self._upstream
                    down = upstream.settings.offline or upstream.circuits["api"].state != "closed"
                    return SearchResult(unavailable=down or self._has_failed or bool(outage_wait_s))
                found = []
                for query in queries:
                    found += await self._running.run(query, partial(self._page, query))
        except (HubError, TimeoutError):
            earlier = takewhile(bool, (self._cached.get(query, (None, []))[1] for query in queries))
            found, unavailable = [each for page in earlier for each in page], True
        self._has_failed = unavailable
        hidden = self._names.withheld_among(str(each["name"]) for each in found)
        return SearchResult([each for each in found if each["name"] not in hidden], unavailable)

    def close(self) -> None:
        """Cancel the running requests."""
        for task in self._running.tasks():
            task.cancel()

    async def _page(self, query: str) -> list[dict[str, object]]:
        known = self._cached.get(query)
        if known is None or known[0] <= self._cache.now():
            async with asyncio.timeout(self._upstream.settings.wait_s):
                found = await self._upstream.fetch(
                    "api",
                    f"packages?{query}",
                    self._decode,
                    size_max=DOCUMENT_SIZE_MAX,
                    accept="application/json",
                )
            named = [each for each in found or () if isinstance(each.get("name"), str)]
            known = self._cached[query] = (self._cache.now() + FRESH, named)
            self._has_failed = False
        return known[1]

    async def _decode(self, fetched: Fetched) -> list[dict[str, object]]:
        body = await self._files.on_thread(fetched.read)
        try:
            return msgspec.json.decode(body, type=list[dict[str, object]])
        except DECODE_ERRORS:
            raise BadUpstreamResponse(
                "the upstream search result is not a list of packages"
            ) from None
