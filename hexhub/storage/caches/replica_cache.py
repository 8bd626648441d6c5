"""The object cache of a read replica.

It has its own directory in DATA_DIR, so eviction cannot reach STORAGE_PATH or a bucket.

It evicts only objects that the voters or the bucket confirm. Scans use `bulk_reads`, so that they
do not displace requested objects.
"""

from __future__ import annotations

import shutil
from collections import OrderedDict
from collections.abc import Container, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import NamedTuple

from hexhub.clock import Clock
from hexhub.errors import NotFound
from hexhub.storage import Spooled
from hexhub.storage.caches.eviction import FindMissing, evictable
from hexhub.storage.disk.local import Damaged, LocalBlob, LocalStorage

DIRECTORY = "replica-cache"
IN_USE_S = 10.0
"""A response opens its file after the lookup, so a recently used object is not evicted."""
EVICTION_BATCH = 2000
FREE_BYTES_MIN = 512 << 20
"""The cache shares its disk with the Raft log, and a node exits if that disk fills."""

_bulk: ContextVar[bool] = ContextVar("bulk_reads", default=False)


@contextmanager
def bulk_reads() -> Iterator[None]:
    """Mark the reads of a scan. Its objects are evicted before those that clients requested."""
    token = _bulk.set(True)
    try:
        yield
    finally:
        _bulk.reset(token)


class _Entry(NamedTuple):
    size: int
    used_at: float


class ReplicaCache(LocalStorage):
    """A directory of objects that tracks their size and order of use."""

    def __init__(self, folder: Path, clock: Clock) -> None:
        super().__init__(folder)
        self._clock = clock
        self._entries: OrderedDict[bytes, _Entry] = OrderedDict()
        self.size = 0
        self.hits = 0
        self.misses = 0

    def __contains__(self, checksum: bytes) -> bool:
        return checksum in self._entries

    async def load(self) -> None:
        """Index the objects cached by an earlier run, oldest first."""
        stored = [each async for each in self.names()]
        for checksum, size, _ in sorted(stored, key=lambda each: each[2]):
            self._record_use(checksum, size)

    async def put(self, spooled: Spooled) -> None:
        """Cache an object. Raises StorageFull, Unavailable."""
        await super().put(spooled)
        self._record_use(spooled.checksum, spooled.size)

    async def open(self, checksum: bytes) -> LocalBlob:
        """Open a cached object. Raises NotFound, also after discarding a corrupt copy."""
        entry = self._entries.get(checksum)
        if entry is None:
            raise NotFound
        self._record_use(checksum, entry.size)
        try:
            return await super().open(checksum)
        except (NotFound, Damaged):
            await self.erase(checksum)
            raise NotFound from None

    @contextmanager
    def probing(self, checksum: bytes) -> Iterator[None]:
        """Do not count the block's reads as a use, or a regular one would prevent the eviction."""
        used_at = self._entries.get(checksum, _Entry(0, float("-inf"))).used_at
        with bulk_reads():
            yield
        if entry := self._entries.get(checksum):
            self._entries[checksum] = entry._replace(used_at=used_at)

    async def erase(self, checksum: bytes) -> None:
        """Delete a cached object, if it exists."""
        self._forget(checksum)
        await super().erase(checksum)

    async def sweep(self, keep: Iterable[bytes], *, older_than_s: float, applied: int = 0) -> int:
        """Delete objects not in `keep` and older than `older_than_s`. Return the count."""
        deleted = await super().sweep(keep, older_than_s=older_than_s)
        for checksum in await self.missing(self._entries):
            self._forget(checksum)
        return deleted

    async def evict(
        self, size_max: int, missing_at_origin: FindMissing, damaged: Container[bytes] = ()
    ) -> None:
        """Delete the least recently used objects above `size_max` bytes, or on a nearly full disk."""
        if not self._entries:
            return
        free = (await self._run(shutil.disk_usage, self._folder)).free
        size_max = min(size_max, self.size + free - FREE_BYTES_MIN)
        retained: set[bytes] = set()
        while candidates := self._eviction_candidates(size_max, retained):
            retained |= candidates.keys() - await evictable(candidates, damaged, missing_at_origin)
            for checksum, entry in candidates.items():
                if checksum not in retained and self._entries.get(checksum) is entry:
                    await self.erase(checksum)

    def _eviction_candidates(self, size_max: int, retained: set[bytes]) -> dict[bytes, _Entry]:
        excess, idle_since = self.size - size_max, self._clock.monotonic() - IN_USE_S
        found: dict[bytes, _Entry] = {}
        for checksum, entry in self._entries.items():
            if excess <= 0 or len(found) == EVICTION_BATCH:
                break
            if checksum not in retained:
                excess -= entry.size  # an object in use is evicted later, not replaced by another
                if entry.used_at <= idle_since:
                    found[checksum] = entry
        return found

    def _record_use(self, checksum: bytes, size: int) -> None:
        old = self._entries.get(checksum)
        self.size += size - (old.size if old else 0)
        self._entries[checksum] = _Entry(size, self._clock.monotonic())
        if old is None or not _bulk.get():
            self._entries.move_to_end(checksum, last=not _bulk.get())

    def _forget(self, checksum: bytes) -> None:
        if entry := self._entries.pop(checksum, None):
            self.size -= entry.size
