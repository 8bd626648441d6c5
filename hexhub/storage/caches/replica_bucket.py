"""S3 storage on a read replica: the cluster's bucket behind the replica cache."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable

from hexhub.storage.caches.hybrid import HybridStorage
from hexhub.storage.caches.replica_cache import ReplicaCache
from hexhub.storage.fetch_queue import FetchQueue
from hexhub.storage.s3.storage import S3Storage
from hexhub.storage.spool import Spool


class ReplicaBucketStorage(HybridStorage):
    """Hybrid storage whose cache is evicted by `replica_objects`, or holds every object."""

    def __init__(
        self,
        bucket: S3Storage,
        cache: ReplicaCache,
        spool: Spool,
        is_replica: Callable[[], bool],
    ) -> None:
        super().__init__(bucket, cache, spool, sys.maxsize)
        self.cache = cache
        self._is_replica = is_replica
        self.queue = FetchQueue()

    @property
    def behind(self) -> int:
        """The number of objects awaiting prefetch."""
        return self.queue.behind

    @property
    def cached_bytes(self) -> int:
        """The total size of the objects in the local cache."""
        return self.cache.size

    def _mark_used(self, checksum: bytes, size: int) -> None:
        """Do nothing: the replica cache tracks use itself."""

    async def missing_locally(self, checksums: Iterable[bytes]) -> list[bytes]:
        """Return the checksums that are not on this node's disk."""
        return await self.cache.missing(checksums)

    def stored_recently(self, checksum: bytes) -> bool:
        """Whether the object is known to be on this node's disk. Does no I/O."""
        return checksum in self.cache

    async def fetch(self, checksum: bytes) -> None:
        """Copy an object from the bucket. Raises NotFound, StorageFull, Unavailable."""
        await self._fetch(checksum)

    async def erase(self, checksum: bytes) -> None:
        """Delete the cached copy. Only voters delete from the bucket."""
        await (self.cache.erase(checksum) if self._is_replica() else super().erase(checksum))
