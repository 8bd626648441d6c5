"""Deduplicates upstream requests across the cluster: one member fetches each package.

Rendezvous hashing over the reachable voters selects that member, so no consensus is needed. This
is only an optimization: if the member does not respond, the others fetch the file themselves.
"""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Awaitable, Callable, Sequence
from contextvars import ContextVar
from datetime import datetime
from typing import TYPE_CHECKING, TypeAlias

import msgspec
import structlog

from cluster import ClusterError, Member
from hexhub.errors import HubError, NotFound
from hexhub.schema import PUBLIC, CachedFile
from hexhub.telemetry import tracing

if TYPE_CHECKING:
    from cluster.streams import FrameReader, FrameWriter, StreamPeer, Streams

SERVICE = "mirror"
WAIT_S = 10.0
SHARED = ("names", "versions", "packages/", "tarballs/", "docs/", "installs/")
"""Prefixes of coordinated paths. Each member fetches other paths directly."""

SERVING_PEER: ContextVar[bool] = ContextVar("asked_by_peer", default=False)
"""True while serving a peer's request, which must not be forwarded again."""


class FetchRequest(msgspec.Struct, frozen=True):
    path: str
    newer_than: datetime | None
    carried: dict[str, str] = {}
    """Trace context of the client request."""


class ValidatedFile(msgspec.Struct, frozen=True):
    """A file stored on the responding member, and when it was last validated upstream."""

    row: CachedFile
    checked_at: datetime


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
        upstream: str = PUBLIC,
    ) -> None:
        self._streams = streams
        self._me = me
        self._members = members
        self._get = get
        self._service = SERVICE if upstream == PUBLIC else f"{SERVICE}/{upstream}"
        streams.serve(self._service, self._serve)

    async def fetch(self, path: str, newer_than: datetime | None) -> ValidatedFile | None:
        """Fetch through the responsible member; None means fetch directly. Raises NotFound."""
        member = self.peer_for(path)
        if member is None:
            return None
        try:
            async with asyncio.timeout(WAIT_S), self._streams.open(member, self._service) as stream:
                reader, writer = stream
                await writer.write(
                    _encode(FetchRequest(path, newer_than, tracing.context_headers()))
                )
                frame = await reader.read()
            answer = _answer.decode(frame or b"")
        except (OSError, TimeoutError, ClusterError, msgspec.DecodeError, UnicodeDecodeError):
            return None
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
        frame = await reader.read()
        try:
            ask = _ask.decode(frame or b"")
        except (msgspec.DecodeError, UnicodeDecodeError):
            return
        SERVING_PEER.set(True)
        with tracing.continue_trace(ask.carried, "file for a peer"):
            if tracing.request_id():
                structlog.get_logger().info("fetching file for peer", peer=peer.name, path=ask.path)
            answer = await self._answer(ask)
        await writer.write(_encode(answer))

    async def _answer(self, ask: FetchRequest) -> FetchReply:
        try:
            return FetchReply(vouched=await self._get(ask.path, ask.newer_than))
        except NotFound:
            return FetchReply(missing=True)
        except (HubError, ClusterError, TimeoutError):
            return FetchReply()


def _highest_ranked(members: Sequence[Member], subject: str) -> str | None:
    """Select a reachable voter by rendezvous hashing."""

    def rank(name: str) -> bytes:
        return hashlib.sha256(f"{name} {subject}".encode()).digest()

    names = [each.name for each in members if each.reachable and not each.replica]
    return max(names, key=rank, default=None)
