"""Binds listening sockets, and accepts their connections."""

from __future__ import annotations

import asyncio
import ctypes
import errno
import socket
import ssl
import struct
import sys
from contextlib import suppress

import structlog
from aiohttp.web import Server

from hexhub.errors import CannotStart
from hexhub.http.server import HttpServer
from hexhub.runtime.local import file_limit

BACKLOG = 4096
"""A load balancer can open thousands of connections at once. Its health check must not be dropped."""
ACCEPT_BATCH = 256
ACCEPT_AGAIN_S = 0.5
HANDSHAKES_S = 0.5
"""How long a stopping listener waits for the TLS handshakes in progress."""
SO_ATTACH_FILTER = 26
DROP_SYN = ((0x30, 0, 0, 13), (0x45, 0, 1, 0x02), (0x06, 0, 0, 0), (0x06, 0, 0, 0xFFFFFFFF))
"""Classic BPF: load the TCP flags, test SYN, drop the segment, or else pass it."""


class Listener:
    """Accepts up to `batch` connections in each iteration of the event loop.

    uvloop's own server accepts one, so a busy node's health check would wait behind the backlog.
    """

    def __init__(
        self, server: Server, sock: socket.socket, tls: ssl.SSLContext | None, batch: int
    ) -> None:
        self._tls = tls
        self._batch = batch
        self._server = server
        self._sock = sock
        self._loop = asyncio.get_running_loop()
        self._joining: set[asyncio.Task[object]] = set()
        self._again: asyncio.TimerHandle | None = None

    async def start(self) -> None:
        """Start accepting connections."""
        self._sock.setblocking(False)
        self._sock.listen(BACKLOG)
        self._listen()

    async def stop(self) -> None:
        """Accept no more connections."""
        if self._again is not None:
            self._again.cancel()
        self._loop.remove_reader(self._sock.fileno())
        self._sock.close()
        if self._joining:
            await asyncio.wait(self._joining, timeout=HANDSHAKES_S)
        for task in self._joining:
            task.cancel()
        await asyncio.gather(*self._joining, return_exceptions=True)

    def _listen(self) -> None:
        self._loop.add_reader(self._sock.fileno(), self._accept)

    def _accept(self) -> None:
        for _ in range(self._batch):
            if file_limit.is_short(self._sock.fileno()):
                self._pause()
                return
            try:
                sock = self._sock.accept()[0]
            except (BlockingIOError, ConnectionAbortedError):
                return
            except OSError:  # the whole system has no descriptors or memory left
                self._pause()
                return
            sock.setblocking(False)
            join = self._loop.connect_accepted_socket(self._server, sock, ssl=self._tls)
            task = self._loop.create_task(join)
            self._joining.add(task)
            task.add_done_callback(self._joined)

    def _pause(self) -> None:
        """Leave new connections in the backlog, and close idle ones to make room for them."""
        if file_limit.record_shortage():
            structlog.get_logger().warning(
                "too many open files; closing idle connections",
                limit=file_limit.current_limit(),
                fix=file_limit.RAISE,
            )
        if isinstance(self._server, HttpServer):
            self._server.close_idle_connections()
        self._loop.remove_reader(self._sock.fileno())
        self._again = self._loop.call_later(ACCEPT_AGAIN_S, self._listen)

    def _joined(self, task: asyncio.Task[object]) -> None:
        self._joining.discard(task)
        if not task.cancelled():
            task.exception()  # the client has disconnected, or failed its handshake


def bind(host: str, port: int) -> socket.socket:
    """Bind a socket without listening. Raises CannotStart if the address is unavailable."""
    try:
        family, kind, protocol, _, address = socket.getaddrinfo(
            host, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
        )[0]
        sock = socket.socket(family, kind, protocol)
    except OSError as error:
        raise CannotStart(f"cannot listen on {host}: {error.strerror}") from None
    try:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind(address)
    except OSError as error:
        sock.close()
        problem = f"cannot listen on {host}, port {port}: {error.strerror}"
        if error.errno == errno.EADDRINUSE:  # the default port is also Phoenix's
            problem += ". Stop the program that uses it, or set HEXHUB_PORT to a free port"
        raise CannotStart(problem) from None
    return sock


def stop_handshakes(sock: socket.socket) -> None:
    """Admit no new connection, because closing the socket resets those that it has not accepted.

    A client repeats its SYN, and is then refused. An empty backlog still admits one at a time.
    """
    program = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *op) for op in DROP_SYN))
    if sys.platform == "linux":
        with suppress(OSError):  # new kernels require CAP_NET_ADMIN, and sandboxes may refuse
            header = struct.pack("HP", len(DROP_SYN), ctypes.addressof(program))
            sock.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, header)
            return
    sock.listen(0)
