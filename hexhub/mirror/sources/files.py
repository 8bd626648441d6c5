"""Caches files from allowed sources, and pins each one by its checksum."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from hexhub.domain.operations import sources
from hexhub.errors import BadUpstreamResponse, TooLarge, Unreachable
from hexhub.formats.network.outbound_url import OutboundUrl
from hexhub.mirror.cache.cache_index import USE_EVERY
from hexhub.mirror.client.response_body import PIECE
from hexhub.mirror.sources import downloads
from hexhub.mirror.sources.origin import SIZE_MAX, Origins, slots_per_host
from hexhub.schema import SourceFile
from hexhub.storage import open_referenced
from hexhub.storage.backends import require_room_to_cache
from hexhub.storage.damage import Damaged

if TYPE_CHECKING:
    from cluster import Store
    from hexhub.storage import Storage
    from hexhub.storage.spool import Spool

CONCURRENCY = 4
RATE_MIN = 1024
RATE_WINDOW = timedelta(seconds=30)
BATCH_MAX = 200


class SourceFiles:
    def __init__(
        self,
        store: Store,
        storage: Storage,
        spool: Spool,
        origins: Origins,
        now: Callable[[], datetime],
    ) -> None:
        self._store = store
        self._storage = storage
        self._spool = spool
        self._origins = origins
        self._now = now
        self._slots = slots_per_host(CONCURRENCY)
        self._used: set[str] = set()
        self.downloads = downloads.Downloads[SourceFile](now)

    def cached(self, url: OutboundUrl, signed: bytes | None = None) -> SourceFile | None:
        """Return a stored file, if it has the `signed` checksum. Raises NotAllowed."""
        with self._store.view() as view:
            sources.require_allowed(view, url)
            row = view.get(SourceFile, url.location)
        if row is None or row.evicted or signed not in (None, row.checksum):
            return None
        if self._now() - row.used_at >= USE_EVERY:
            self._used.add(row.location)
        return row

    async def get(self, url: OutboundUrl, signed: bytes | None = None) -> SourceFile:
        """Return a file, and download it if it is not stored or its object is lost.

        `signed` is its checksum in a Hex package. Raises NotAllowed and the errors of `Origins`.
        """
        if (row := self.cached(url, signed)) is not None:
            try:
                await open_referenced(self._storage, row.checksum)
            except Damaged:
                pass
            else:
                return row
        task = self.downloads.start((url.location, signed), lambda: self._download(url, signed))
        return await downloads.result_of(task)

    async def _download(self, url: OutboundUrl, signed: bytes | None) -> SourceFile:
        with self._store.view() as view:
            url = sources.require_allowed(view, url)
        async with self._slots[url.authority], self._origins.open(url.url) as response:
            # A sign-in page or a captive portal would otherwise be pinned.
            if response.content_type == "text/html":
                raise BadUpstreamResponse(f"{url.location} is a web page, not a download")
            if (response.content_length or 0) > SIZE_MAX:
                raise _too_large(url)
            chunks = self._require_rate(url, response.content.iter_chunked(PIECE))
            return await self.add(url, chunks, signed=signed)

    async def _require_rate(
        self, url: OutboundUrl, chunks: AsyncIterator[bytes]
    ) -> AsyncIterator[bytes]:
        """End a download that would hold its slot without progress."""
        since, size = self._now(), 0
        async for chunk in chunks:
            size += len(chunk)
            if size >= RATE_MIN * RATE_WINDOW.total_seconds():
                since, size = self._now(), 0
            elif self._now() - since > RATE_WINDOW:
                raise Unreachable(f"{url.host} sends less than {RATE_MIN} bytes per second")
            yield chunk

    async def add(
        self,
        url: OutboundUrl,
        chunks: AsyncIterator[bytes],
        *,
        signed: bytes | None = None,
        exported: bytes | None = None,
    ) -> SourceFile:
        """Store a file. An `exported` checksum must match too, but cannot replace a pin."""
        try:
            async with self._spool.take(chunks, SIZE_MAX) as spooled:
                if spooled.size == 0 and signed is None and exported is None:
                    raise BadUpstreamResponse(f"{url.location} is empty, and was not pinned")
                if signed not in (None, spooled.checksum):
                    raise BadUpstreamResponse(f"{url.location} differs from its package's checksum")
                if exported not in (None, spooled.checksum):
                    raise BadUpstreamResponse("it is damaged: transfer the export again")
                with self._store.view() as view:
                    pin = view.get(SourceFile, url.location)
                if signed is None and pin is not None and pin.checksum != spooled.checksum:
                    raise sources.pin_mismatch(url.location)
                await require_room_to_cache(self._storage)
                await self._storage.put(spooled)
        except TooLarge:
            raise _too_large(url) from None
        now = self._now()
        row = SourceFile(
            location=url.location,
            checksum=spooled.checksum,
            size=spooled.size,
            fetched_at=now,
            used_at=now,
        )
        return await self._store.transact(sources.record_file, row, is_signed=signed is not None)

    async def record_uses(self) -> None:
        """Write the times of use, which order the evictions for the quota."""
        while batch := [self._used.pop() for _ in range(min(BATCH_MAX, len(self._used)))]:
            await self._store.transact(sources.record_uses, batch, self._now())


def _too_large(url: OutboundUrl) -> BadUpstreamResponse:
    return BadUpstreamResponse(f"{url.location} exceeds the limit of {SIZE_MAX >> 20} MiB")
