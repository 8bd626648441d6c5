"""Forwards a request to another member over an authenticated cluster stream.

The first frame is the client's IP address, and the rest is one HTTP connection to the member's
public server. The member authenticates and authorizes the client's own credentials again, so
forwarding grants nothing.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from typing import Any

import aiohttp
import msgspec
import structlog
from aiohttp.client_proto import ResponseHandler
from aiohttp.web import BaseRequest, StreamResponse
from yarl import URL

from cluster import ClusterError, Node
from cluster.transport.streams import FrameReader, FrameWriter, StreamPeer
from hexhub.errors import NoResponse, NotFound, Unavailable
from hexhub.formats.network.ip_addresses import PROXY_HEADERS
from hexhub.http import bodies
from hexhub.http.blobs import Streamed
from hexhub.http.call import Call

SERVICE = "http"
PIECE = 256 * 1024
RESPONSE_TIMEOUT_S = 300.0
NOT_FORWARDED = frozenset(
    {"connection", "keep-alive", "transfer-encoding", "te", "upgrade", "expect", *PROXY_HEADERS}
)


def accept(node: Node, connection_for: Callable[[str], asyncio.Protocol]) -> None:
    """Serve forwarded requests. `connection_for` creates an HTTP connection for a client IP."""

    async def serve(peer: StreamPeer, reader: FrameReader, writer: FrameWriter) -> None:
        async with asyncio.timeout(bodies.STALL_S):
            ip = await reader.read()
        if ip is None:
            return
        async with _tunnel(reader, writer) as (sock, pumps):
            await asyncio.get_running_loop().connect_accepted_socket(
                lambda: connection_for(ip.decode()), sock.dup()
            )
            sock.close()
            await asyncio.wait(pumps, return_when=asyncio.FIRST_COMPLETED)

    node.streams.serve(SERVICE, serve)


async def forward(
    call: Call, name: str, extra_headers: Mapping[str, str] | None = None
) -> StreamResponse:
    """Send the request to the member `name` and stream its response.

    Raises NotFound or Unavailable if nothing was sent, and NoResponse afterward.
    """
    node = call.hub.node
    _require_member(node, name)
    async with AsyncExitStack() as stack:
        try:
            peer, reader, writer = await stack.enter_async_context(node.streams.meet(name, SERVICE))
            if peer.name != name:
                raise ConnectionError(f"its address now belongs to {peer.name}")
            await writer.write(call.ip.encode())
        except (ClusterError, OSError) as error:
            raise Unavailable(
                f"node {name} is unreachable from {node.settings.name} "
                f"({str(error) or 'timed out'}): check `hexhub cluster status`"
            ) from error
        sock, _ = await stack.enter_async_context(_tunnel(reader, writer))
        session = await stack.enter_async_context(
            aiohttp.ClientSession(
                connector=_SocketConnector(sock),
                auto_decompress=False,
                skip_auto_headers=("Accept-Encoding",),
                timeout=aiohttp.ClientTimeout(sock_read=RESPONSE_TIMEOUT_S),
            )
        )
        try:
            response = await stack.enter_async_context(
                await _send(call, session, extra_headers or {})
            )
        except (aiohttp.ClientError, OSError) as error:
            # Not 503, which allows a load balancer to repeat the request.
            raise NoResponse(
                f"node {name} did not respond, and the command may have taken effect: "
                "check the node before you run it again"
            ) from error
        return _Relayed(response, stack.pop_all())


def _require_member(node: Node, name: str) -> None:
    members = {member.name for member in node.members()}
    if name not in members:
        raise NotFound(
            f"there is no node {name[:64]!a}; the nodes are {', '.join(sorted(members))}"
        )


async def _send(
    call: Call, session: aiohttp.ClientSession, extra_headers: Mapping[str, str]
) -> aiohttp.ClientResponse:
    request = call.request
    headers = _end_to_end(request.headers) | _end_to_end(extra_headers)
    body: bytes | AsyncIterator[bytes] | None = None
    if request.body_exists and bodies.kind(request) is None:
        body = bodies.stream(request)
    elif request.body_exists:  # It was already consumed and parsed.
        body = msgspec.json.encode(call.body)
        headers |= {"content-type": "application/json", "content-length": str(len(body))}
    url = URL(f"http://member{request.rel_url.raw_path_qs}", encoded=True)
    return await session.request(
        request.method, url, headers=headers, data=body, allow_redirects=False
    )


def _end_to_end(headers: Mapping[str, str]) -> dict[str, str]:
    return {
        name.lower(): value
        for name, value in headers.items()
        if name.lower() not in NOT_FORWARDED and value.isprintable()
    }


class _Relayed(Streamed):
    """A member's response. If it is truncated, the client's connection is aborted too."""

    def __init__(self, response: aiohttp.ClientResponse, opened: AsyncExitStack) -> None:
        super().__init__(
            response.status, _end_to_end(response.headers), response.content.iter_any()
        )
        self.headers.popall("Set-Cookie", None)  # the only header that is repeated
        for cookie in response.headers.getall("Set-Cookie", ()):
            self.cookies.load(cookie)  # where a pipeline looks before it sets a default
        self._opened = opened

    async def prepare(self, request: BaseRequest) -> Any:
        """Send the headers, and close the stream if no body will follow."""
        async with self._opened:
            writer = await super().prepare(request)
            if request.method != "HEAD":
                self._opened = self._opened.pop_all()
            return writer

    async def send(self, request: BaseRequest) -> None:
        """Send the body and close the stream."""
        async with self._opened:
            try:
                await super().send(request)
            except aiohttp.ClientError as error:
                structlog.get_logger().warning("forwarded response truncated", reason=str(error))
                raise ConnectionResetError from error


class _SocketConnector(aiohttp.BaseConnector):
    """Connects once, over an existing socket."""

    def __init__(self, sock: socket.socket) -> None:
        super().__init__()
        self._socket = sock

    async def _create_connection(self, *args: Any, **kwargs: Any) -> ResponseHandler:
        with self._socket:
            _, protocol = await self._loop.create_connection(self._factory, sock=self._socket.dup())
        return protocol


@asynccontextmanager
async def _tunnel(
    reader: FrameReader, writer: FrameWriter
) -> AsyncIterator[tuple[socket.socket, list[asyncio.Task[None]]]]:
    """Yield a socket that is connected to the stream, and the tasks that copy each direction."""
    loop = asyncio.get_running_loop()
    inner, outer = socket.socketpair()
    inner.setblocking(False)

    async def receive() -> None:
        with suppress(OSError, ClusterError):
            while (frame := await reader.read()) is not None:
                await loop.sock_sendall(inner, frame)
        inner.shutdown(socket.SHUT_WR)

    async def send() -> None:
        while piece := await loop.sock_recv(inner, PIECE):
            await writer.write(piece)

    with inner, outer:
        pumps = [asyncio.create_task(receive()), asyncio.create_task(send())]
        try:
            yield outer, pumps
        finally:
            for pump in pumps:
                pump.cancel()
            await asyncio.gather(*pumps, return_exceptions=True)
