"""Replicated local storage. A quorum stores an object before any row references it."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from datetime import datetime

from cluster import Member
from cluster.transport.streams import Streams
from hexhub.clock import Clock
from hexhub.storage import Blob, Spooled
from hexhub.storage.caches.replica_cache import ReplicaCache
from hexhub.storage.disk.local import LocalStorage
from hexhub.storage.fetch_queue import FetchQueue
from hexhub.storage.peers import protocol
from hexhub.storage.peers.fetching import Fetcher
from hexhub.storage.peers.inventory import Inventory
from hexhub.storage.peers.local_copies import LocalCopies
from hexhub.storage.peers.members import Members
from hexhub.storage.peers.quorum_writes import Writer
from hexhub.storage.peers.reachability import Reachability
from hexhub.storage.peers.server import Server
from hexhub.storage.peers.stream_pool import StreamPool
from hexhub.storage.spool import Spool


class PeerStorage:
    """Local storage that replicates writes to peers and fetches missing objects from them.

    While this node is a read replica, it stores new objects in `cache`, unless `hold_all` is set.
    `hosted` returns the objects that may use the space that caches must leave.
    """

    def __init__(
        self,
        local: LocalStorage,
        spool: Spool,
        streams: Streams,
        me: str,
        members: Callable[[], Sequence[Member]],
        *,
        cache: ReplicaCache | None = None,
        hold_all: bool = False,
        is_cut_off: Callable[[], bool] = lambda: False,
        hosted: Callable[[], Awaitable[set[bytes]]],
        clock: Clock,
    ) -> None:
        self.local, self.cache, self.hosted = local, cache, hosted
        self.damage = local.damage
        self.queue = FetchQueue()
        self.wanted = self.queue.wanted
        self._members = Members(me, members, is_cut_off)
        self._copies = LocalCopies(local, cache, spool, self._members, hosted, hold_all, self.queue)
        self._pool = StreamPool(streams, protocol.SERVICE)
        self.inventory = Inventory(streams, me, local, self.wanted, cache, clock)
        self.reachability = Reachability(streams, me, members, self._pool, clock)
        self._writer = Writer(self._copies, self._pool, self.inventory)
        self._fetcher = Fetcher(self._copies, self._pool, clock)
        self._server = Server(self._copies)
        self.copy_to_quorum = self._writer.copy_to_quorum
        self.supply_voters = self._writer.supply_voters
        self.fetch, self.fetch_batch = self._fetcher.fetch, self._fetcher.fetch_batch
        self.open_fetched = self._fetcher.open_fetched
        streams.serve(protocol.SERVICE, self._server.serve)

    @property
    def on_demand(self) -> bool:
        return self._copies.on_demand

    @property
    def damaged(self) -> int:
        """The number of damaged objects that have not been repaired."""
        return self.local.damaged

    @property
    def repaired(self) -> int:
        """The number of objects repaired since this node started."""
        return self.local.repaired

    @property
    def behind(self) -> int:
        """The number of referenced objects that this node has not yet replicated; see FetchQueue."""
        return len(self.wanted) if self.on_demand else self.queue.behind

    async def put(self, spooled: Spooled) -> None:
        await self._writer.put(spooled)

    async def keep(self, spooled: Spooled) -> None:
        await self._writer.keep(spooled)

    async def keep_many(self, objects: Sequence[Spooled]) -> None:
        """Like `keep`, for small objects, with one sync if possible."""
        await self._copies.destination.keep_many(objects)
        await self._writer.hand_over(objects)

    async def open(self, checksum: bytes) -> Blob:
        return await self._fetcher.open(checksum)

    async def missing_on_voters(self, checksums: Iterable[bytes]) -> set[bytes]:
        """Return the objects that no reachable voter stores. Raises Unavailable."""
        return await self.inventory.scarce_on(self._members.voters(), checksums, 1)

    async def missing_on_quorum(self, checksums: Iterable[bytes]) -> set[bytes]:
        """Return the objects that too few voters store. Raises Unavailable."""
        return await self.inventory.scarce_on(
            self._members.other_voters(), checksums, len(self._members.voters()) // 2 + 1
        )

    async def missing(self, checksums: Iterable[bytes]) -> list[bytes]:
        """Return the checksums that are not stored locally."""
        return await self.local.missing(checksums)

    missing_locally = missing

    def stored_recently(self, checksum: bytes) -> bool:
        """Whether the object is known to be on this node's disk. Does no I/O."""
        return self.local.stored_recently(checksum)

    def names(self) -> AsyncIterator[tuple[bytes, int, datetime]]:
        """List this node's objects."""
        return self.local.names()

    async def redirect(self, checksum: bytes) -> str | None:
        """Return None: objects on a local disk have no presigned URL."""
        return None

    async def sweep(self, keep: Iterable[bytes], *, older_than_s: float, applied: int = 0) -> int:
        """Collect garbage, unless a voter is unreachable or has not applied index `applied`."""
        voters = [member for member in self._members.current() if not member.replica]
        if any(not member.reachable or member.applied < applied for member in voters):
            return 0
        return await self.local.sweep(keep, older_than_s=older_than_s)

    async def erase(self, checksum: bytes) -> None:
        """Erase the local copy. Each member erases its own."""
        if self.cache is not None:
            await self.cache.erase(checksum)
        await self.local.erase(checksum)

    async def writable(self) -> bool:
        """Whether the local disk is neither read-only nor full."""
        return await self.local.writable()

    async def close(self) -> None:
        """Cancel transfers, and close the peer streams and the local storage."""
        self._server.is_closed = True
        tasks = [*self._writer.tasks, *self._fetcher.running.tasks(), *self._server.tasks]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await self.reachability.close()
        await self._pool.close()
        await self.local.close()
        if self.cache is not None:
            await self.cache.close()
