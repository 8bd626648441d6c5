"""Maintains a read replica's objects: evicts the cache, and sends voters the objects they lack."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from cluster import Node
from hexhub.clock import Clock
from hexhub.derived import table_scans
from hexhub.errors import NotFound, Unavailable
from hexhub.health import membership
from hexhub.runtime.task_runner import Task
from hexhub.storage import Storage
from hexhub.storage.backends import backend_of, layers_of, replica_cache_of
from hexhub.storage.caches.replica_cache import ReplicaCache
from hexhub.storage.damage import Damaged
from hexhub.storage.spool import Spool
from hexhub.timings import Timings

EVICTION_INTERVAL_S = 2.0
UPLOAD_INTERVAL_S = 15.0
SWEEP_INTERVAL_S = 3600.0
GRACE_S = 600.0
"""A mirrored file is cached before a row references it."""


def tasks(node: Node, storage: Storage, size_max: int | None, timings: Timings) -> Iterator[Task]:
    """Yield the tasks. A voter runs them too, because it can be demoted at any time.

    `size_max` limits the cache in bytes, and is None for a replica that holds all objects.
    """
    cache = replica_cache_of(storage)
    if cache is None:
        return
    yield Task("replica_eviction", lambda: evict(storage, cache, size_max), EVICTION_INTERVAL_S)
    yield Task("replica_sweep", lambda: sweep(node, cache, timings), SWEEP_INTERVAL_S, retry_s=60)
    if peers := layers_of(storage).peers:
        yield Task("replica_upload", peers.supply_voters, UPLOAD_INTERVAL_S)


async def evict(storage: Storage, cache: ReplicaCache, size_max: int | None) -> None:
    """Shrink the cache to its limit. Nothing is evicted while the origin is unreachable."""
    peers = layers_of(storage).peers
    with suppress(Unavailable):
        if peers and not peers.on_demand:
            await cache.evict(0, peers.missing)  # backfill copies these into STORAGE_PATH
        elif peers and size_max is not None:
            await cache.evict(size_max, peers.missing_on_quorum)
        elif size_max is not None:
            bucket = backend_of(storage)
            await cache.evict(size_max, bucket.missing, bucket.damage)


async def sweep(node: Node, cache: ReplicaCache, timings: Timings) -> None:
    """Delete the cached objects that no row references."""
    # Tables that were set aside may reference objects whose last copy is in this cache.
    if cache.size and membership.is_member(node) and not (node.cut_off or node.set_aside()):
        await node.store.barrier()  # stale tables lack the newest references
        referenced = await table_scans.referenced_objects(
            node.store, settle_s=timings.scan_settle_s
        )
        await cache.sweep(referenced, older_than_s=GRACE_S)


async def remove_former_cache(
    node: Node, storage: Storage, spool: Spool, folder: Path, clock: Clock
) -> None:
    """Delete a former replica's cache, after storing the objects whose last copy it holds."""
    if not membership.is_member(node) or not await asyncio.to_thread(folder.exists):
        return
    await node.store.barrier()  # stale tables lack the newest references
    settle_s = clock.timings.scan_settle_s
    referenced = await table_scans.referenced_objects(node.store, settle_s=settle_s)
    cache, backend = ReplicaCache(folder, clock), backend_of(storage)
    try:
        await cache.load()
        needed = await asyncio.to_thread(lambda: [each for each in referenced if each in cache])
        for checksum in await backend.missing(needed):
            with suppress(NotFound, Damaged):  # the cached copy is corrupt
                await spool.copy_verified(await cache.open(checksum), checksum, backend.put)
    finally:
        await cache.close()
    await asyncio.to_thread(shutil.rmtree, folder)
