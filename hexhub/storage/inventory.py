"""Queries which objects another member stores. Only clusters with local storage need this."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

import msgspec

from cluster import ClusterError
from hexhub.errors import Unavailable
from hexhub.storage.local import LocalStorage

if TYPE_CHECKING:
    from cluster.streams import FrameReader, FrameWriter, StreamPeer, Streams

SERVICE = "inventory"
BATCH = 5000
TIMEOUT_S = 8.0


class Missing(msgspec.Struct, frozen=True, tag=True):
    """Requests those of the checksums that a member lacks. The class name is its wire tag."""

    checksums: Sequence[bytes]
    fetch: bool = False
    """Whether the member should also start fetching them."""


class Wanted(msgspec.Struct, frozen=True, tag=True):
    """Requests a sample of the objects that a member needs. The class name is its wire tag."""


_request: msgspec.msgpack.Decoder[Missing | Wanted] = msgspec.msgpack.Decoder(Missing | Wanted)
_checksums = msgspec.msgpack.Decoder(list[bytes])


class Inventory:
    """Client and server of the queries. `wanted` is this node's backfill queue."""

    def __init__(
        self, streams: Streams, me: str, local: LocalStorage, wanted: dict[bytes, None]
    ) -> None:
        self._streams = streams
        self._me = me
        self._local = local
        self._wanted = wanted
        streams.serve(SERVICE, self._serve)

    async def missing_on(
        self, names: Sequence[str], checksums: Iterable[bytes], *, fetch: bool = False
    ) -> dict[str, set[bytes]]:
        """Map each member that responds to the objects that it lacks. A cached copy is no copy."""
        listed = list(checksums)
        starts = range(0, len(listed) or 1, BATCH)
        return await self._query_all(names, [Missing(listed[n : n + BATCH], fetch) for n in starts])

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
        self, names: Sequence[str], requests: Sequence[Missing | Wanted]
    ) -> dict[str, set[bytes]]:
        results = await asyncio.gather(*(self._query(name, requests) for name in names))
        return {name: each for name, each in zip(names, results, strict=True) if each is not None}

    async def _query(self, name: str, requests: Sequence[Missing | Wanted]) -> set[bytes] | None:
        found: set[bytes] = set()
        try:
            if name == self._me:
                return {each for request in requests for each in await self._evaluate(request)}
            async with self._streams.open(name, SERVICE) as (reader, writer):
                for request in requests:
                    async with asyncio.timeout(TIMEOUT_S):
                        await writer.write(msgspec.msgpack.encode(request))
                        found.update(_checksums.decode(await reader.read() or b""))
        except (OSError, TimeoutError, ClusterError, msgspec.DecodeError, UnicodeDecodeError):
            return None
        return found

    async def _serve(self, peer: StreamPeer, reader: FrameReader, writer: FrameWriter) -> None:
        try:
            while True:
                async with asyncio.timeout(TIMEOUT_S):
                    request = _request.decode(await reader.read() or b"")
                    await writer.write(msgspec.msgpack.encode(await self._evaluate(request)))
        except (TimeoutError, msgspec.DecodeError, UnicodeDecodeError):
            return

    async def _evaluate(self, request: Missing | Wanted) -> list[bytes]:
        if isinstance(request, Wanted):
            needed = [*self._wanted, *self._local.damage.snapshot()]
            return random.sample(needed, min(BATCH, len(needed)))
        missing = await self._local.missing(request.checksums)
        if request.fetch:
            self._wanted.update(dict.fromkeys(missing))
        return missing + [each for each in request.checksums if each in self._local.damage]


def scarce(missing: Sequence[set[bytes]], copies: int) -> set[bytes]:
    """Return the objects with fewer than `copies` copies, given each member's missing objects."""
    return {
        checksum
        for checksum in set[bytes]().union(*missing)
        if sum(checksum not in each for each in missing) < copies
    }
