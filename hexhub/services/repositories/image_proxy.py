"""Proxies external README images, so that browsers never contact third-party hosts.

Image URLs are untrusted. The proxy connects only to public IP addresses, and to the same address
that it validated. It limits size and time, returns only images, and sends no credentials or cookies.

The proxy's URL holds only an index, so the hub is not an open proxy. Only ports 80 and 443 are
allowed, and redirects are checked too. With `HTTP_PROXY`, that proxy decides on names that only it
resolves. A non-image becomes a placeholder. Expired images are served during an outage. With
`OFFLINE=true` or `HEXHUB_README_PICTURES=false`, images become links.
"""

from __future__ import annotations

import asyncio
import hashlib
import re
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path

from aiohttp import ClientError, ClientResponse
from cachetools import LRUCache
from yarl import URL

from hexhub.errors import NotFound
from hexhub.runtime.outbound.http_client import Client, NotAllowed, TooLarge, is_public, read
from hexhub.runtime.single_flight import SingleFlight

SIZE_MAX = 2_000_000
ADDRESS_MAX = 2_000
TIME_S = 8.0
REDIRECTS_MAX = 3
CONCURRENCY = 4
WAITING_MAX = 64
MEMORY_MAX = 16 * 1024 * 1024
CACHE_TTL = timedelta(hours=1)
FAILURE_TTL = timedelta(minutes=5)
PORTS = (80, 443)

SIGNATURES = {
    "image/png": re.compile(rb"\x89PNG\r\n\x1a\n"),
    "image/jpeg": re.compile(rb"\xff\xd8\xff"),
    "image/gif": re.compile(rb"GIF8[79]a"),
    "image/webp": re.compile(rb"RIFF....WEBP", re.DOTALL),
    "image/avif": re.compile(rb"....ftypavi[fs]", re.DOTALL),
    "image/svg+xml": re.compile(rb"\s*(?:<\?xml|<!--|<!DOCTYPE svg|<svg)", re.IGNORECASE),
}
"""Magic bytes by media type. A response that does not match its declared type is rejected."""
ACTIVE = re.compile(rb"<script|<foreignObject|<iframe|\son\w+\s*=|javascript:", re.IGNORECASE)
"""Active content that causes an SVG to be rejected."""


class _Refused(Exception):
    """The URL is not allowed, or the response is not an image."""


@dataclass(frozen=True, slots=True)
class Picture:
    """An image, its media type, and its ETag (quoted)."""

    body: bytes
    content_type: str
    etag: str


@dataclass(frozen=True, slots=True)
class _CacheEntry:
    picture: Picture | None
    until: datetime


class ImageProxy:
    """Fetches images and caches them in memory. Sends no requests unless `enabled`."""

    def __init__(
        self,
        now: Callable[[], datetime],
        *,
        enabled: bool,
        user_agent: str,
        ca_file: Path | None = None,
        allowed: Callable[[str], bool] = is_public,
        ports: tuple[int, ...] = PORTS,
    ) -> None:
        self.enabled = enabled
        self._now = now
        self._client = Client(
            user_agent=user_agent,
            time_s=TIME_S,
            at_once=CONCURRENCY,
            ca_file=ca_file,
            allowed=allowed,
            ports=ports,
        )
        self._cache: LRUCache[str, _CacheEntry] = LRUCache(MEMORY_MAX, _weight)
        self._fetching = SingleFlight[Picture | None]()
        self._slots = asyncio.Semaphore(CONCURRENCY)

    async def get(self, address: str) -> Picture:
        """Return the image at a URL. Raises NotFound if it cannot be fetched."""
        cached = self._cache.get(address)
        if cached is None or cached.until <= self._now():
            picture = await self._fetched(address, cached.picture if cached else None)
        else:
            picture = cached.picture
        if picture is None:
            raise NotFound("This image could not be fetched.")
        return picture

    async def _fetched(self, address: str, known: Picture | None) -> Picture | None:
        """Fetch an image once for all concurrent callers. Fall back to `known` on failure."""
        if not self.enabled:
            return known
        if not self._fetching.is_running(address) and len(self._fetching.tasks()) >= WAITING_MAX:
            return known
        found = await self._fetching.run(address, lambda: self._fetch(address))
        good_for = CACHE_TTL if found else FAILURE_TTL
        found = found or known
        self._keep(address, _CacheEntry(found, self._now() + good_for))
        return found

    def _keep(self, address: str, entry: _CacheEntry) -> None:
        if _weight(entry) <= self._cache.maxsize:
            self._cache[address] = entry

    async def _fetch(self, address: str) -> Picture | None:
        try:
            async with self._slots, asyncio.timeout(TIME_S):
                url = URL(address)
                for _ in range(REDIRECTS_MAX + 1):
                    found = await self._request(url)
                    if isinstance(found, Picture):
                        return found
                    url = url.join(found)
        except (_Refused, NotAllowed, TooLarge, ClientError, OSError, ValueError):
            # OSError includes timeouts. Hide the cause, so that authors cannot probe the network.
            return None
        return None

    async def _request(self, url: URL) -> Picture | URL:
        """Request a URL, and return the image or the redirect target."""
        if len(str(url)) > ADDRESS_MAX or url.user is not None or url.password is not None:
            raise _Refused
        async with self._client.open("GET", url, headers={"Accept": "image/*"}) as response:
            if response.status in (301, 302, 303, 307, 308):
                return URL(response.headers.get("Location", ""))
            if response.status != 200:
                raise _Refused
            return await _picture(response)

    async def close(self) -> None:
        """Cancel running image downloads and close the HTTP client."""
        for task in self._fetching.tasks():
            task.cancel()
        await self._client.close()


async def _picture(response: ClientResponse) -> Picture:
    signature = SIGNATURES.get(response.content_type)
    if signature is None or "Content-Encoding" in response.headers:
        raise _Refused
    found = await read(response, SIZE_MAX)
    drawing = response.content_type == "image/svg+xml"
    if not signature.match(found) or (drawing and ACTIVE.search(found)):
        raise _Refused
    etag = f'"{hashlib.sha256(found).hexdigest()[:32]}"'
    return Picture(found, response.content_type, etag)


def _weight(entry: _CacheEntry) -> int:
    return 500 + (len(entry.picture.body) if entry.picture else 0)
