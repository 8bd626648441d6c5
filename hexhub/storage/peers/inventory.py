"""Queries which objects another member stores. Only clusters with local storage need this.

Voters never request objects from a read replica. The replica asks what they lack, and sends it.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

import msgspec

from cluster import ClusterError
from hexhub.clock import Clock
from hexhub.errors import Unavailable
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.storage.caches.replica_cache import ReplicaCache
from hexhub.storage.disk.local import LocalStorage

if TYPE_CHECKING:
    from cluster.transport.streams import FrameReader, FrameWriter, StreamPeer, Streams

SERVICE = "inventory"
BATCH = 5000
TIMEOUT_S = 8.0
DEPARTURE_S = 120.0
"""How long an announced departure lasts. An abandoned one must not slow the mirror forever."""


class Missing(msgspec.Struct, frozen=True, tag=True):
    """Requests those of the checksums that a member lacks. The class name is its wire tag."""

    checksums: Sequence[bytes]
    fetch: bool = False
    """Whether the member should also start fetching them."""
    cached: bool = False
    """Whether a copy in a replica's cache counts."""


class Wanted(msgspec.Struct, frozen=True, tag=True):
    """Requests a sample of the objects that a member needs. The class name is its wire tag."""


class Departing(msgspec.Struct, frozen=True, tag=True):
    """Announces the recipient's removal."""


Request = Missing | Wanted | Departing
_request: msgspec.msgpack.Decoder[Request] = msgspec.msgpack.Decoder(Request)
_checksums = msgspec.msgpack.Decoder(list[bytes])


class Inventory:
    """Client and server of the queries. `wanted` is this node's backfill queue."""

    def __init__(
        self,
        streams: Streams,
        me: str,
        local: LocalStorage,
        wanted: dict[bytes, None],
        cache: ReplicaCache | None,
        clock: Clock,
    ) -> None:
        self._clock = clock
        self._streams = streams
        self._me = me
        self._local = local
        self._wanted = wanted
        self.also_wanted: set[bytes] = set()
        """Files of the complete mirror that only a read replica can supply."""
        self._cache = cache
        self._departing_until = 0.0
        streams.serve(SERVICE, self._serve)

    @property
    def is_departing(self) -> bool:
        """Whether this node is about to be removed, and must not store the only copy of an object."""
        return self._clock.monotonic() < self._departing_until

    async def announce_departure(self, name: str) -> None:
        """Set `is_departing` on a member, if it responds."""
        await self._query(name, [Departing()])

    async def missing_on(
        self,
        names: Sequence[str],
        checksums: Iterable[bytes],
        *,
        fetch: bool = False,
        cached: bool = False,
    ) -> dict[str, set[bytes]]:
        """Map each member that responds to the objects that it lacks. See `Missing` for the flags."""
        listed = list(checksums)
        starts = range(0, len(listed) or 1, BATCH)
        return await self._query_all(
            names, [Missing(listed[n : n + BATCH], fetch, cached) for n in starts]
        )

    async def wanted_by(self, names: Sequence[str]) -> dict[str, set[bytes]]:
        """Map each member that responds to a sample of its missing and corrupt objects."""
        return await self._query_all(names, [Wanted()])

    async def scarce_on(
        self, names: Sequence[str], checksums: Iterable[bytes], copies: int
    ) -> set[bytes]:
        """Return the objects that fewer than `copies` of these members store.

        If fewer members respond, all of them must store an object. Raises Unavailable if none does.
        """
        missing = list((await self.missing_on(names, checksums)).values())
        if not missing:
            raise Unavailable("no voter is reachable")
        return await asyncio.to_thread(scarce, missing, min(copies, len(missing)))

    async def _query_all(
        self, names: Sequence[str], requests: Sequence[Request]
    ) -> dict[str, set[bytes]]:
        results = await asyncio.gather(*(self._query(name, requests) for name in names))
        return {name: each for name, each in zip(names, results, strict=True) if each is not None}

    async def _query(self, name: str, requests: Sequence[Request]) -> set[bytes] | None:
        found: set[bytes] = set()
        try:
            if name == self._me:
                return {each for request in requests for each in await self._evaluate(request)}
            async with self._streams.meet(name, SERVICE) as (peer, reader, writer):
                if peer.name != name:  # it took over the address, and would be counted twice
                    return None
                for request in requests:
                    async with asyncio.timeout(TIMEOUT_S):
                        await writer.write(msgspec.msgpack.encode(request))
                        found.update(_checksums.decode(await reader.read() or b""))
        except (OSError, TimeoutError, ClusterError, *DECODE_ERRORS):
            return None
        return found

    async def _serve(self, peer: StreamPeer, reader: FrameReader, writer: FrameWriter) -> None:
        try:
            while True:
                async with asyncio.timeout(TIMEOUT_S):
                    request = _request.decode(await reader.read() or b"")
                    await writer.write(msgspec.msgpack.encode(await self._evaluate(request)))
        except (TimeoutError, *DECODE_ERRORS):
            return

    async def _evaluate(self, request: Request) -> list[bytes]:
        if isinstance(request, Departing):
            self._departing_until = self._clock.monotonic() + DEPARTURE_S
            return []
        if isinstance(request, Wanted):
            needed = [*self._wanted, *self.also_wanted, *self._local.damage.snapshot()]
            return random.sample(needed, min(BATCH, len(needed)))
        missing = await self._local.missing(request.checksums)
        if request.fetch:
            self._wanted.update(dict.fromkeys(missing))
        missing += [each for each in request.checksums if self._local.damage.is_corrupt(each)]
        if request.cached and self._cache is not None:
            return [each for each in missing if each not in self._cache]
        return missing


def scarce(missing: Sequence[set[bytes]], copies: int) -> set[bytes]:
    """Return the objects with fewer than `copies` copies, given each member's missing objects."""
    return {
        checksum
        for checksum in set[bytes]().union(*missing)
        if sum(checksum not in each for each in missing) < copies
    }
