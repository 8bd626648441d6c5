"""Erases the objects of releases that an administrator removed, on every node and in the bucket.

Each node watches the removals table and deletes its own copies. At startup it rechecks every
removal, since it may have missed some.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

import structlog

from cluster import Change
from hexhub.derived import table_scans
from hexhub.errors import CannotStart
from hexhub.schema import Removed
from hexhub.storage.backends import replica_cache_of
from hexhub.storage.ownership import DeletionRefused
from hexhub.task_runner import Batch, Task

if TYPE_CHECKING:
    from cluster import Store
    from hexhub.storage import Storage
    from hexhub.storage.unpacked import PackCache

LOOK_EVERY_S = 600.0


class Eraser:
    def __init__(self, store: Store, storage: Storage, unpacked: PackCache | None = None) -> None:
        self._unpacked = unpacked
        self._store = store
        self._storage = storage
        self._done: set[bytes] = set()
        self._wake = asyncio.Event()
        store.subscribe(self._changed)

    def _changed(self, change: Change) -> None:
        if change.keys is None or any(record is Removed for record, _ in change.keys):
            self._wake.set()

    async def erase_removed(self) -> int:
        """Delete removed objects that nothing else refers to. Returns how many were tried.

        Raises CannotStart at the end when a bucket keeps older versions of some.
        """
        with self._store.view() as view:
            wanted = {checksum for row in view.scan(Removed) for checksum in row.objects}
        wanted -= self._done
        if wanted:
            await self._store.barrier()  # stale tables lack the newest references
            wanted -= await table_scans.referenced_objects(self._store)
        await self._erase_cached(wanted)
        refused = None
        with Batch() as batch:
            for checksum in wanted:
                with batch.item(checksum.hex()):
                    try:
                        await self._storage.erase(checksum)
                    except DeletionRefused as error:  # retried until this cluster is the owner
                        structlog.get_logger().warning(
                            "removed objects are not erased", reason=str(error)
                        )
                        return 0
                    except CannotStart as error:
                        refused = error
                    else:
                        self._done.add(checksum)
        if refused is not None:
            raise refused
        return len(wanted)

    async def _erase_cached(self, checksums: set[bytes]) -> None:
        """Caches belong to this node, so they are erased even if the storage refuses."""
        for cache in (self._unpacked, replica_cache_of(self._storage)):
            if cache is not None:
                for checksum in checksums:
                    await cache.erase(checksum)

    def task(self) -> Task:
        """Return the task that erases removed objects at startup and after each removal."""
        return Task(
            "removed_objects", self.erase_removed, LOOK_EVERY_S, initial_delay_s=0, wake=self._wake
        )
