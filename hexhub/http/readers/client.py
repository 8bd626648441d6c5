"""A reader's client connection: reads requests and sends cached responses without blocking."""

from __future__ import annotations

import select
import socket
from typing import Protocol

from hexhub.http.readers import messages
from hexhub.http.readers.messages import ReaderSettings
from hexhub.http.response_cache import socket_io
from hexhub.http.response_cache.cache import Body
from hexhub.http.response_cache.lookup import CacheLookup, Hit

READ, WRITE = select.EPOLLIN, select.EPOLLOUT


class Host(Protocol):
    """The reader interface that a connection uses."""

    now: float
    draining: bool
    cache_lookup: CacheLookup
    begin: ReaderSettings

    def watch(self, client: Client, events: int) -> None:
        """Set the epoll events to wait for on a client's socket."""

    def hand_over(self, client: Client, data: bytes) -> None:
        """Transfer a connection and the bytes already read to the main process."""

    def forget(self, client: Client) -> None:
        """Stop tracking and polling a client, without closing its socket."""


class Client:
    """A connection that is idle or sending a response."""

    __slots__ = ("has_requested", "hit", "left", "peer", "reader", "sending", "since", "sock")

    def __init__(
        self, reader: Host, sock: socket.socket, peer: str, *, has_requested: bool
    ) -> None:
        self.reader = reader
        self.sock = sock
        self.peer = peer
        self.has_requested = has_requested
        """Whether the client has sent its first request."""
        self.since = reader.now
        self.hit: Hit | None = None
        """The cache hit whose response is partly sent."""
        self.left: tuple[Body, ...] = ()
        self.sending: socket_io.FileTransfer | None = None

    def ready(self, events: int) -> None:
        """Resume a pending response or read the next request. Close the socket on an error."""
        try:
            if self.hit is not None:
                self._resume_send()
            else:
                self._read()
        except OSError:
            self.close()

    def _read(self) -> None:
        try:
            data = self.sock.recv(messages.READ_MAX)
        except BlockingIOError:
            return
        if not data:
            self.close()
            return
        hit = self.reader.cache_lookup.find(data, self.peer)
        if hit is None or not self._send(hit):
            self.reader.hand_over(self, data)

    def _send(self, hit: Hit) -> bool:
        """Start sending a response. Returns False if its file cannot be opened."""
        entry, head = hit[0], hit[1]
        response, fd = entry.response, self.sock.fileno()
        if response.path:
            file = socket_io.open_file(response.path, response.size)
            if file is None:
                return False
            self.sending = socket_io.FileTransfer(head, file, response.size)
            done = self.sending.send(fd)
        else:
            self.left = socket_io.write(fd, head, entry.body)
            done = not self.left
        self.since, self.has_requested = self.reader.now, True
        if done:
            self.sending = None
            self.reader.cache_lookup.record(hit)
        else:
            self.hit = hit
            self.reader.watch(self, WRITE)
        return True

    def _resume_send(self) -> None:
        fd = self.sock.fileno()
        if self.sending is not None:
            done = self.sending.send(fd)
        else:
            head, body = (*self.left, b"")[:2]
            self.left = socket_io.write(fd, head, body)
            done = not self.left
        self.since = self.reader.now
        if done and self.hit is not None:
            self.reader.cache_lookup.record(self.hit)
            self.hit = self.sending = None
            if self.reader.draining:
                self.reader.hand_over(self, b"")
            else:
                self.reader.watch(self, READ)

    def is_timed_out(self, now: float) -> bool:
        """Whether the connection has timed out."""
        if self.hit is not None:
            return now - self.since > socket_io.STALL_S
        begin = self.reader.begin
        return now - self.since > (begin.keepalive_s if self.has_requested else begin.head_s)

    def close(self) -> None:
        """Unregister this client, and close its socket and any file being sent."""
        self.reader.forget(self)
        if self.sending is not None:
            self.sending.close()
        self.sock.close()
