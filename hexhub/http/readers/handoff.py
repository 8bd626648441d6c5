"""The main process's channel to a reader, for responses, statistics and connections."""

from __future__ import annotations

import asyncio
import os
import socket
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from hexhub.derived import shared_memory
from hexhub.derived.change_counters import ChangeCounters
from hexhub.formats.repository.download_events import DownloadEvent
from hexhub.http.readers import messages
from hexhub.http.readers.messages import (
    CacheUpdate,
    CountsRequest,
    Handover,
    ReaderCounts,
    ReaderDownloads,
    ReaderSettings,
    Ready,
    ReturnedConnection,
    Rules,
)
from hexhub.http.response_cache.address_rules import CurrentAddressFilter
from hexhub.http.response_cache.cache import Body, CachedResponse, Grant
from hexhub.http.response_cache.lookup import Hit
from hexhub.http.server import HttpServer, TransferredConnection
from hexhub.monitoring.metrics.request_stats import RequestStats

OUTBOX_MAX = 1024
"""Messages queued per reader. Further responses are dropped, and resent after a cache miss."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReaderContext:
    """The main process's resources that readers use.

    `lease_s` returns how much longer authenticated reads may be served. `hits` receives download
    counts, and `downloads` the download history. `log_level` returns the current level.
    """

    listener: socket.socket
    counters: ChangeCounters
    address_filter: CurrentAddressFilter
    server: HttpServer
    tallies: RequestStats
    hits: Callable[[Mapping[tuple[str, ...], int]], None]
    downloads: Callable[[list[DownloadEvent], int], None]
    lease_s: Callable[[], float]
    log_level: Callable[[], str]
    begin: ReaderSettings


class ReaderProcess:
    """One reader process."""

    def __init__(
        self, about: ReaderContext, channel: socket.socket, process: asyncio.subprocess.Process
    ):
        self.process = process
        self.answered = self.connections = 0
        self.ready = asyncio.Event()
        self.draining = False
        self.answers: dict[int, asyncio.Event] = {}
        self._about = about
        self._channel = channel
        self._loop = asyncio.get_running_loop()
        self._outbox: deque[tuple[bytes, int]] = deque()
        self._writing = False
        self._joining: set[asyncio.Task[None]] = set()
        self._rules: Rules | None = None
        self._loop.add_reader(channel.fileno(), self._receive)
        self.send(about.begin)

    def send(self, message: messages.ToReader, fd: int = -1) -> None:
        """Queue a message; its descriptor is closed afterwards."""
        self._outbox.append((messages.encode(message), fd))
        if not self._writing:
            self._flush_outbox()

    def sync_rules(self) -> None:
        """Send the network rules and log level if they have changed."""
        rules = Rules(self._about.address_filter().rules, self._about.log_level())
        if rules != self._rules:
            self._rules = rules
            self.send(rules)

    def send_response(
        self, response: CachedResponse, body: Body, grant: Grant | None, memory: int = -1
    ) -> None:
        """Send a response to cache. A large body is in `memory`, a descriptor the caller owns."""
        if self.draining or len(self._outbox) >= OUTBOX_MAX:
            return
        self.sync_rules()  # first, because an entry remembers the log level of its first hit
        if memory >= 0:
            self.send(CacheUpdate(response, grant, b"", len(body)), os.dup(memory))
        else:
            self.send(CacheUpdate(response, grant, bytes(body)))

    def give_back(self, fd: int, peer: str, hit: Hit) -> bool:
        """Return a connection to the reader. The caller still owns the descriptor."""
        if self.draining or self._outbox or self._channel.fileno() < 0:
            return False
        entry, _, grant, *_ = hit
        with SharedBody(entry.body) as memory:
            self.send_response(entry.response, entry.body, grant, memory)
        if self._outbox:
            return False
        try:
            return messages.send(self._channel, messages.encode(ReturnedConnection(peer)), [fd])
        except OSError:
            return False

    def _flush_outbox(self) -> None:
        while self._outbox:
            data, fd = self._outbox[0]
            try:
                sent = messages.send(self._channel, data, [fd] if fd >= 0 else [])
            except OSError:
                self._discard_outbox()
                return
            if not sent:
                if not self._writing:
                    self._writing = True
                    self._loop.add_writer(self._channel.fileno(), self._flush_outbox)
                return
            self._outbox.popleft()
            if fd >= 0:
                os.close(fd)
        if self._writing:
            self._writing = False
            self._loop.remove_writer(self._channel.fileno())

    def _discard_outbox(self) -> None:
        """Discard the queue after the reader has exited."""
        while self._outbox:
            fd = self._outbox.popleft()[1]
            if fd >= 0:
                os.close(fd)
        if self._writing:
            self._writing = False
            self._loop.remove_writer(self._channel.fileno())

    def _receive(self) -> None:
        while True:
            try:
                data, fds = messages.receive(self._channel)
            except BlockingIOError:
                return
            except OSError:
                data, fds = b"", []
            if not data:
                self._loop.remove_reader(self._channel.fileno())
                return
            self._handle_message(messages.from_reader.decode(data), fds)

    def _handle_message(self, message: messages.FromReader, fds: list[int]) -> None:
        match message:
            case Handover() if fds:
                task = self._loop.create_task(self._join(message, socket.socket(fileno=fds.pop())))
                self._joining.add(task)
                task.add_done_callback(self._joining.discard)
            case ReaderCounts():
                self._about.tallies.merge(message.sums)
                self._about.hits(message.sums.hits)
                self.answered, self.connections = message.answered, message.connections
                if (pending := self.answers.pop(message.number, None)) is not None:
                    pending.set()
            case ReaderDownloads(events, dropped):
                self._about.downloads(events, dropped)
            case Ready():
                self.ready.set()
        for fd in fds:
            os.close(fd)

    async def _join(self, over: Handover, sock: socket.socket) -> None:
        """Continue with a connection where the reader stopped."""
        handed = TransferredConnection(over.data, over.waited_s, self)
        sock.setblocking(False)
        try:
            await self._loop.connect_accepted_socket(
                lambda: self._about.server.adopt_connection(handed), sock
            )
        except OSError:
            sock.close()

    async def collect_counts(self, number: int) -> None:
        """Request the reader's pending statistics and wait for them."""
        self.answers[number] = event = asyncio.Event()
        self.send(CountsRequest(number))
        await event.wait()

    def close(self) -> None:
        """Close the channel to the reader, discard queued messages and wake all waiters."""
        self._discard_outbox()
        self._loop.remove_reader(self._channel.fileno())
        self._channel.close()
        for event in self.answers.values():
            event.set()


class SharedBody:
    """Provides shared memory with a large body, or -1 for a body that is sent inline."""

    def __init__(self, body: Body) -> None:
        self._fd = -1
        if len(body) > messages.BODY_MAX:
            self._fd = shared_memory.create("hexhub-answer")
            with open(self._fd, "wb", closefd=False) as file:
                file.write(body)

    def __enter__(self) -> int:
        return self._fd

    def __exit__(self, *_: object) -> None:
        if self._fd >= 0:
            os.close(self._fd)
