"""Connects a member's storage to the sharing verification and to migrations."""

from __future__ import annotations

import asyncio
import hashlib
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace

import msgspec

from cluster import Node
from hexhub.clock import Clock
from hexhub.config import Config
from hexhub.derived.node_state import NodeState
from hexhub.node.wiring import components, storage_ownership
from hexhub.services.object_copying.storage_migration import StorageMigration
from hexhub.services.object_copying.storage_sharing import StorageSharing
from hexhub.storage import Storage
from hexhub.storage.backends import layers_of, member_backend_of, replica_cache_of
from hexhub.storage.caches.replica_cache import ReplicaCache
from hexhub.storage.copying.pair import Backend, StoragePair
from hexhub.storage.disk.local import MARKERS, LocalStorage
from hexhub.storage.member_backends import MemberDisk
from hexhub.storage.s3 import client as s3_client
from hexhub.storage.spool import Spool

SECOND_CACHE = "migration-cache"


@asynccontextmanager
async def enforce(
    config: Config, state: NodeState, storage: Storage, spool: Spool, clock: Clock
) -> AsyncIterator[StorageMigration | None]:
    """Compare the storage with the other members' before first use. None without a cluster port."""
    if directory := layers_of(storage).directory:
        directory.write_checks.append(spool.write_check)  # uploads pass through the spool
    node = state.node
    primary = member_backend_of(storage)
    if not node.clustered or primary is None:
        yield None
        return

    async def open_second() -> Backend:
        if config.storage_type == "local":
            await asyncio.to_thread(s3_client.preload)
            second: Backend = await components.open_bucket(config, clock)
            as_primary = replace(config, storage_type="s3")
        else:
            second = await _open_second_disk(config, node, storage, spool, clock)
            as_primary = replace(config, storage_type="local")
        storage_ownership.enforce(as_primary, state, second, clock, is_primary=False)
        return second

    pair = StoragePair(primary, open_second, spool, _bucket_digest(config))
    try:
        sharing = StorageSharing(node, pair, clock)
        if (cache := layers_of(storage).bucket_cache) and _caches_in_storage_path(config, storage):
            cache.may_evict = lambda: not sharing.uses_second()
        await sharing.check()
        yield StorageMigration(node, sharing, clock.timings)
    finally:
        await pair.close()
        await asyncio.to_thread(shutil.rmtree, config.data_dir / SECOND_CACHE, ignore_errors=True)


def _caches_in_storage_path(config: Config, storage: Storage) -> bool:
    """Whether cache eviction would delete objects of the second storage."""
    return replica_cache_of(storage) is None and not (config.storage_path / MARKERS).exists()


async def _open_second_disk(
    config: Config, node: Node, primary: Storage, spool: Spool, clock: Clock
) -> MemberDisk:
    # The cache of hybrid storage owns the journals.
    journals = config.data_dir / components.JOURNALS if config.storage_type == "s3" else None
    local = await asyncio.to_thread(LocalStorage, config.storage_path, journals=journals)
    local.share_reserve(spool.reserve)
    cache = await asyncio.to_thread(ReplicaCache, config.data_dir / SECOND_CACHE, clock)
    return components.member_disk(
        replace(config, replica_objects="cache"), node, spool, local, cache, clock
    )


def _bucket_digest(config: Config) -> str:
    """Detects that this node's settings have changed. Other members may locate a bucket differently."""
    if not config.s3_bucket:
        return ""
    bucket = components.bucket_of(config)
    settings = (bucket.endpoint, bucket.name, bucket.prefix.strip("/"))
    return hashlib.sha256(msgspec.json.encode(settings)).hexdigest()[:16]
