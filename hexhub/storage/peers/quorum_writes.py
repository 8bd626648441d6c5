"""Stores a published object on a quorum, and sends voters the copies that they would not fetch.

Only voters count toward a quorum, and all requests go to voters: nothing waits for a read replica.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Sequence
from contextlib import suppress

import msgspec
import structlog

from cluster import ClusterError, NoQuorum
from cluster.transport.streams import FrameReader, FrameWriter
from hexhub.errors import NotFound, StorageFull
from hexhub.runtime.task_runner import for_each
from hexhub.runtime.telemetry import tracing
from hexhub.storage import Spooled
from hexhub.storage.caches.replica_cache import bulk_reads
from hexhub.storage.disk.disk_reserve import Purpose, cache_purpose
from hexhub.storage.disk.local import Damaged, LocalStorage
from hexhub.storage.peers import fetching, protocol
from hexhub.storage.peers.inventory import Inventory
from hexhub.storage.peers.local_copies import LocalCopies
from hexhub.storage.peers.protocol import FULL, HAVE, KEPT, SEND, Put, error_text, with_timeout
from hexhub.storage.peers.stream_pool import IDLE_MAX, StreamPool


class Writer:
    def __init__(self, copies: LocalCopies, pool: StreamPool, inventory: Inventory) -> None:
        self._copies, self._local, self._members = copies, copies.local, copies.members
        self._log = structlog.get_logger()
        self._pool, self._inventory = pool, inventory
        self.tasks: set[asyncio.Task[bool]] = set()
        self._copying = asyncio.Semaphore(IDLE_MAX)  # more would each open a new stream

    async def put(self, spooled: Spooled) -> None:
        """Store an object on a majority of voters, and on this node.

        Without a majority, raises StorageFull if a member's disk was full, and NoQuorum otherwise.
        """
        destination = self._copies.destination
        if spooled.data is None:
            await self._put_here(destination, spooled)
        voters = self._members.voters()
        others = [name for name in voters if name != self._members.me]
        needed = len(voters) // 2 + 1 - (self._members.me in voters and destination is self._local)
        sends = {asyncio.create_task(self._send(name, spooled)) for name in others}
        self.tasks |= sends
        for send in sends:
            send.add_done_callback(self.tasks.discard)
        if spooled.data is not None:  # a small object is written here while it is sent
            await self._put_here(destination, spooled)
        full: StorageFull | None = None
        # Transfers to slower members continue in the background.
        while needed > 0 and sends:
            done, sends = await asyncio.wait(sends, return_when=asyncio.FIRST_COMPLETED)
            for send in done:
                try:
                    needed -= send.result()
                except StorageFull as error:
                    full = error
        if needed > 0 and full is not None:
            raise full
        if needed > 0:
            raise NoQuorum("too few members could store the object; nothing was changed")

    async def keep(self, spooled: Spooled) -> None:
        """Store an object locally. Peers fetch it later through backfill.

        Voters do not fetch from a replica, so a replica also sends the object to one of them. So
        does a voter that is about to be removed.
        """
        await self._copies.destination.keep(spooled)
        if cache_purpose() is Purpose.COPY and (
            spooled.size > fetching.UNSTORED_MAX or await self._local.reserve.is_caching_paused()
        ):
            await self._send_to_voters(spooled)
        else:
            await self.hand_over([spooled])

    async def copy_to_quorum(self, spooled: Spooled) -> None:
        """Send an object that this node stores to enough voters. Raises NoQuorum, StorageFull."""
        voters, full = self._members.voters(), None
        needed = len(voters) // 2 + 1 - (self._members.me in voters)
        async with self._copying:
            for name in self._members.other_voters():
                try:
                    if needed > 0 and name in voters:
                        needed -= await self._send(name, spooled, is_copy=True)
                except StorageFull as error:
                    full = error
        if needed > 0:
            raise full or NoQuorum("too few members could store the object; nothing was changed")

    async def _send_to_voters(self, spooled: Spooled) -> None:
        """Offer a prefetched object, which a nearly full voter would not copy on its own."""

        async def send(name: str) -> None:
            with suppress(StorageFull):  # that member reports its full disk
                await self._send(name, spooled, is_copy=True)

        await for_each(self._members.other_voters(), send)

    async def hand_over(self, objects: Sequence[Spooled]) -> None:
        """Send each object to one voter, if this node is a replica or is about to be removed."""
        if (self._members.is_replica or self._inventory.is_departing) and (
            voters := self._members.other_voters()
        ):

            async def send(spooled: Spooled) -> None:
                with suppress(StorageFull):  # `supply_voters` sends the object later
                    await self._send(random.choice(voters), spooled, is_copy=True)

            await for_each(objects, send)

    async def _put_here(self, destination: LocalStorage, spooled: Spooled) -> None:
        async with destination.reserve.claim_spooled([spooled], Purpose.PUBLISH):
            await destination.put(spooled)

    async def supply_voters(self) -> None:
        """On a replica, send each voter the objects that it needs. Raises StorageFull."""
        if not self._members.is_replica:
            return
        wanted = await self._inventory.wanted_by(self._members.other_voters())
        if not any(wanted.values()):
            return
        # Voters copy all other objects from each other.
        needed = set[bytes]().union(*wanted.values())
        lost = await self._inventory.scarce_on(self._members.voters(), needed, 1)
        # Hosted objects are sent first, because a nearly full voter refuses the others.
        hosted = await self._copies.hosted() if lost else set()
        for name, checksums in wanted.items():
            for checksum in sorted(checksums & lost, key=lambda each: each not in hosted):
                with suppress(NotFound, Damaged), bulk_reads():
                    blob = await self._copies.open(checksum)
                    assert blob.path is not None
                    if not await self._send(
                        name, Spooled(blob.path, blob.size, checksum), is_copy=True
                    ):
                        break

    async def _send(self, name: str, spooled: Spooled, *, is_copy: bool = False) -> bool:
        """Send an object. Returns whether the member stored it durably. Raises StorageFull."""

        async def send_offer(reader: FrameReader, writer: FrameWriter) -> bytes:
            data, carried = spooled.data or b"", tracing.context_headers()
            is_prefetched = is_copy and cache_purpose() is Purpose.COPY
            offer = Put(spooled.checksum, spooled.size, carried, data, is_copy, is_prefetched)
            await with_timeout(writer.write(msgspec.msgpack.encode(offer)))
            response = await with_timeout(reader.read())
            if response == SEND:
                if spooled.data is None:
                    await protocol.send_chunks(await self._copies.open(spooled.checksum), writer)
                elif data:  # an empty object has no chunks
                    await with_timeout(writer.write(data))
                response = await with_timeout(reader.read())
            if response not in (HAVE, KEPT, FULL):
                raise ConnectionResetError("the member closed the connection")
            return response

        try:
            response = await self._pool.run_exchange(name, send_offer)
        except (OSError, TimeoutError, ClusterError, NotFound, Damaged) as error:
            self._log.info("object not sent", member=name, reason=error_text(error))
            return False
        if response == FULL:
            raise StorageFull(f"{name} has no space left to store the object")
        return True
