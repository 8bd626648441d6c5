"""Measures clock skew between members, over the cluster port.

Raft does not depend on wall clocks, but link expiry, backup names, certificate validation and log
correlation do.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from datetime import datetime
from typing import TYPE_CHECKING

import msgspec

from cluster import ClusterError, Member
from hexhub.formats.decoding import DECODE_ERRORS

if TYPE_CHECKING:
    from cluster.transport.streams import FrameReader, FrameWriter, StreamPeer, Streams

SERVICE = "clock"
WAIT_S = 3.0

_moment = msgspec.msgpack.Decoder(float)


class ClockSkew:
    """Client and server of the clock comparison. `now` is this node's clock."""

    def __init__(
        self,
        streams: Streams,
        me: str,
        members: Callable[[], Sequence[Member]],
        now: Callable[[], datetime],
    ) -> None:
        self._streams = streams
        self._me = me
        self._members = members
        self._now = now
        streams.serve(SERVICE, self._answer)

    async def measure_offsets(self) -> dict[str, float | None]:
        """Return how many seconds each peer's clock is ahead; None if it does not respond."""
        members = self._members()
        replicas = {member.name for member in members if member.replica}
        # Replicas connect only to voters.
        skipped = replicas if self._me in replicas else {self._me}
        names = [member.name for member in members if member.name not in skipped]
        return dict(zip(names, await asyncio.gather(*map(self._ask, names)), strict=True))

    async def _ask(self, name: str) -> float | None:
        try:
            async with asyncio.timeout(WAIT_S), self._streams.open(name, SERVICE) as stream:
                reader, writer = stream
                before = self._now().timestamp()
                await writer.write(b"")
                frame = await reader.read()
                after = self._now().timestamp()
            return _moment.decode(frame or b"") - (before + after) / 2
        except (OSError, TimeoutError, ClusterError, *DECODE_ERRORS):
            return None

    async def _answer(self, peer: StreamPeer, reader: FrameReader, writer: FrameWriter) -> None:
        if await reader.read() is not None:
            await writer.write(msgspec.msgpack.encode(self._now().timestamp()))
