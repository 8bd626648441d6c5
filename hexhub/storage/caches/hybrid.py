"""S3 storage with a local LRU disk cache."""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import AsyncIterator, Callable, Container, Iterable
from datetime import datetime

import structlog

from hexhub.errors import NotFound, StorageFull, StorageReadOnly
from hexhub.runtime.single_flight import SingleFlight
from hexhub.storage import Blob, Spooled
from hexhub.storage.caches import eviction
from hexhub.storage.damage import Damaged
from hexhub.storage.disk.disk_reserve import DiskReserve, Purpose
from hexhub.storage.disk.local import LocalStorage
from hexhub.storage.s3.storage import S3Storage
from hexhub.storage.spool import Spool

WARNING_INTERVAL_S = 300.0


class HybridStorage:
    """The bucket is authoritative, so a failure of the cache's disk fails no read or upload.

    `size_max` limits the cache, in bytes. It also stops growing before it fills its disk.
    """

    def __init__(self, bucket: S3Storage, local: LocalStorage, spool: Spool, size_max: int) -> None:
        self.bucket = bucket
        self.damage = bucket.damage
        self._local = local
        self._spool = spool
        self.size_max = size_max
        self.may_evict: Callable[[], bool] = lambda: True
        """False while the cache's directory is also the local storage of a migration."""
        self.has_replaced_data: Callable[[], bool] = lambda: False
        """True while the tables of a replaced hub may reference objects in the cache's directory."""
        self._used: OrderedDict[bytes, int] = OrderedDict()
        self._size = 0
        self._pinned: dict[bytes, int] = {}
        """Objects that may be the only copy. They do not count toward `size_max`."""
        self._fetching = SingleFlight[None]()
        self._next_warning_at = 0.0
        self.hits = 0
        self.misses = 0

    async def load_cache(self) -> None:
        """Index the directory's objects, oldest first, and pin them until `unpin`.

        The directory may be a local storage that was never migrated to the bucket.
        """
        found = sorted([each async for each in self._local.names()], key=lambda each: each[2])
        self._pinned = {checksum: size for checksum, size, _ in found}

    async def unpin(self, *, damaged: Container[bytes]) -> None:
        """Allow the eviction of all objects but `damaged`, which a scan of the bucket reported."""
        pinned = list(self._pinned)
        # The scan covers only the objects that this hub references.
        find_missing = self._unlisted if await asyncio.to_thread(self.has_replaced_data) else None
        evictable = await eviction.evictable(pinned, damaged, find_missing)
        for checksum in [each for each in reversed(self._pinned) if each in evictable]:
            self._mark_used(checksum, self._pinned.pop(checksum))
            self._used.move_to_end(checksum, last=False)
        await self._evict()

    def evict_first(self, checksum: bytes) -> None:
        """Keep an object that no client has requested from displacing the others."""
        if checksum in self._used:
            self._used.move_to_end(checksum, last=False)

    async def _unlisted(self, checksums: list[bytes]) -> set[bytes]:
        wanted = set(checksums)
        return wanted - {each async for each, _, _ in self.bucket.names() if each in wanted}

    @property
    def local(self) -> LocalStorage:
        """The cache's directory."""
        return self._local

    @property
    def damaged(self) -> int:
        """The number of damaged objects that have not been repaired."""
        return self.bucket.damaged + self._local.damaged

    @property
    def repaired(self) -> int:
        """The number of objects repaired since this node started."""
        return self.bucket.repaired + self._local.repaired

    @property
    def behind(self) -> int:
        """The number of objects awaiting replication: always 0, because the bucket is shared."""
        return 0

    @property
    def cached_bytes(self) -> int:
        """The total size of the objects in the local cache."""
        return self._size + sum(self._pinned.values())

    def is_cached(self, checksum: bytes) -> bool:
        """Whether the cache's index has the object."""
        return checksum in self._used or checksum in self._pinned

    async def put(self, spooled: Spooled) -> None:
        """Upload to the bucket, then cache the object on a best-effort basis."""
        await self.bucket.put(spooled)
        await self._copy(spooled)

    async def keep(self, spooled: Spooled) -> None:
        """Store an object. The same as `put`, because this backend has no quorum."""
        await self.put(spooled)

    async def open(self, checksum: bytes) -> Blob:
        """Open an object from the local cache and mark it as used, or else from the bucket."""
        try:
            blob = await self._local.open(checksum)
        except (NotFound, Damaged, OSError):
            self.misses += 1
            return await self._open_uncached(checksum)
        self.hits += 1
        self._mark_used(checksum, blob.size)
        try:
            await self._local.renew(checksum, blob.size)
        except OSError as error:
            self._report_disk_error(error)
        return blob

    async def _open_uncached(self, checksum: bytes) -> Blob:
        """Fill the cache with one shared download. Read from the bucket if it does not fit."""
        try:
            await self._fetching.run(checksum, lambda: self._fetch(checksum))
            return await self._local.open(checksum)
        except (StorageFull, NotFound):
            pass
        except (OSError, StorageReadOnly) as error:
            self._report_disk_error(error)
        return await self.bucket.open(checksum)

    async def _fetch(self, checksum: bytes) -> None:
        blob = await self.bucket.open(checksum)
        if blob.size > self.size_max // 2:
            raise StorageFull("the object is too large for the cache")
        async with self._local.reserve.claim(blob.size, Purpose.CACHED_COPY):
            await self._spool.copy_verified(blob, checksum, self._local.put, is_claimed=True)
        self._mark_used(checksum, blob.size)
        await self._evict()

    def share_reserve(self, reserve: DiskReserve) -> None:
        """Apply the data directory's reserve to the cache and its spool."""
        self._local.share_reserve(reserve)
        self._spool.reserve = reserve

    async def upload_cached(self, checksum: bytes) -> None:
        """Repair an object in the bucket from the cache. Raises NotFound, Damaged."""
        await self._local.verify(checksum)
        await self._spool.copy_verified(await self._local.open(checksum), checksum, self.bucket.put)

    async def _copy(self, spooled: Spooled) -> None:
        try:
            async with self._local.reserve.claim_spooled([spooled], Purpose.CACHED_COPY):
                await self._local.put(spooled)
        except StorageFull:
            return
        except (OSError, StorageReadOnly) as error:
            self._report_disk_error(error)
            return
        self._mark_used(spooled.checksum, spooled.size)
        await self._evict()

    def _mark_used(self, checksum: bytes, size: int) -> None:
        if self._pinned.pop(checksum, None) is not None:
            self._pinned[checksum] = size
            return
        self._size += size - self._used.pop(checksum, 0)
        self._used[checksum] = size

    async def _evict(self) -> None:
        while self._size > self.size_max and self._used and self.may_evict():
            checksum, size = self._used.popitem(last=False)
            self._size -= size
            if not await eviction.evictable([checksum], self.damage, None):
                self._pinned[checksum] = size
                continue
            try:
                await self._local.drop(checksum)
            except OSError as error:
                self._pinned[checksum] = size  # until the next scrub tries again
                self._report_disk_error(error)

    def _report_disk_error(self, error: Exception) -> None:
        if self.bucket.clock.monotonic() >= self._next_warning_at:
            self._next_warning_at = self.bucket.clock.monotonic() + WARNING_INTERVAL_S
            structlog.get_logger().warning("the object cache's disk failed", error=str(error))

    async def redirect(self, checksum: bytes) -> str | None:
        """Return a presigned download URL, or None if this node must serve the object."""
        return await self.bucket.redirect(checksum)

    async def missing(self, checksums: Iterable[bytes]) -> list[bytes]:
        """Return the checksums that are not in the bucket."""
        return await self.bucket.missing(checksums)

    async def sweep(self, keep: Iterable[bytes], *, older_than_s: float, applied: int = 0) -> int:
        """Delete objects not in `keep` and older than `older_than_s`. Return the count."""
        return await self.bucket.sweep(keep, older_than_s=older_than_s, applied=applied)

    async def erase(self, checksum: bytes) -> None:
        """Permanently delete an object from the bucket and the local cache."""
        try:
            await self.bucket.erase(checksum)
        finally:
            await self._local.erase(checksum)

    def names(self) -> AsyncIterator[tuple[bytes, int, datetime]]:
        """List the objects in the bucket."""
        return self.bucket.names()

    async def writable(self) -> bool:
        """Whether the bucket currently accepts writes."""
        return await self.bucket.writable()

    async def close(self) -> None:
        """Cancel running downloads, and close the bucket and the local cache."""
        for task in self._fetching.tasks():
            task.cancel()
        await asyncio.gather(*self._fetching.tasks(), return_exceptions=True)
        await self.bucket.close()
        await self._local.close()
