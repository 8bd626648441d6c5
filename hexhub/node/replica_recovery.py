"""Checks the objects of a stopped member and stores a replica's cached ones, for `hexhub cluster recover`."""

from __future__ import annotations

import shutil
import tempfile
from contextlib import AsyncExitStack
from dataclasses import dataclass
from pathlib import Path

from cluster import Node, NodeSettings, recover
from hexhub.config import Config
from hexhub.domain.core import objects
from hexhub.errors import NotFound
from hexhub.node.wiring import components
from hexhub.schema import schema
from hexhub.storage.backends import adapt, backend_of, layers_of
from hexhub.storage.caches import replica_cache
from hexhub.storage.disk.local import Damaged, LocalStorage
from hexhub.storage.spool import Spool


@dataclass(frozen=True, slots=True, order=True)
class MissingObject:
    used_by: str
    object: str


async def store_objects(config: Config, *, allow_missing: bool) -> list[MissingObject]:
    """Copy cached objects into the configured storage, and return those that neither has.

    If any are missing, nothing is copied without `allow_missing`. Raises HubError, OSError.
    """
    async with AsyncExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=config.data_dir)))
        needed = await _referenced_objects(config, scratch / "cluster")
        storage = adapt(await components.open_storage(config))
        stack.push_async_callback(storage.close)
        backend = backend_of(storage)
        cache = LocalStorage(config.data_dir / replica_cache.DIRECTORY)
        stack.push_async_callback(cache.close)
        directory = layers_of(storage).directory
        async for checksum, _, _ in backend.names():
            if directory is None or await _is_intact(directory, checksum):
                needed.pop(checksum, None)
        cached = {checksum for checksum in needed if await _is_intact(cache, checksum)}
        missing = sorted(MissingObject(needed[each], each.hex()) for each in needed.keys() - cached)
        if allow_missing or not missing:
            spool = Spool(scratch / "spool")
            for checksum in cached:
                await spool.copy_verified(await cache.open(checksum), checksum, backend.put)
        return missing


async def find_missing_on_voter(config: Config) -> list[MissingObject]:
    """Return the objects that a voter with local storage lacks, without reading the files.

    Raises HubError, ClusterError, OSError.
    """
    async with AsyncExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=config.data_dir)))
        needed = await _referenced_objects(config, scratch / "cluster")
        storage = await components.open_storage(config)
        stack.push_async_callback(storage.close)
        cache = LocalStorage(config.data_dir / replica_cache.DIRECTORY)  # from before a promotion
        stack.push_async_callback(cache.close)
        missing = await cache.missing(await storage.missing(needed))
        return sorted(MissingObject(needed[each], each.hex()) for each in missing)


async def _is_intact(storage: LocalStorage, checksum: bytes) -> bool:
    try:
        await storage.open(checksum)
    except (NotFound, Damaged):
        return False
    return True


async def _referenced_objects(config: Config, copy: Path) -> dict[bytes, str]:
    """Recover a copy of the tables, because recovery also applies the end of the log."""
    shutil.copytree(config.data_dir / "cluster", copy)
    recover(copy, name=config.node_name)
    node = await Node.open(NodeSettings(name=config.node_name, directory=copy), schema)
    try:
        with node.store.view() as view:
            return {
                checksum: objects.describe(row, checksum)
                for table in objects.REFERENCING_TABLES
                for row in view.scan(table)
                for checksum in objects.required_checksums(row)
            }
    finally:
        await node.close()
