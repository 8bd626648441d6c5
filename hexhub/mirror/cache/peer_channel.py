"""Sends concurrent requests to a member on one stream, and several of them in one frame.

A frame is a msgpack array of `[number, message]`, and replies arrive in any order. An empty array
is a ping, which the server echoes. A channel begins with one.
"""

from __future__ import annotations

import asyncio
import itertools
import math
from collections import deque
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, TypeAlias

import msgspec

from cluster import ClusterError
from hexhub.clock import Clock

if TYPE_CHECKING:
    from cluster.transport.streams import FrameReader, FrameWriter, Streams

Batch: TypeAlias = list[tuple[int, bytes]]

PING = msgspec.msgpack.encode([])
MESSAGE_BYTES_MAX = 720 * 1024
FRAME_BYTES_MAX = 256 * 1024
"""A frame takes no further message once it has this size, so it stays within a stream's 1 MiB."""
SERVED_MAX = 256
"""Requests per stream that are running or whose replies are unsent. Further ones are not read."""
ACTIVE_S = 2.0
"""A stream that was silent for longer may lead to a replaced host, and is pinged."""

_batch = msgspec.msgpack.Decoder(Batch)
_FAILURES = (OSError, TimeoutError, ClusterError, msgspec.DecodeError)


class _Outbox:
    """Combines the messages of one event loop iteration, or those queued during a write."""

    def __init__(self) -> None:
        self._queue: deque[tuple[int, bytes]] = deque()
        self._ready = asyncio.Event()
        self._pings = False

    def put(self, number: int, message: bytes) -> None:
        self._queue.append((number, message))
        self._ready.set()

    def ping(self) -> None:
        self._pings = True
        self._ready.set()

    async def run(self, writer: FrameWriter, on_sent: Callable[[], None] = lambda: None) -> None:
        while await self._ready.wait():
            self._ready.clear()
            if self._pings:
                self._pings = False
                await writer.write(PING)
            while self._queue:
                batch, size = Batch(), 0
                while self._queue and size < FRAME_BYTES_MAX:
                    batch.append(self._queue.popleft())
                    size += len(batch[-1][1])
                await writer.write(msgspec.msgpack.encode(batch))
                for _ in batch:
                    on_sent()


class Channel:
    """The client of one stream. After any failure, it is closed and must be replaced."""

    def __init__(
        self,
        streams: Streams,
        member: str,
        service: str,
        clock: Clock,
        is_reachable: Callable[[], bool],
    ) -> None:
        self._clock = clock
        self._is_reachable = is_reachable
        self._next_check: asyncio.TimerHandle | None = None
        self._outbox = _Outbox()
        self._numbers = itertools.count()
        self._waiting: dict[int, asyncio.Future[bytes]] = {}
        self._received_at = math.inf
        self._deadline: asyncio.Timeout | None = None
        self.is_open = True
        self.is_established = False
        self._task = asyncio.create_task(self._run(streams, member, service))

    async def request(self, message: bytes) -> bytes:
        """Return the reply. Raises ConnectionError."""
        loop, number = asyncio.get_running_loop(), next(self._numbers)
        reply: asyncio.Future[bytes] = loop.create_future()
        self._waiting[number] = reply
        is_silent = self._clock.monotonic() - self._received_at >= ACTIVE_S
        if is_silent and self._deadline is not None and self._deadline.when() is None:
            self._deadline.reschedule(loop.time() + self._clock.timings.reused_stream_s)
            self._outbox.ping()
        self._outbox.put(number, message)
        if self._next_check is None:
            self._schedule_check()
        try:
            return await reply
        finally:
            del self._waiting[number]

    def _schedule_check(self) -> None:
        delay_s = self._clock.timings.peer_check_s
        self._next_check = asyncio.get_running_loop().call_later(delay_s, self._check)

    def _check(self) -> None:
        """Stop waiting for an unreachable member. A suspended host does not close its streams."""
        self._next_check = None
        if not self._waiting:
            return
        if self._is_reachable():
            self._schedule_check()
        else:
            self._task.cancel()

    async def _run(self, streams: Streams, member: str, service: str) -> None:
        try:
            async with streams.meet(member, service) as (peer, reader, writer):
                if peer.name != member:  # another member has taken over the address
                    return
                async with asyncio.timeout(self._clock.timings.peer_fetch_s):
                    await writer.write(PING)
                    if await reader.read() is None:
                        return
                self.is_established, self._received_at = True, self._clock.monotonic()
                await _until_one_ends(self._outbox.run(writer), self._receive(reader))
        except _FAILURES:
            pass
        finally:
            self.is_open = False
            for reply in self._waiting.values():
                if not reply.done():
                    reply.set_exception(ConnectionResetError())

    async def _receive(self, reader: FrameReader) -> None:
        async with asyncio.timeout(None) as deadline:
            self._deadline = deadline
            try:
                while (frame := await reader.read()) is not None:
                    self._received_at = self._clock.monotonic()
                    deadline.reschedule(None)
                    for number, message in _batch.decode(frame):
                        if (reply := self._waiting.get(number)) is not None and not reply.done():
                            reply.set_result(message)
            finally:
                self._deadline = None

    async def close(self) -> None:
        """Close the stream, and fail the requests that wait for a reply."""
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)


async def serve(
    reader: FrameReader,
    writer: FrameWriter,
    respond: Callable[[bytes], Awaitable[bytes]],
    is_allowed: Callable[[], bool],
) -> None:
    """Serve a stream whose first frame was a ping, until it ends or is no longer allowed."""
    outbox, slots = _Outbox(), asyncio.Semaphore(SERVED_MAX)

    async def reply(number: int, message: bytes) -> None:
        outbox.put(number, await respond(message))

    async def receive() -> None:
        running: set[asyncio.Task[None]] = set()
        try:
            while (frame := await reader.read()) is not None and is_allowed():
                if frame == PING:
                    outbox.ping()
                for number, message in _batch.decode(frame):
                    await slots.acquire()
                    running.add(task := asyncio.create_task(reply(number, message)))
                    task.add_done_callback(running.discard)
        finally:
            for task in running:
                task.cancel()

    outbox.ping()
    await _until_one_ends(outbox.run(writer, slots.release), receive())


async def _until_one_ends(*steps: Awaitable[None]) -> None:
    tasks = [asyncio.ensure_future(each) for each in steps]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        done.pop().result()
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
