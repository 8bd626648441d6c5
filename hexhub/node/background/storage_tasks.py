"""The background tasks that maintain object storage and clear degraded states."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from functools import partial

from hexhub.config import Config
from hexhub.hub import Hub
from hexhub.node.background.download_check import DownloadCheck
from hexhub.runtime.task_runner import Task
from hexhub.services.garbage_collection import garbage_collection
from hexhub.services.integrity import storage_integrity
from hexhub.services.object_copying import replica_objects
from hexhub.services.object_copying.fill_objects import FillObjects
from hexhub.storage.backends import layers_of, replica_cache_of
from hexhub.storage.caches import replica_cache

PROBE_INTERVAL_S = 3.0
REPAIR_INTERVAL_S = 300.0
FIRST_REPAIR_S = 30.0
"""Before the leader would report earlier damage as resolved."""
FIRST_SCRUB_S = 60.0
SCAN_RETRY_S = 60.0


def configured(hub: Hub, config: Config) -> Iterator[Task]:
    """Yield the background tasks that maintain this node's storage."""
    collector, integrity = hub.files.collector, hub.files.integrity
    retries = {
        name: asyncio.Event() for name in ("storage_sweep", "storage_scrub", "storage_repair")
    }
    yield collector.ownership.task()
    yield Task(
        "storage_sweep",
        collector.run_scheduled,
        garbage_collection.INTERVAL_S,
        wake=retries["storage_sweep"],
        retry_s=SCAN_RETRY_S,
    )
    yield Task(
        "storage_scrub",
        partial(integrity.scrub, config.scrub_days),
        storage_integrity.SCRUB_INTERVAL_S,
        initial_delay_s=FIRST_SCRUB_S,
        wake=retries["storage_scrub"],
        retry_s=SCAN_RETRY_S,
    )
    yield Task(
        "storage_repair",
        integrity.repair_known,
        REPAIR_INTERVAL_S,
        initial_delay_s=FIRST_REPAIR_S,
        wake=retries["storage_repair"],
        resources=partial(_invalidating_responses, hub),
    )
    yield Task("storage_probe", partial(_probe, hub, retries), PROBE_INTERVAL_S)
    yield Task("disk_eviction", partial(_evict, hub), PROBE_INTERVAL_S)
    yield DownloadCheck(hub).task()
    fill = FillObjects(
        hub.node,
        hub.storage,
        hub.backlogs.backfill,
        integrity.missing_fill,
        partial(_may_discard_fill, hub),
        hub.clock,
        hub.mirror.complete.unavailable if hub.mirror else set(),
    )
    hub.backlogs.count_uncopied = hub.findings.meter.count_uncopied = fill.count_uncopied
    if hub.mirror:
        hub.mirror.complete.count_uncopied = lambda: {
            name: each.uncopied_files for name, each in hub.findings.vitals().items()
        }
    yield fill.task()
    if (migration := hub.files.migration) is not None:
        yield migration.sharing.task()
        yield from migration.tasks()
    cache_size = config.replica_cache_size if config.replica_objects == "cache" else None
    yield from replica_objects.tasks(hub.node, hub.storage, cache_size, hub.timings)
    if replica_cache_of(hub.storage) is None:
        folder = config.data_dir / replica_cache.DIRECTORY
        cleanup = partial(
            replica_objects.remove_former_cache,
            hub.node,
            hub.storage,
            hub.files.spool,
            folder,
            hub.clock,
        )
        yield Task("replica_cleanup", cleanup, None, retry_s=SCAN_RETRY_S)


def _may_discard_fill(hub: Hub) -> bool:
    """Whether this node deletes the rows of lost files now, for the mirror to download them again."""
    mirror, migration = hub.mirror, hub.files.migration
    if mirror is None or not mirror.statistics().are_lists_current or hub.node.replica:
        return False
    if migration is not None and (migration.sharing.migration or migration.sharing.problem()):
        return False  # the objects may be in another storage
    # All members lack an object that no disk has, but only one may have verified a bucket.
    return mirror.coordinator.is_refresher() or layers_of(hub.storage).bucket is not None


async def _evict(hub: Hub) -> None:
    await hub.files.spool.reserve.evict_if_full()
    await hub.files.unpacked.trim()


async def _probe(hub: Hub, retries: dict[str, asyncio.Event]) -> None:
    """When the storage recovers, end the backoff of the failed tasks, which `doctor` reports."""
    integrity = hub.files.integrity
    was_writable = integrity.writable
    await integrity.probe()
    if integrity.writable and not was_writable:
        for name, wake in retries.items():
            if (status := hub.tasks.statuses.get(name)) and status.consecutive_failures:
                wake.set()


@asynccontextmanager
async def _invalidating_responses(hub: Hub) -> AsyncIterator[None]:
    """A cached response sends its file without opening the object, even after it is found corrupt."""
    cache = layers_of(hub.storage).bucket_cache
    damage = (cache.local if cache else hub.storage).damage
    loop = asyncio.get_running_loop()
    damage.on_corrupt = partial(loop.call_soon_threadsafe, hub.topics.invalidate_all)
    try:
        yield
    finally:
        damage.on_corrupt = lambda: None
