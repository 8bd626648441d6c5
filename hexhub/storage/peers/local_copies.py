"""A member's own copies of objects: on its disk, or in a read replica's cache."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass

from hexhub.errors import Malformed, NotFound, StorageFull
from hexhub.storage.caches.replica_cache import ReplicaCache
from hexhub.storage.disk.disk_reserve import Purpose, cache_purpose
from hexhub.storage.disk.local import LocalBlob, LocalStorage
from hexhub.storage.fetch_queue import FetchQueue
from hexhub.storage.peers import protocol
from hexhub.storage.peers.members import Members
from hexhub.storage.spool import Spool


@dataclass
class LocalCopies:
    """Selects the destination of a new copy, and reserves its space. See `PeerStorage`."""

    local: LocalStorage
    cache: ReplicaCache | None
    spool: Spool
    members: Members
    hosted: Callable[[], Awaitable[set[bytes]]]
    hold_all: bool
    queue: FetchQueue

    @property
    def on_demand(self) -> bool:
        """Whether this node only caches objects, so that a missing one is not damage."""
        return self.cache is not None and not self.hold_all and self.members.is_replica

    @property
    def destination(self) -> LocalStorage:
        return self.cache if self.cache is not None and self.on_demand else self.local

    async def open(self, checksum: bytes) -> LocalBlob:
        if self.cache is not None and checksum in self.cache:
            with suppress(NotFound):
                return await self.cache.open(checksum)
        return await self.local.open(checksum)

    @asynccontextmanager
    async def claim_copy(
        self, destination: LocalStorage, checksums: Iterable[bytes], size: int
    ) -> AsyncIterator[None]:
        """Set space aside for copies. Their kind is looked up only on a nearly full disk."""
        async with AsyncExitStack() as stack:
            try:
                await stack.enter_async_context(
                    destination.reserve.claim(size, Purpose.CACHED_COPY)
                )
            except StorageFull:
                # A replica's cache evicts such an object soon after the read.
                if (
                    destination is self.local
                    and cache_purpose() is Purpose.CACHE
                    and not (await self.hosted()).issuperset(checksums)
                ):
                    raise
                await stack.enter_async_context(destination.reserve.claim(size, Purpose.COPY))
            yield

    async def store_received(
        self, checksum: bytes, size: int, pieces: AsyncIterator[bytes], destination: LocalStorage
    ) -> None:
        """Store an object from a peer. Raises Malformed unless it matches its checksum."""
        async with self.spool.take(pieces, size, in_memory=True, is_claimed=True) as spooled:
            if spooled.checksum != checksum:
                raise Malformed(protocol.MISMATCH)
            await destination.put(spooled)
