"""The reader process, which serves cached responses.

    python -m hexhub.http.readers.process CHANNEL LISTENER COUNTERS

The arguments are file descriptors. The reader exits when the main process does.
"""

from __future__ import annotations

import math
import mmap
import os
import select
import signal
import socket
import sys
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import NoReturn

from hexhub.derived.change_counters import NETWORKS, ChangeCounters
from hexhub.http.readers import messages
from hexhub.http.readers.client import READ, Client
from hexhub.http.readers.messages import (
    CacheUpdate,
    CountsRequest,
    Drain,
    Handover,
    ReaderCounts,
    ReaderDownloads,
    ReaderSettings,
    Ready,
    ReturnedConnection,
    Rules,
)
from hexhub.http.request_log import RequestLog
from hexhub.http.response_cache.address_rules import AddressFilter
from hexhub.http.response_cache.cache import ResponseCache
from hexhub.http.response_cache.lookup import CacheLookup
from hexhub.monitoring.metrics.request_stats import RequestStats, Sums
from hexhub.runtime.telemetry.line_buffer import WAIT_S, LineBuffer, StandardError
from hexhub.runtime.telemetry.log_file import LogFile

REPORT_INTERVAL_S = 1.0
NOTHING = 0


class Reader:
    """The reader's single-threaded epoll loop."""

    def __init__(
        self, channel: socket.socket, listener: socket.socket, counters: ChangeCounters
    ) -> None:
        self.now = time.monotonic()
        self.draining = False
        self.cache_lookup: CacheLookup
        self.begin: ReaderSettings
        self._counters = counters
        self._channel = channel
        self._listener = listener
        self._epoll = select.epoll()
        self._ready: dict[int, Callable[[int], None]] = {}
        self._clients: dict[int, Client] = {}
        self._outbox: deque[tuple[bytes, Client | None]] = deque()
        self._tallies = RequestStats()
        self._log_file: LogFile | None = None
        self._lines: LineBuffer | None = None
        self._flush_at = math.inf
        self._address_filter: AddressFilter | None = None
        self._told_at = self.now

    def run(self) -> None:
        """Serve until the main process exits or draining is complete."""
        self._add(self._channel.fileno(), READ, self._receive)
        while not (self.draining and not self._clients and not self._outbox):
            wait_s = REPORT_INTERVAL_S if self._flush_at is math.inf else WAIT_S
            for fd, events in self._epoll.poll(wait_s):
                if (ready := self._ready.get(fd)) is not None:
                    ready(events)
            self.now = time.monotonic()
            if self.now >= self._flush_at:
                self._flush()
            if self.now - self._told_at >= REPORT_INTERVAL_S:
                self._told_at = self.now
                self._report_counts()
                self._sweep()
        self._flush()
        self._channel.setblocking(True)
        self._report_counts()

    def _add(self, fd: int, events: int, ready: Callable[[int], None]) -> None:
        self._ready[fd] = ready
        self._epoll.register(fd, events)

    # The main process

    def _receive(self, events: int) -> None:
        if events & select.EPOLLOUT:
            self._flush_outbox()
        if not events & ~select.EPOLLOUT:
            return
        while True:
            try:
                data, fds = messages.receive(self._channel)
            except BlockingIOError:
                return
            except OSError:  # the main process exited with unread messages
                self._end()
            if not data:
                self._end()  # without the main process, nothing invalidates the cache
            self._handle_message(messages.to_reader.decode(data), fds)

    def _handle_message(self, message: messages.ToReader, fds: list[int]) -> None:
        match message:
            case CacheUpdate(response, grant, body, size):
                self.cache_lookup.cache.add(
                    response, _shared(fds.pop(), size) if fds else body, grant
                )
            case ReturnedConnection(peer) if fds:
                self._join(socket.socket(fileno=fds.pop()), peer, has_requested=True)
            case Rules(addresses, log_level):
                self._address_filter = AddressFilter(addresses)
                self._log_at(log_level)
            case CountsRequest(number):
                self._report_counts(number)
            case ReaderSettings():
                self._begin(message)
            case Drain():
                self.drain()
        for fd in fds:
            os.close(fd)

    def _begin(self, begin: ReaderSettings) -> None:
        self.begin = begin
        self.cache_lookup = CacheLookup(
            ResponseCache(self._counters, begin.bytes_max),
            self._known_address_filter,
            self._tallies,
            self._tallies.hit,
            None,
            begin.docs_host,
            lease_valid=self._counters.lease_valid,
            is_tracing=lambda: begin.tracing,
        )
        self._add(self._listener.fileno(), READ, self._accept)
        self._send(messages.encode(Ready()))

    def _known_address_filter(self) -> AddressFilter | None:
        address_filter = self._address_filter
        if address_filter is None or address_filter.rules.number != self._counters.number(NETWORKS):
            return None  # the rules changed, and the update has not arrived yet
        return address_filter

    def _log_at(self, level: str) -> None:
        if level in ("warning", "error"):
            self.cache_lookup.log = None
        elif self.begin.log_format == "pretty":
            # Imported lazily, because it would dominate memory use.
            from hexhub.runtime.telemetry import logs

            self.cache_lookup.log = RequestLog(logs.configure("pretty", level, self._open_log()))
        else:
            if self._lines is None:
                self._lines = LineBuffer(self._open_log() or StandardError(), self._flush_later)
            self.cache_lookup.log = RequestLog(self._lines)

    def _open_log(self) -> LogFile | None:
        begin = self.begin
        if self._log_file is None and begin.log_file is not None:
            self._log_file = LogFile(Path(begin.log_file), begin.log_file_max)
        return self._log_file

    def _flush_later(self, flush: Callable[[], None]) -> None:
        self._flush_at = time.monotonic() + WAIT_S

    def _flush(self) -> None:
        self._flush_at = math.inf
        if self._lines is not None:
            self._lines.flush()

    def _end(self) -> NoReturn:
        self._flush()
        os._exit(0)

    def _report_counts(self, number: int = 0) -> None:
        # While the main process is stalled, downloads stay in their buffer, which is bounded.
        if number or not self._outbox:
            self._report_downloads()
        sums = self._tallies.take()
        if sums is None and not number and not self.draining:
            return
        sums, totals = sums or Sums(), (self.cache_lookup.hits, len(self._clients))
        while len(sums.hits) > messages.HITS_MAX:
            part = dict(sums.hits.popitem() for _ in range(messages.HITS_MAX))
            self._send(messages.encode(ReaderCounts(Sums(hits=part), *totals)))
        self._send(messages.encode(ReaderCounts(sums, *totals, number)))

    def _report_downloads(self) -> None:
        events, dropped = self._tallies.take_downloads()
        for start in range(0, len(events), messages.DOWNLOADS_MAX):
            batch = events[start : start + messages.DOWNLOADS_MAX]
            self._send(messages.encode(ReaderDownloads(batch, 0 if start else dropped)))

    def _send(self, data: bytes, client: Client | None = None) -> None:
        """Queue a message. An attached connection is closed in this process once it is sent."""
        self._outbox.append((data, client))
        if len(self._outbox) == 1:
            self._flush_outbox()

    def _flush_outbox(self) -> None:
        while self._outbox:
            data, client = self._outbox[0]
            fds = [] if client is None else [client.sock.fileno()]
            try:
                sent = messages.send(self._channel, data, fds)
            except OSError:
                self._end()
            if not sent:
                self._epoll.modify(self._channel.fileno(), READ | select.EPOLLOUT)
                return
            self._outbox.popleft()
            if client is not None:
                client.sock.close()
        self._epoll.modify(self._channel.fileno(), READ)

    # Clients

    def _accept(self, events: int) -> None:
        """Accept one connection at a time, so that an idle process gets the next."""
        try:
            sock, address = self._listener.accept()
        except BlockingIOError:
            return
        except OSError:  # out of descriptors: pause accepting until `_sweep`
            self._epoll.modify(self._listener.fileno(), NOTHING)
            return
        peer = str(address[0]) if isinstance(address, tuple) else ""
        with suppress(OSError):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        self._join(sock, peer, has_requested=False)

    def _join(self, sock: socket.socket, peer: str, *, has_requested: bool) -> None:
        sock.setblocking(False)
        client = Client(self, sock, peer, has_requested=has_requested)
        self._clients[sock.fileno()] = client
        self._add(sock.fileno(), READ, client.ready)
        if self.draining:
            self.hand_over(client, b"")

    def watch(self, client: Client, events: int) -> None:
        """Set the epoll events to wait for on a client's socket."""
        self._epoll.modify(client.sock.fileno(), events)

    def hand_over(self, client: Client, data: bytes) -> None:
        """Transfer a connection and the bytes already read to the main process."""
        self.forget(client)
        waited_s = 0.0 if client.has_requested else self.now - client.since
        self._send(messages.encode(Handover(client.peer, data, waited_s)), client)

    def forget(self, client: Client) -> None:
        """Stop tracking and polling a client, without closing its socket."""
        fd = client.sock.fileno()
        if self._clients.pop(fd, None) is not None:
            del self._ready[fd]
            with suppress(OSError):
                self._epoll.unregister(fd)

    def drain(self) -> None:
        """Stop accepting, and transfer each connection once its response is sent."""
        if self.draining:
            return
        self.draining = True
        del self._ready[self._listener.fileno()]
        self._epoll.unregister(self._listener.fileno())
        for client in [each for each in self._clients.values() if each.hit is None]:
            self.hand_over(client, b"")

    def _sweep(self) -> None:
        for client in [each for each in self._clients.values() if each.is_timed_out(self.now)]:
            client.close()
        if not self.draining:
            self._epoll.modify(self._listener.fileno(), READ)


def _shared(fd: int, size: int) -> memoryview:
    try:
        return memoryview(mmap.mmap(fd, size, prot=mmap.PROT_READ))
    finally:
        os.close(fd)


def main(channel: int, listener: int, counters: int) -> None:
    """Run a reader on inherited file descriptors. Only the main process handles signals."""
    reader = Reader(
        socket.socket(fileno=channel), socket.socket(fileno=listener), ChangeCounters(counters)
    )
    # Terminals and service managers signal the whole group. The main process controls shutdown.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    reader.run()


if __name__ == "__main__":
    main(*map(int, sys.argv[1:4]))
