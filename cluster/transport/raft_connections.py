"""Non-blocking Raft connections, owned by the tick thread.

Buffering takes linear time, and queued data is sent as soon as the socket is writable (H8). Each
member has one connection; a newer one replaces the older (C11).
"""

from __future__ import annotations

import logging
import socket
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Final, Protocol

from cluster.errors import LinkRefused
from cluster.transport.handshake import FRAME_BYTES_MAX, TAG_BYTES, Link

log = logging.getLogger("cluster.raft_connections")

READABLE: Final = 1
WRITABLE: Final = 2
BROKEN: Final = 4
"""PySyncObj's POLL_EVENT_TYPE."""

READ_BYTES_MAX: Final = 4 << 20
"""Bytes read from one connection before the next one is served."""
RECEIVE_BYTES: Final = 256 << 10
SMALL_BYTES: Final = 1024
"""Heartbeats, pings and their responses are smaller."""
PARTS_MAX: Final = 64
SILENT_SECONDS: Final = 2.0
STALL_SECONDS: Final = 0.3
CONSUMED_BYTES_MAX: Final = 1 << 20


class Poller(Protocol):
    """Reports which sockets are ready."""

    def subscribe(self, descr: int, callback: Callable[[int, int], None], eventMask: int) -> None:
        """Register a callback for I/O events on a file descriptor."""

    def unsubscribe(self, descr: int) -> None:
        """Stop polling a file descriptor."""


class RaftConnection:
    """One connection to one member."""

    def __init__(
        self,
        link: Link,
        poller: Poller,
        on_frame: Callable[[bytes], None],
        on_end: Callable[[], None],
    ) -> None:
        self.open = True
        self.backlog = 0
        self.received_at = time.monotonic()
        self._seal = link.seal
        self._socket = link.socket
        self._poller = poller
        self._on_frame = on_frame
        self._on_end = on_end
        self._out: deque[memoryview] = deque()
        self._in = bytearray()
        self._offset = 0
        self._writing = False
        poller.subscribe(self._socket.fileno(), self._event, READABLE | BROKEN)

    def send(self, content: bytes, *, hold: bool = False) -> bool:
        """Queue a frame for sending. Returns False when the connection is closed.

        With `hold`, it is written with the next frame, or by `flush`.
        """
        if not self.open:
            return False
        frame = self._seal.seal(content)
        self._out.append(memoryview(frame))
        self.backlog += len(frame)
        if not hold:
            self.flush()
        return self.open

    def flush(self) -> None:
        """Write the held frames."""
        if self._out and not self._writing:
            self._flush()

    def end(self) -> None:
        """Close the connection. `on_end` is called only once."""
        if not self.open:
            return
        self.open = False
        self._poller.unsubscribe(self._socket.fileno())
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()
        self._out.clear()
        self.backlog = 0
        self._on_end()

    def _event(self, _: int, events: int) -> None:
        if not self.open:
            return
        if events & READABLE:
            self._receive()
        if self.open and events & WRITABLE:
            self._flush()
        if self.open and events & BROKEN and not events & READABLE:
            self.end()

    def _flush(self) -> None:
        try:
            while self._out:
                parts = [self._out[at] for at in range(min(PARTS_MAX, len(self._out)))]
                self._sent(self._socket.sendmsg(parts))
        except BlockingIOError:
            pass
        except OSError as error:
            log.info("Raft connection failed: %s", error)
            self.end()
            return
        if self._writing != bool(self._out):
            self._writing = bool(self._out)
            events = READABLE | BROKEN | (WRITABLE if self._writing else 0)
            self._poller.subscribe(self._socket.fileno(), self._event, events)

    def _sent(self, count: int) -> None:
        self.backlog -= count
        while count:
            first = self._out[0]
            if count < len(first):
                self._out[0] = first[count:]
                return
            count -= len(first)
            self._out.popleft()

    def _receive(self) -> None:
        received, ended = 0, False
        try:
            while received < READ_BYTES_MAX:
                chunk = self._socket.recv(RECEIVE_BYTES)
                if not chunk:
                    ended = True
                    break
                self._in += chunk
                received += len(chunk)
                if len(chunk) < SMALL_BYTES:
                    break  # the poller reports anything that follows
        except BlockingIOError:
            pass
        except OSError as error:
            log.info("Raft connection failed: %s", error)
            ended = True
        if received:
            self.received_at = time.monotonic()
            self._frames()
        if ended:
            self.end()

    def _frames(self) -> None:
        while self.open and len(self._in) - self._offset >= 4:
            start = self._offset + 4
            length = int.from_bytes(self._in[self._offset : start], "big")
            if not TAG_BYTES <= length <= FRAME_BYTES_MAX + TAG_BYTES:
                log.warning("closing Raft connection: invalid frame length %d", length)
                self.end()
                return
            if len(self._in) < start + length:
                break
            try:
                with memoryview(self._in) as view:
                    content = self._seal.open(bytes(view[start : start + length]))
                self._offset = start + length
                self._on_frame(content)
            except LinkRefused as error:
                log.warning("closing Raft connection: %s", error)
                self.end()
        if self._offset == len(self._in):
            self._in.clear()
            self._offset = 0
        elif self._offset > CONSUMED_BYTES_MAX:
            del self._in[: self._offset]
            self._offset = 0


class RaftConnections:
    """The connections of one member, by the id of the other end."""

    def __init__(
        self,
        poller: Poller,
        *,
        connected: Callable[[str], None],
        ended: Callable[[str], None],
        receive: Callable[[str, bytes], None],
    ) -> None:
        self._poller = poller
        self._connected = connected
        self._ended = ended
        self._receive = receive
        self._connections: dict[str, RaftConnection] = {}
        self._checked_at = time.monotonic()
        self.can_hold: Callable[[], bool] = lambda: False
        """Whether small frames may wait for `flush`. Each write wakes the peer's thread."""

    def adopt(self, link: Link) -> None:
        """Register an authenticated connection, replacing any older one to that member."""
        member = link.peer.member
        self.drop(member)
        connection = RaftConnection(
            link,
            self._poller,
            lambda content: self._receive(member, content),
            lambda: self._on_end(member, connection),
        )
        self._connections[member] = connection
        self._connected(member)

    def send(self, member: str, content: bytes) -> bool:
        """Queue a frame for a member. Return False if there is no open connection."""
        connection = self._connections.get(member)
        hold = len(content) < SMALL_BYTES and self.can_hold()
        return connection is not None and connection.send(content, hold=hold)

    def flush(self) -> None:
        """Write the held frames of all connections."""
        for connection in list(self._connections.values()):
            connection.flush()

    def backlog(self, member: str) -> int:
        """The number of bytes queued for a member that the kernel has not accepted yet."""
        connection = self._connections.get(member)
        return 0 if connection is None else connection.backlog

    def has(self, member: str) -> bool:
        """Whether there is a connection to a member."""
        return member in self._connections

    def drop(self, member: str) -> None:
        """Close the connection to a member, if there is one."""
        if (connection := self._connections.get(member)) is not None:
            connection.flush()
            connection.end()

    def end_silent(self) -> None:
        """Close connections that received nothing for SILENT_SECONDS, despite regular pings.

        Time during which this thread was stalled does not count.
        """
        now = time.monotonic()
        elapsed, self._checked_at = now - self._checked_at, now
        for connection in list(self._connections.values()):
            if elapsed > STALL_SECONDS:
                connection.received_at += elapsed
            if connection.received_at < now - SILENT_SECONDS:
                log.info(
                    "closing Raft connection: no data received for %.1f s",
                    now - connection.received_at,
                )
                connection.end()

    def close(self) -> None:
        """Close the connections to all members."""
        for member in list(self._connections):
            self.drop(member)

    def _on_end(self, member: str, connection: RaftConnection) -> None:
        if self._connections.get(member) is connection:
            del self._connections[member]
            self._ended(member)
