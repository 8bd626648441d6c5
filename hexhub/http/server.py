"""The aiohttp server, extended with timeouts, size limits and the response cache."""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from functools import partial
from typing import Any, Protocol

from aiohttp.http_exceptions import LineTooLong
from aiohttp.streams import EMPTY_PAYLOAD, StreamReader
from aiohttp.web import BaseRequest, RequestPayloadError, Server, StreamResponse
from aiohttp.web_protocol import RequestHandler, _ErrInfo

from hexhub.http import client_workarounds, sendfile
from hexhub.http.cache_admission import OnCached
from hexhub.http.dispatch import Dispatcher
from hexhub.http.response_cache import pending_misses, socket_io
from hexhub.http.response_cache.framing import Framing
from hexhub.http.response_cache.lookup import CacheLookup, Hit
from hexhub.http.response_cache.miss_queue import MissQueue
from hexhub.http.response_cache.pending_misses import WAITS_MAX, PendingMiss
from hexhub.http.response_cache.socket_io import HEAD_S, KEEPALIVE_S, STALL_S

HEADER_SIZE_MAX = 32 * 1024
"""Per header. SSO proxies set domain-wide cookies that together exceed 8 KB."""
READ_BUFFER_SIZE = 16 * 1024
"""A connection stops reading at twice this size, until its handler takes the data.

One read returns up to 256 KB. With aiohttp's default, each waiting upload would hold three reads.
"""
IDLE_MIN_S = 1.0
"""A connection that is idle for less may have a request on its way."""

QUIET = logging.getLogger("hexhub.aiohttp")
QUIET.addHandler(logging.NullHandler())
QUIET.propagate = False


class ReaderStatistics(Protocol):
    """Other processes that accept connections on the same port."""

    @property
    def connections(self) -> int:
        """The number of open connections in all reader processes."""

    @property
    def answered(self) -> int:
        """The number of requests that readers have served."""


class ConnectionSource(Protocol):
    """The reader process that transferred a connection, and can take it back."""

    def give_back(self, fd: int, peer: str, hit: Hit) -> bool:
        """Send the reader the response that it lacked, then return the socket to it."""
        ...


@dataclass(frozen=True, slots=True)
class TransferredConnection:
    """A connection that another process accepted, with the bytes already read."""

    data: bytes
    waited_s: float
    """Time already spent waiting for the request headers."""
    lender: ConnectionSource


class Connection(RequestHandler):
    """A connection with a shorter timeout for its first request than aiohttp's keep-alive.

    Cached responses are written directly to the socket. A connection that a reader process handed
    over returns to that reader at its next cache hit.
    """

    __slots__ = (
        "_body",
        "_completed",
        "_count_misses",
        "_deferred",
        "_fd",
        "_framing",
        "_handed",
        "_head_timer",
        "_idle",
        "_made_at",
        "_miss",
        "_miss_queue",
        "_peer",
        "_pending_misses",
        "_response_cache",
        "_rest",
        "_untouched",
        "_waiting",
        "cache_consulted",
    )

    def __init__(
        self,
        server: HttpServer,
        cache: CacheLookup | None,
        handed: TransferredConnection | None,
        **settings: Any,
    ) -> None:
        super().__init__(server, **settings)
        self._response_cache = cache
        self._handed = handed
        self._pending_misses = server.pending_misses
        self._count_misses = server.count_misses
        self._miss_queue = server.miss_queue
        self._miss: PendingMiss | None = None
        self._waiting = b""
        """A request that waits for its turn, or for another connection's miss."""
        self._framing = Framing()
        self._body: StreamReader = EMPTY_PAYLOAD
        """The body of the last request that aiohttp parsed."""
        self._completed = 0
        """Responses that aiohttp has finished, and after which the connection stayed open."""
        self._deferred = b""
        """Bytes that arrived while `_rest` was sending."""
        self._idle = False
        """Whether `_is_idle` is known to be true; consecutive hits skip that check."""
        self.cache_consulted = False
        self._fd = -1
        self._made_at = self._loop.time()
        self._peer = ""
        self._rest: asyncio.Task[None] | None = None
        """Sends the rest of a file; nothing is read meanwhile."""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Record the peer's address and socket, and start the request header timeout."""
        super().connection_made(transport)
        peer = self.peername
        self._peer = str(peer[0]) if isinstance(peer, tuple) else ""
        sock = transport.get_extra_info("socket")
        if sock is not None and transport.get_extra_info("sslcontext") is None:
            self._fd = sock.fileno()
        waited_s = 0.0 if self._handed is None else self._handed.waited_s
        self._untouched = self._next_keepalive_close_time
        self._head_timer = self._loop.call_later(HEAD_S - waited_s, self._close_unless_started)
        if self._handed is not None and self._handed.data:
            self.data_received(self._handed.data)

    def data_received(
        self, data: bytes, awaited: tuple[Hashable, ...] = (), until: float = 0.0
    ) -> None:
        """Serve a request from the response cache if possible, or pass the bytes to aiohttp.

        A request that has `awaited` these keys may wait for another, but only `until` that time.
        """
        cache = self._response_cache
        if cache is not None and data:
            if self._waiting:  # pipelined requests must stay in order
                data, self._waiting = self._waiting + data, b""
            idle = self._idle or self._is_idle()
            self._idle = False
            if idle and (hit := cache.find(data, self._peer)) and self._send(cache, hit):
                return
            if idle and self._share_miss(cache, data, awaited, until):
                return
            if self._rest is not None and self.transport is not None:
                # uvloop starts reading after `connection_made`, even if that call paused it.
                self.transport.pause_reading()
                self._deferred += data
                return
            self.cache_consulted = idle
            self._framing.feed(data)
        self._parse(data)

    def _parse(self, data: bytes) -> None:
        if data.startswith(b"POST ") and self._current_request is None and not self._messages:
            data = client_workarounds.mask_duplicate_content_type(data)
        super().data_received(data)
        if self._messages:
            self._body = self._messages[-1][1]
            self._end_broken_body()

    def _share_miss(
        self, cache: CacheLookup, data: bytes, awaited: tuple[Hashable, ...], until: float
    ) -> bool:
        """Wait for an identical miss. If there is none, queue this one, and let others wait for it."""
        # After an uncacheable response, waiting again would only run the handlers in turns.
        if len(awaited) == WAITS_MAX or (key := cache.missing(data)) is None or key in awaited:
            return False
        now = self._loop.time()
        if (pending := self._pending_misses.get(key)) is None:
            self._miss = PendingMiss(self._pending_misses, key, self._count_misses)
            self._miss_queue.add(partial(self._resume, self._start_miss))
        elif (until := until or now + pending_misses.WAIT_S) > now:
            repeat = partial(self.data_received, awaited=(*awaited, key), until=until)
            pending.wait(partial(self._resume, repeat), until)
        else:
            return False
        self._waiting = data
        self._next_keepalive_close_time = now + KEEPALIVE_S
        return True

    def _resume(self, receive: Callable[[bytes], None]) -> None:
        data, self._waiting = self._waiting, b""
        if data and self.transport is not None and not self.transport.is_closing():
            receive(data)

    def _start_miss(self, data: bytes) -> None:
        self.cache_consulted = True
        self._framing.feed(data)
        self._parse(data)

    def begin_sending(self) -> None:
        """Limit the time for which identical requests wait for this connection's client."""
        if self._miss is not None:
            self._miss.begin_sending()

    def _finish_miss(self) -> None:
        if self._miss is not None:
            self._miss.finish()
            self._miss = None

    def _end_broken_body(self) -> None:
        """Fail the pending body read after a framing error.

        aiohttp treats the invalid bytes as a new request and leaves the first waiting forever.
        """
        request = self._current_request
        if request is None or not self._messages or request.content.is_eof():
            return
        if isinstance(self._messages[-1][0], _ErrInfo):
            request.content.set_exception(RequestPayloadError("invalid chunked encoding"))

    async def finish_response(
        self, request: BaseRequest, resp: StreamResponse, start_time: float | None
    ) -> tuple[StreamResponse, bool]:
        """Send a response and count it: aiohttp does not track requests that have yet to start."""
        self._finish_miss()
        resp, reset = await super().finish_response(request, resp, start_time)
        if resp.keep_alive and not reset:
            self._completed += 1
        return resp, reset

    def handle_error(
        self,
        request: BaseRequest,
        status: int = 500,
        exc: BaseException | None = None,
        message: str | None = None,
    ) -> StreamResponse:
        """Reject a malformed request. aiohttp would echo it, including cookies and keys."""
        if isinstance(exc, LineTooLong):
            message = f"Too long: the limit is 8 KB for a URL and {HEADER_SIZE_MAX // 1024} KB for a header.\n"
        elif status == 400:
            message = "Bad request\n"
        return super().handle_error(request, status, exc, message)

    @property
    def busy(self) -> bool:
        """Whether a request is in progress or its response is still buffered."""
        return (
            self._current_request is not None
            or bool(self._waiting)
            or (self.transport is not None and self.transport.get_write_buffer_size() > 0)
        )

    @property
    def idleness(self) -> tuple[bool, float]:
        """Whether the connection has yet to complete a request, and its seconds of inactivity."""
        if self._next_keepalive_close_time == self._untouched:
            return True, self._loop.time() - self._made_at
        return False, self._loop.time() - (self._next_keepalive_close_time - KEEPALIVE_S)

    def _is_idle(self) -> bool:
        """Whether no response is pending, and both parsers agree that a request starts next."""
        return (
            self._framing.at_boundary
            and self._framing.requests == self._request_count == self._completed
            and self._body.is_eof()
            and self._rest is None
            and not self._force_close
            and not self._close
            and self.transport is not None
            and self.transport.get_write_buffer_size() == 0
        )

    def _send(self, cache: CacheLookup, hit: Hit) -> bool:
        """Send a cached response. Returns False if its file cannot be sent from here."""
        entry, head = hit[0], hit[1]
        transport, body = self.transport, entry.body
        assert transport is not None
        self._next_keepalive_close_time = self._loop.time() + KEEPALIVE_S
        if entry.response.path:
            return self._send_file(cache, hit)
        # The transport's buffer is empty, so writing past it keeps the order. TLS has no descriptor.
        try:
            unsent = (head + body,) if self._fd < 0 else socket_io.write(self._fd, head, body)
        except OSError:
            transport.abort()
            return True
        self._idle = not unsent
        for part in unsent:
            transport.write(part)
        cache.record(hit)
        if self._handed is not None:
            self._give_back(self._handed.lender, hit)
        return True

    def _send_file(self, cache: CacheLookup, hit: Hit) -> bool:
        response, head = hit[0].response, hit[1]
        if self._fd < 0:
            return False
        file = socket_io.open_file(response.path, response.size)
        if file is None:
            return False
        sending = socket_io.FileTransfer(head, file, response.size)
        try:
            done = sending.send(self._fd)
        except OSError:
            sending.close()
            assert self.transport is not None
            self.transport.abort()
            return True
        if done:
            cache.record(hit)
            if self._handed is not None:
                self._give_back(self._handed.lender, hit)
        else:
            assert self.transport is not None
            self.transport.pause_reading()
            self._request_in_progress = True
            self._rest = self._loop.create_task(self._send_rest(cache, hit, sending))
            # A task that is cancelled before it starts runs no `finally`.
            self._rest.add_done_callback(lambda _: sending.close())
        return True

    async def _send_rest(
        self, cache: CacheLookup, hit: Hit, sending: socket_io.FileTransfer
    ) -> None:
        # The event loop allows no writer callback on a transport's own descriptor.
        sock = os.dup(self._fd)
        try:
            while not sending.send(sock):
                self._next_keepalive_close_time = self._loop.time() + STALL_S + KEEPALIVE_S
                await sendfile.wait_writable(sock)
            cache.record(hit)
        except (OSError, TimeoutError):
            if self.transport is not None:
                self.transport.abort()
        finally:
            os.close(sock)
            self._request_in_progress = False
            self._rest = None
            if self._handler_waiter is not None and not self._handler_waiter.done():
                self._handler_waiter.set_result(None)
            if self.transport is not None and not self.transport.is_closing():
                self.transport.resume_reading()
                self._next_keepalive_close_time = self._loop.time() + KEEPALIVE_S
                deferred, self._deferred = self._deferred, b""
                if deferred:
                    self.data_received(deferred)

    def _give_back(self, lender: ConnectionSource, hit: Hit) -> None:
        transport = self.transport
        if transport is None or transport.is_closing() or transport.get_write_buffer_size():
            return
        transport.pause_reading()
        fd = os.dup(self._fd)
        try:
            if lender.give_back(fd, self._peer, hit):
                transport.abort()  # closes this process's descriptor, not the connection
            else:
                transport.resume_reading()
        finally:
            os.close(fd)

    def connection_lost(self, exc: BaseException | None) -> None:
        """Cancel the header timeout and any unfinished cached response."""
        self._head_timer.cancel()
        self._finish_miss()
        if self._rest is not None:
            self._rest.cancel()
        super().connection_lost(exc)

    def _close_unless_started(self) -> None:
        if self._current_request is not None:
            return
        if self._next_keepalive_close_time == self._untouched:
            self.force_close()
        elif self._keepalive_handle is None:
            self._keepalive_handle = self._loop.call_at(
                self._next_keepalive_close_time, self._process_keepalive
            )


class HttpServer(Server):
    """The connection factory. Bodies are never decompressed, so uploads are stored as sent."""

    def __init__(self, dispatcher: Dispatcher, cache: CacheLookup | None = None) -> None:
        self._response_cache = cache
        self._dispatcher = dispatcher
        self.pending_misses: dict[Hashable, PendingMiss] = {}
        self.count_misses = dispatcher.burst.count
        self.readers: ReaderStatistics | None = None
        super().__init__(
            dispatcher,
            auto_decompress=False,
            keepalive_timeout=KEEPALIVE_S,
            max_field_size=HEADER_SIZE_MAX,
            read_bufsize=READ_BUFFER_SIZE,
            access_log=None,
            logger=QUIET,
        )
        self.miss_queue = MissQueue(self._loop)

    @property
    def connected(self) -> int:
        """The number of open HTTP connections."""
        return len(self.connections) + (self.readers.connections if self.readers else 0)

    @property
    def cache_hits(self) -> int:
        """The number of response cache hits, including those in reader processes."""
        ours = 0 if self._response_cache is None else self._response_cache.hits
        return ours + (self.readers.answered if self.readers else 0)

    def on_cached(self, callback: OnCached | None) -> None:
        """Call `callback` with each response that is added to the cache."""
        self._dispatcher.on_cached = callback

    @property
    def busy(self) -> bool:
        """Whether any request is in progress or any response is still buffered."""
        return any(
            isinstance(connection, Connection) and connection.busy
            for connection in self.connections
        )

    def close_idle_connections(self) -> None:
        """Close up to a quarter of the connections: unused ones first, then the longest idle."""
        idle = [
            each
            for each in self.connections
            if isinstance(each, Connection) and not each.busy and not each._request_in_progress
        ]
        idle.sort(key=lambda each: each.idleness, reverse=True)
        for each in idle[: len(self.connections) // 4 + 1]:
            if each.idleness[1] >= IDLE_MIN_S:
                each.force_close()

    def disable_keepalive(self) -> None:
        """Close each connection after its next response.

        This stops a load balancer from reusing a connection that shutdown is about to close.
        """
        self._dispatcher.begin_closing()
        if self._response_cache is not None:
            self._response_cache.closing = True

    def __call__(self) -> RequestHandler:
        return Connection(self, self._response_cache, None, loop=self._loop, **self._kwargs)

    def forwarded_connection(self, client_ip: str) -> RequestHandler:
        """Create the protocol for a request that another member received from `client_ip`."""
        connection = Connection(self, None, None, loop=self._loop, **self._kwargs)
        connection._cache["peername"] = (client_ip, 0)
        return connection

    def adopt_connection(self, handed: TransferredConnection) -> RequestHandler:
        """Create the protocol for a connection that another process accepted."""
        return Connection(self, self._response_cache, handed, loop=self._loop, **self._kwargs)
