"""Deduplicates upstream requests across the cluster: one member fetches each package.

`responsible_member` selects it without consensus. This is only an optimization: if the member does
not respond, the others fetch the file themselves.
A member that is avoided for the upstream is not selected, and delegates all its own fetches.
A node waits for as long as the member works through a queue, or reports that an archive advances.

A reply includes a small file's content, which the requester checks against the row's checksum and
stores. Rows are replicated, and the remaining members copy the content.
"""

from __future__ import annotations

import asyncio
import math
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Sequence
from contextlib import asynccontextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from typing import TYPE_CHECKING

import msgspec
import structlog

from cluster import ClusterError, Member
from hexhub.clock import Clock
from hexhub.errors import HubError, NotFound
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.health.member_health import MemberHealth
from hexhub.health.reports import ESSENTIAL, connection_work, upstream_work
from hexhub.mirror.cache import peer_channel, responsible_member
from hexhub.mirror.cache.local_records import ReceivedHeaders
from hexhub.mirror.cache.peer_channel import Channel
from hexhub.mirror.client.progress import Progress
from hexhub.runtime.single_flight import SingleFlight
from hexhub.runtime.telemetry import tracing
from hexhub.schema import PUBLIC, CachedFile, UpstreamRemoval

if TYPE_CHECKING:
    from cluster.transport.streams import FrameReader, FrameWriter, StreamPeer, Streams

SERVICE = "mirror"
READ_AHEAD_WAIT_S = 60.0
ANY_AGE = datetime.fromtimestamp(0, UTC)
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
    stores_body: bool = False
    """The caller stores a body that it receives, so the reply need not wait for the write."""
    progress_of: str = ""
    """Queries a running download instead. `path` is empty."""
    is_link_busy: bool = False
    """Reports instead that the caller is receiving a slow archive. `path` is empty."""
    is_awaited: bool = True
    """Whether a client has requested that archive."""
    is_rate_limited: bool = False
    """Reports instead that the caller received a 429. `path` is empty."""
    read_ahead: bytes = b""
    """Delegates an encoded step of a walk instead. `path` is empty."""


class ValidatedFile(msgspec.Struct, frozen=True):
    """A file that the responding member verified, and when it was last validated upstream."""

    row: CachedFile
    checked_at: datetime
    body: bytes | None = None
    """The content of a small file, which saves the caller a request for the object."""
    removals: tuple[UpstreamRemoval, ...] = ()
    """The removals that a registry entry revealed, if they are not replicated yet."""
    headers: ReceivedHeaders | None = None
    """None if the member has no record of them."""


class FetchReply(msgspec.Struct, frozen=True):
    """If no field is set, the fetch failed and the caller must fetch the file directly."""

    file: ValidatedFile | None = msgspec.field(default=None, name="vouched")
    missing: bool = False
    idle_s: float | None = None
    """The reply to `progress_of`: the time since that download last advanced."""
    read_ahead: bytes = b""


@dataclass(frozen=True, slots=True)
class PeerHandlers:
    get: Callable[[FetchRequest], Awaitable[ValidatedFile]]
    """Fetches a file from the upstream on this node."""
    progress_of: Callable[[str], Progress | None] = lambda path: None
    on_link_busy: Callable[[bool], None] = lambda is_awaited: None
    on_rate_limit: Callable[[], None] = lambda: None
    read_ahead: Callable[[bytes], Awaitable[bytes]] | None = None


_ask = msgspec.msgpack.Decoder(FetchRequest)
_answer = msgspec.msgpack.Decoder(FetchReply)
_encode = msgspec.msgpack.Encoder().encode
_FAILED = _encode(FetchReply())
_SEND_ERRORS = (OSError, TimeoutError, ClusterError, *DECODE_ERRORS)


class FetchCoordinator:
    def __init__(
        self,
        streams: Streams,
        me: str,
        members: Callable[[], Sequence[Member]],
        clock: Clock,
        upstream: str = PUBLIC,
        health: MemberHealth | None = None,
        is_unreached: Callable[[], bool] = bool,
    ) -> None:
        self._health = health
        self._is_unreached = is_unreached
        self._work = upstream_work(upstream)
        self._streams = streams
        self._me = me
        self._members = members
        self._clock = clock
        self._service = SERVICE if upstream == PUBLIC else f"{SERVICE}/{upstream}"
        self._channels: dict[str, Channel] = {}
        self._queues = defaultdict[str, Progress](Progress)
        """Each advances when its member sends a file that had to wait."""
        self._closed = False
        self._reports = SingleFlight[None]()
        self._reported_at = {True: -math.inf, False: -math.inf}

    def serve(self, handlers: PeerHandlers) -> None:
        """Start to answer the other members. Call this before the first fetch."""
        self._handlers = handlers
        self._streams.serve(self._service, self._serve)

    async def fetch(
        self,
        path: str,
        newer_than: datetime | None,
        *,
        stores_body: bool = False,
        skip: Collection[str] = (),
    ) -> ValidatedFile | None:
        """Fetch through the responsible member; None means fetch directly. Raises NotFound."""
        members = self._candidates(path)
        if (member := self._select(members, path, skip)) is None:
            return None
        # A replica needs the object in its disk cache, and a revalidation rarely finds a new one.
        wants_body = self._is_voter(members) and newer_than is None
        carried = tracing.context_headers()
        request = FetchRequest(path, newer_than, carried, wants_body, wants_body and stores_body)
        began = asyncio.get_running_loop().time()
        found, progress = await self._request(member, request), self._handlers.progress_of(path)
        # After a slow download fails midway, the waiting members must not each start their own.
        failed_midway = found is None and progress is not None and progress.at > began
        if failed_midway and (successor := self.peer_for(path, (*skip, member))) is not None:
            return await self._request(successor, request)
        return found

    def report_busy_link(self, is_awaited: bool) -> None:
        """Notify the other voters of a slow archive, which may delay their requests too."""
        now = self._clock.monotonic()
        if now - self._reported_at[is_awaited] >= self._clock.timings.peer_progress_s:
            self._reported_at[is_awaited] = now
            self._report(_encode(FetchRequest("", None, is_link_busy=True, is_awaited=is_awaited)))

    def report_rate_limit(self) -> None:
        """Notify the other voters of a 429. They usually share this node's public IP address."""
        self._report(_encode(FetchRequest("", None, is_rate_limited=True)))

    def _report(self, message: bytes) -> None:
        async def send(member: str) -> None:
            with suppress(*_SEND_ERRORS):
                async with asyncio.timeout(self._clock.timings.peer_fetch_s):
                    await self._send(member, message)

        voters = {each.name for each in self._members() if each.reachable and not each.replica}
        if self._me in voters:  # a replica is usually at another site
            for member in voters - {self._me}:
                self._reports.start((member, message), partial(send, member))

    async def delegate_read_ahead(self, member: str, step: bytes) -> bytes:
        """Return a step's encoded result, or nothing. A member may delay it, which is no fault."""
        with suppress(*_SEND_ERRORS):
            async with asyncio.timeout(READ_AHEAD_WAIT_S):
                request = _encode(FetchRequest("", None, read_ahead=step))
                return _answer.decode(await self._send(member, request)).read_ahead
        return b""

    async def cached_copy(self, member: str, path: str) -> ValidatedFile | None:
        """Return a member's copy of a file, which it does not revalidate."""
        with suppress(NotFound):
            return await self._request(member, FetchRequest(path, ANY_AGE))
        return None

    def other_voters(self, path: str) -> list[str]:
        """Return the other members that can be responsible for a path."""
        voters = (each for each in self._candidates(path) if each.reachable and not each.replica)
        return [each.name for each in voters if each.name != self._me]

    async def _request(self, member: str, request: FetchRequest) -> ValidatedFile | None:
        now = asyncio.get_running_loop().time
        began = now()
        try:
            async with self._limit_time(member, request.path):
                answer = _answer.decode(await self._send(member, _encode(request)))
        except _SEND_ERRORS:
            if self._health is not None:
                self._health.suspect(connection_work(member))
            return None
        if answer.missing:
            raise NotFound
        # A member that cannot reach the upstream still sends its cached files, without a delay.
        if answer.file is not None and now() - began > self._clock.timings.peer_progress_s:
            self._queues[member].advance()
        return answer.file

    @asynccontextmanager
    async def _limit_time(self, member: str, path: str) -> AsyncIterator[None]:
        """Raise TimeoutError unless a member replies, or advances its queue or the archive."""
        wait_s, waiting, polling = self._clock.timings.peer_fetch_s, Progress(), None
        waiting.follow(self._queues[member])
        if (archive := self._handlers.progress_of(path)) is not None:
            polling = asyncio.create_task(self._poll_progress(member, path, archive, waiting))
        try:
            async with waiting.timeout(wait_s, idle_s=wait_s):
                yield
        finally:
            if polling is not None:
                polling.cancel()

    async def _poll_progress(self, member: str, path: str, *followers: Progress) -> None:
        while True:
            await asyncio.sleep(self._clock.timings.peer_progress_s)
            query = _encode(FetchRequest("", None, progress_of=path))
            with suppress(*_SEND_ERRORS):
                if (idle_s := _answer.decode(await self._send(member, query)).idle_s) is not None:
                    for each in followers:
                        each.advance(idle_s)

    async def _send(self, member: str, request: bytes) -> bytes:
        channel = self._channel(member)
        if channel.is_established:  # it may have outlived the member's process or host
            with suppress(ConnectionError):
                return await channel.request(request)
            if not self._is_reachable(member):
                raise ConnectionResetError
            channel = self._channel(member)
        return await channel.request(request)

    def _channel(self, member: str) -> Channel:
        if self._closed:
            raise ConnectionAbortedError
        channel = self._channels.get(member)
        if channel is None or not channel.is_open:
            is_reachable = partial(self._is_reachable, member)
            channel = Channel(self._streams, member, self._service, self._clock, is_reachable)
            self._channels[member] = channel
        return channel

    def _is_reachable(self, member: str) -> bool:
        return any(each.name == member and each.reachable for each in self._members())

    def peer_for(self, path: str, skip: Collection[str] = ()) -> str | None:
        """The other member that fetches a path, the same one for all files of a package."""
        return self._select(self._candidates(path), path, skip)

    @property
    def name(self) -> str:
        """This member's name."""
        return self._me

    @property
    def has_upstream_access(self) -> bool:
        """Whether this member is expected to reach the upstream. A replica may have no route."""
        return self._is_voter(self._members()) and not self.substitutes

    @property
    def substitutes(self) -> frozenset[str]:
        """The voters that fetch every file for this member, while it is avoided."""
        return self._health.substitutes(self._work) if self._health else frozenset()

    def suspect_upstream(self) -> None:
        """Report that the upstream refused this member a file that its registry lists."""
        if self._health is not None:
            self._health.suspect(self._work)

    def _usable(self, members: Sequence[Member]) -> Sequence[Member]:
        health = self._health
        if health is None or not health.verdict.failures:
            return members
        avoided, substitutes = health.verdict.avoided(self._work, *ESSENTIAL), self.substitutes
        return [
            each
            for each in members
            if (each.name in substitutes if substitutes else each.name not in avoided)
            and not health.is_failing(connection_work(each.name))
        ]

    def _is_voter(self, members: Sequence[Member]) -> bool:
        return any(each.name == self._me and not each.replica for each in members)

    def _candidates(self, path: str) -> Sequence[Member]:
        is_shared = path.startswith(SHARED) or self.substitutes
        return self._members() if is_shared and not SERVING_PEER.get() else ()

    def _select(self, members: Sequence[Member], path: str, skip: Collection[str]) -> str | None:
        usable = [each for each in self._usable(members) if each.name not in skip]
        member = responsible_member.select(members, usable, path)
        return None if member == self._me else member

    def is_refresher(self) -> bool:
        """Whether this member refreshes changed packages."""
        if self._is_unreached():  # the others would list files that they cannot fetch
            return False
        members = self._members()
        return responsible_member.select(members, self._usable(members), "versions") == self._me

    async def _serve(self, peer: StreamPeer, reader: FrameReader, writer: FrameWriter) -> None:
        SERVING_PEER.set(True)
        respond = partial(self._respond, peer.name)

        def is_allowed() -> bool:
            """A stream can outlive this mirror or the peer's membership."""
            return not self._closed and any(each.name == peer.name for each in self._members())

        if await reader.read() == peer_channel.PING and is_allowed():
            await peer_channel.serve(reader, writer, respond, is_allowed)

    async def _respond(self, peer: str, request: bytes) -> bytes:
        try:
            ask = _ask.decode(request)
            with tracing.continue_trace(ask.carried, "file for a peer"):
                if tracing.request_id():
                    structlog.get_logger().info("fetching file for peer", peer=peer, path=ask.path)
                reply = _encode(await self._answer(ask))
        except DECODE_ERRORS:
            return _FAILED
        except asyncio.CancelledError:
            if (task := asyncio.current_task()) is not None and task.cancelling():
                raise
            return _FAILED  # only the fetch was canceled, because this mirror is closing
        except Exception:  # the other requests on a channel must continue
            structlog.get_logger().exception("failed to fetch a file for a peer", peer=peer)
            return _FAILED
        return reply if len(reply) <= peer_channel.MESSAGE_BYTES_MAX else _FAILED

    async def _answer(self, ask: FetchRequest) -> FetchReply:
        if ask.is_link_busy:
            self._handlers.on_link_busy(ask.is_awaited)
            return FetchReply()
        if ask.is_rate_limited:
            self._handlers.on_rate_limit()
            return FetchReply()
        if ask.read_ahead and self._handlers.read_ahead is not None:
            return FetchReply(read_ahead=await self._handlers.read_ahead(ask.read_ahead))
        if ask.progress_of:
            progress = self._handlers.progress_of(ask.progress_of)
            return FetchReply(idle_s=progress.idle_s if progress else None)
        try:
            found = await self._handlers.get(ask)
        except NotFound:
            return FetchReply(missing=not (self._health and self._health.is_failing(self._work)))
        except (HubError, ClusterError, TimeoutError):
            return FetchReply()
        return FetchReply(found if ask.wants_body else msgspec.structs.replace(found, body=None))

    async def close(self) -> None:
        """Close the streams, and stop serving peers."""
        self._closed = True
        for report in self._reports.tasks():
            report.cancel()
        for channel in list(self._channels.values()):
            await channel.close()
