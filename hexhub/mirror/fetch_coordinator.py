"""Deduplicates upstream requests across the cluster: one member fetches each package.

Rendezvous hashing over the reachable voters selects that member, so no consensus is needed. This
is only an optimization: if the member does not respond, the others fetch the file themselves.
"""

from __future__ import annotations

import asyncio
import hashlib
import math
from collections.abc import Awaitable, Callable, Sequence
from contextvars import ContextVar
from datetime import datetime
from typing import TYPE_CHECKING, TypeAlias

import msgspec
import structlog

from cluster import ClusterError, Member
from hexhub.clock import Clock
from hexhub.errors import HubError, NotFound
from hexhub.schema import PUBLIC, CachedFile, UpstreamRemoval
from hexhub.storage.stream_pool import StreamPool
from hexhub.telemetry import tracing

if TYPE_CHECKING:
    from cluster.streams import FrameReader, FrameWriter, StreamPeer, Streams

SERVICE = "mirror"
WAIT_S = 10.0
ACTIVE_S = 2.0
"""A member that replied within this time is only busy, and repeated requests would add load."""
SHARED = ("names", "versions", "packages/", "tarballs/", "docs/", "installs/")
"""Prefixes of coordinated paths. Each member fetches other paths directly."""

SERVING_PEER: ContextVar[bool] = ContextVar("asked_by_peer", default=False)
"""True while serving a peer's request, which must not be forwarded again."""


class FetchRequest(msgspec.Struct, frozen=True):
    path: str
    newer_than: datetime | None
    carried: dict[str, str] = {}
    """Trace context of the client request."""
    wants_body: bool = False


class ValidatedFile(msgspec.Struct, frozen=True):
    """A file stored on the responding member, and when it was last validated upstream."""

    row: CachedFile
    checked_at: datetime
    body: bytes | None = None
    """The content of a small file, which saves the caller a request for the object."""
    removals: tuple[UpstreamRemoval, ...] = ()
    """The removals that a registry entry revealed, if they are not replicated yet."""


class FetchReply(msgspec.Struct, frozen=True):
    """If neither field is set, the fetch failed and the caller must fetch the file directly."""

    vouched: ValidatedFile | None = None
    missing: bool = False


Get: TypeAlias = Callable[[str, datetime | None], Awaitable[ValidatedFile]]
"""Fetches a file from the upstream on this node."""

_ask = msgspec.msgpack.Decoder(FetchRequest)
_answer = msgspec.msgpack.Decoder(FetchReply)
_encode = msgspec.msgpack.Encoder().encode


class FetchCoordinator:
    def __init__(
        self,
        streams: Streams,
        me: str,
        members: Callable[[], Sequence[Member]],
        get: Get,
        clock: Clock,
        upstream: str = PUBLIC,
    ) -> None:
        self._streams = streams
        self._me = me
        self._members = members
        self._get = get
        self._clock = clock
        self._service = SERVICE if upstream == PUBLIC else f"{SERVICE}/{upstream}"
        self._pool = StreamPool(streams, self._service)
        self._replied_at: dict[str, float] = {}
        self._closed = False
        streams.serve(self._service, self._serve)

    async def fetch(self, path: str, newer_than: datetime | None) -> ValidatedFile | None:
        """Fetch through the responsible member; None means fetch directly. Raises NotFound."""
        member = self.peer_for(path)
        if member is None:
            return None
        # A replica needs the object in its disk cache, and a revalidation rarely finds a new one.
        is_voter = any(each.name == self._me and not each.replica for each in self._members())
        wants_body = is_voter and newer_than is None
        request = _encode(FetchRequest(path, newer_than, tracing.context_headers(), wants_body))

        async def exchange(reader: FrameReader, writer: FrameWriter) -> FetchReply:
            await writer.write(request)
            if (frame := await reader.read()) is None:
                raise ConnectionResetError  # 0.3.0 closes each stream after one reply
            return _answer.decode(frame)

        is_active = self._clock.monotonic() - self._replied_at.get(member, -math.inf) < ACTIVE_S
        reused_wait_s = None if is_active else self._clock.timings.reused_stream_s
        try:
            async with asyncio.timeout(WAIT_S):
                answer = await self._pool.run_exchange(member, exchange, reused_wait_s)
        except (OSError, TimeoutError, ClusterError, msgspec.DecodeError, UnicodeDecodeError):
            return None
        self._replied_at[member] = self._clock.monotonic()
        if answer.missing:
            raise NotFound
        return answer.vouched

    def peer_for(self, path: str) -> str | None:
        """The other member that fetches a path, the same one for all files of a package."""
        if SERVING_PEER.get() or not path.startswith(SHARED):
            return None
        subject = path.rpartition("/")[2].partition("-")[0] if "/" in path else path
        member = _highest_ranked(self._members(), subject)
        return None if member == self._me else member

    def is_refresher(self) -> bool:
        """Whether this member refreshes changed packages. Older programs have no such task."""
        members = self._members()
        schema = next((each.schema for each in members if each.name == self._me), 0)
        capable = [each for each in members if each.schema >= schema]
        return _highest_ranked(capable, "versions") == self._me

    async def _serve(self, peer: StreamPeer, reader: FrameReader, writer: FrameWriter) -> None:
        SERVING_PEER.set(True)
        while (frame := await reader.read()) is not None:
            if self._closed or all(each.name != peer.name for each in self._members()):
                return  # the stream outlived this mirror or the peer's membership
            try:
                ask = _ask.decode(frame)
            except (msgspec.DecodeError, UnicodeDecodeError):
                return
            with tracing.continue_trace(ask.carried, "file for a peer"):
                if tracing.request_id():
                    structlog.get_logger().info(
                        "fetching file for peer", peer=peer.name, path=ask.path
                    )
                answer = await self._answer(ask)
            await writer.write(_encode(answer))

    async def _answer(self, ask: FetchRequest) -> FetchReply:
        try:
            found = await self._get(ask.path, ask.newer_than)
        except NotFound:
            return FetchReply(missing=True)
        except (HubError, ClusterError, TimeoutError):
            return FetchReply()
        return FetchReply(found if ask.wants_body else msgspec.structs.replace(found, body=None))

    async def close(self) -> None:
        """Close the idle streams, and stop serving peers."""
        self._closed = True
        await self._pool.close()


def _highest_ranked(members: Sequence[Member], subject: str) -> str | None:
    """Select a reachable voter by rendezvous hashing."""

    def rank(name: str) -> bytes:
        return hashlib.sha256(f"{name} {subject}".encode()).digest()

    names = [each.name for each in members if each.reachable and not each.replica]
    return max(names, key=rank, default=None)
