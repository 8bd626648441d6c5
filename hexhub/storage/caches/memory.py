"""Small objects in memory, by checksum."""

from __future__ import annotations

from cachetools import LRUCache

from hexhub.storage import Blob, Storage, open_referenced
from hexhub.storage.caches.unstored import UnstoredFiles

MEMORY_MAX = 64 * 1024 * 1024


class SmallBlobs:
    """Small objects by checksum; the least recently used ones are dropped first."""

    def __init__(self, size_max: int = MEMORY_MAX) -> None:
        self._cache: LRUCache[bytes, bytes] = LRUCache(size_max, len)
        self.unstored = UnstoredFiles()

    async def open(self, storage: Storage, checksum: bytes) -> Blob:
        """Open an object that is not in memory, even if storage has not accepted it."""
        return self.unstored.get(checksum) or await open_referenced(storage, checksum)

    def get(self, checksum: bytes) -> bytes | None:
        """Return the cached content of an object, or None."""
        return self._cache.get(checksum)

    def put(self, checksum: bytes, body: bytes) -> None:
        """Cache an object's content in memory, unless it is larger than the whole cache."""
        if len(body) <= self._cache.maxsize:
            self._cache[checksum] = body

    def checksums(self) -> list[bytes]:
        """Return the checksums of the cached objects."""
        return list(self._cache)

    def discard(self, checksum: bytes) -> None:
        """Evict an object, if it is cached."""
        self._cache.pop(checksum, None)
