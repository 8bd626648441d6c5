"""Erases the objects of releases that an administrator removed, on every node and in the bucket.

Each node watches the removals table and deletes its own copies. It saves the log index that it has
reached, so a restart repeats no removal and misses none. The index is stored in `DATA_DIR/derived`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

import msgspec
import structlog

from cluster import Change
from hexhub.clock import Clock
from hexhub.derived import table_scans
from hexhub.errors import CannotStart
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.runtime.task_runner import Batch, Task
from hexhub.schema import OperationLock, Removed
from hexhub.services.jobs import operations
from hexhub.storage.backends import replica_cache_of
from hexhub.storage.ownership.storage_ownership import DeletionRefused

if TYPE_CHECKING:
    from pathlib import Path

    from cluster import Store, View
    from hexhub.storage import Storage
    from hexhub.storage.unpacked import PackCache

LOOK_EVERY_S = 600.0


class _Position(msgspec.Struct, frozen=True):
    """Removals up to `index` in the log of `cluster` are erased, except the `pending` objects."""

    cluster: str = ""
    index: int = 0
    pending: frozenset[bytes] = frozenset()
    """Objects that something else references, or that could not be erased."""


class Eraser:
    def __init__(
        self,
        store: Store,
        storage: Storage,
        unpacked: PackCache | None = None,
        *,
        clock: Clock,
        path: Path | None = None,
        cluster_id: Callable[[], str] = str,
    ) -> None:
        """`path` is the file for the position. If it is lost, every removal is erased again."""
        self._unpacked = unpacked
        self._clock = clock
        self._store = store
        self._cluster_id = cluster_id
        self._storage = storage
        self._path = path
        self._position: _Position | None = None
        self._wake = asyncio.Event()
        self._store.subscribe(self._changed)

    def _changed(self, change: Change) -> None:
        # The end of a move deletes the last copies of releases, which reference objects too.
        if change.keys is None or any(each in (Removed, OperationLock) for each, _ in change.keys):
            self._wake.set()

    async def erase_removed(self) -> int:
        """Delete removed objects that nothing else refers to. Returns how many were tried.

        Raises CannotStart at the end when a bucket keeps older versions of some.
        """
        start = await table_scans.read_in_thread(
            self._store, self._next_position, self._cluster_id()
        )
        pending = set(start.pending)
        try:
            return await self._erase(pending)
        finally:
            reached = msgspec.structs.replace(start, pending=frozenset(pending))
            if start.pending or self._position is None:
                await asyncio.to_thread(self._save, reached)
            self._position = reached

    def _next_position(self, view: View, cluster: str) -> _Position:
        """Add the objects of the removals since the last run to the pending ones."""
        last = self._position or self._load()
        if last.cluster != cluster or last.index > view.applied:
            last = _Position()
        pending = set(last.pending)
        if view.revision(Removed)[1] > last.index:
            for row in view.scan(Removed):
                if view.revision(Removed, row.repository, row.package, row.version)[1] > last.index:
                    pending.update(row.objects)
        return _Position(cluster, view.applied, frozenset(pending))

    def _load(self) -> _Position:
        with suppress(OSError, *DECODE_ERRORS):
            if self._path is not None:
                return msgspec.msgpack.decode(self._path.read_bytes(), type=_Position)
        return _Position()

    def _save(self, position: _Position) -> None:
        with suppress(OSError):  # an older or damaged file only repeats work
            if self._path is not None:
                self._path.parent.mkdir(exist_ok=True)
                self._path.write_bytes(msgspec.msgpack.encode(position))

    async def _erase(self, pending: set[bytes]) -> int:
        """Erase the unreferenced objects, and remove those from `pending`."""
        if not pending:
            return 0
        await self._store.barrier()  # stale tables lack the newest references
        settle_s = self._clock.timings.scan_settle_s
        wanted = pending - await table_scans.referenced_objects(self._store, settle_s=settle_s)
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
                        pending.remove(checksum)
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
            "removed_objects",
            self.erase_removed,
            LOOK_EVERY_S,
            initial_delay_s=0,
            wake=self._wake,
            wait_until_ready=lambda: operations.wait_while_advancing(self._store, self._clock),
        )
