"""Evicts the objects of replaced and deleted files from this node's memory.

A cache that is keyed by checksum needs no invalidation, but would retain these until it is full.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Protocol

from hexhub.derived import table_scans
from hexhub.runtime.task_runner import Task
from hexhub.timings import Timings

if TYPE_CHECKING:
    from cluster import Store

INTERVAL_S = 3600.0


class ObjectCache(Protocol):
    def checksums(self) -> Iterable[bytes]:
        """Return the checksums of the objects that have an entry."""

    def discard(self, checksum: bytes) -> None:
        """Evict the entry of an object, if it has one."""


def task(store: Store, timings: Timings, *caches: ObjectCache) -> Task:
    """Return the task that evicts unreferenced objects that were cached before its previous run."""
    # An upstream file is cached before a row references it, so new entries are skipped.
    earlier: set[bytes] = set()

    async def evict_unreferenced() -> None:
        nonlocal earlier
        if earlier:
            used = await table_scans.referenced_objects(store, settle_s=timings.scan_settle_s)
            for checksum in earlier - used:
                for cache in caches:
                    cache.discard(checksum)
        earlier = {checksum for cache in caches for checksum in cache.checksums()}

    return Task("cache_cleanup", evict_unreferenced, INTERVAL_S, retry_s=60)
