"""Members exchange their counts of the current minute, so that limits hold for the whole cluster.

A client that stays with one node gets exactly the stated limit. One that alternates between nodes
gets at most what it can send in the second that a count takes to arrive.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING

import msgspec

from cluster import ClusterError
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.runtime.task_runner import Task
from hexhub.services.limits.rate_limits import WINDOW_S, Limits, MemberCounts

if TYPE_CHECKING:
    from cluster import Member
    from cluster.transport.streams import FrameReader, FrameWriter, StreamPeer, Streams

SERVICE = "limits"
SYNC_INTERVAL_S = 1.0
REPEATS = WINDOW_S / SYNC_INTERVAL_S
"""Unchanged counts are repeated while they apply, because a restarted member has lost them."""
KEEPALIVE_RUNS = 10
SILENT_S = 30.0
"""A stream on which a member sends nothing for this long is closed."""

_counts = msgspec.msgpack.Decoder(MemberCounts)


class LimitExchange:
    def __init__(
        self, streams: Streams, me: str, members: Callable[[], Sequence[Member]], limits: Limits
    ) -> None:
        self._streams = streams
        self._me = me
        self._members = members
        self._limits = limits
        self._senders: dict[str, asyncio.Task[None]] = {}
        self._counts: MemberCounts | None = None
        self._unchanged_runs = 0
        self._due = asyncio.Event()
        streams.serve(SERVICE, self._listen)

    def task(self) -> Task:
        """Return the task that exchanges rate limit counts with every reachable member."""
        return Task(
            "rate_limit_sync",
            self._step,
            SYNC_INTERVAL_S,
            initial_delay_s=0,
            resources=self._closing_streams,
        )

    async def _step(self) -> None:
        counts = self._limits.own_counts()
        self._unchanged_runs = self._unchanged_runs + 1 if counts == self._counts else 0
        self._counts = counts
        if self._unchanged_runs <= REPEATS or self._unchanged_runs % KEEPALIVE_RUNS == 0:
            due, self._due = self._due, asyncio.Event()
            due.set()
        self._connect()

    def _connect(self) -> None:
        members = self._members()
        others = {member.name for member in members if member.reachable} - {self._me}
        replicas = {member.name for member in members if member.replica}
        if self._me in replicas:  # replicas connect only to voters
            others -= replicas
        for name in self._senders.keys() - others:
            self._senders.pop(name).cancel()
        for name in others:
            task = self._senders.get(name)
            if task is None or task.done():
                self._senders[name] = asyncio.create_task(self._send_counts(name))

    @asynccontextmanager
    async def _closing_streams(self) -> AsyncIterator[None]:
        try:
            yield
        finally:
            tasks = list(self._senders.values())
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _send_counts(self, member: str) -> None:
        with suppress(OSError, TimeoutError, ClusterError):
            async with self._streams.open(member, SERVICE) as (_, writer):
                while True:
                    due = self._due
                    await writer.write(msgspec.msgpack.encode(self._counts))
                    await due.wait()

    async def _listen(self, peer: StreamPeer, reader: FrameReader, writer: FrameWriter) -> None:
        try:
            while True:
                async with asyncio.timeout(SILENT_S):
                    frame = await reader.read()
                if frame is None:
                    return
                self._limits.update_peer_counts(peer.name, _counts.decode(frame))
        except (TimeoutError, *DECODE_ERRORS):
            return
