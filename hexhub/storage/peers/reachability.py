"""Checks that the other voters can send objects to a voter that has just started.

A Raft connection works whichever end opened it, but the sender of an object opens its own. After a
restart at a new IP address, DNS caches can return the old address for a while. If a rolling restart
continued then, the remaining voters could not store an object on a majority.

Each connected voter is therefore asked to connect back. Dialing the source address of the Raft
connection instead would fail behind NAT or a sidecar proxy.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack
from typing import TYPE_CHECKING

import structlog

from cluster import ClusterError, Member
from hexhub.clock import Clock
from hexhub.storage.peers.stream_pool import StreamPool

if TYPE_CHECKING:
    from cluster.transport.streams import FrameReader, FrameWriter, StreamPeer, Streams

SERVICE = "reachability"
REACHED = b"reached"
TIMEOUT_S = 8.0
"""Longer than the handshake timeout of the voter's own attempt."""
RETRY_S = 0.5
READ_DELAY_MAX_S = 300.0
"""A voter behind a firewall is never reached, but can serve reads."""


class Reachability:
    """Client and server of the check. Health checks drive it, and it ends once it has passed."""

    def __init__(
        self,
        streams: Streams,
        me: str,
        members: Callable[[], Sequence[Member]],
        pool: StreamPool,
        clock: Clock,
    ) -> None:
        self._clock = clock
        self._streams = streams
        self._me = me
        self._members = members
        self._pool = pool
        self._confirmed: set[str] = set()
        self._reported: set[str] = set()
        self._checks: dict[str, asyncio.Task[None]] = {}
        self._retry_at: dict[str, float] = {}
        self._passed = False
        self._delay_reads_until = self._deadline = self._clock.monotonic() + READ_DELAY_MAX_S
        streams.serve(SERVICE, self._serve)

    def is_pending(self) -> bool:
        """Whether a connected voter's check is running or has failed. This starts none."""
        if self._passed or self._clock.monotonic() >= self._deadline:
            return False
        return any(name in self._checks or name in self._reported for name in self._unconfirmed())

    async def delays_reads(self) -> bool:
        """Whether the read health check must fail. Once this is false, it stays false."""
        return self._clock.monotonic() < self._delay_reads_until and await self.delays_writes()

    async def delays_writes(self) -> bool:
        """Whether a connected voter has yet to reach this node."""
        if self._passed:
            return False
        if checks := [task for name in self._unconfirmed() if (task := self._check_once(name))]:
            await asyncio.wait(checks, timeout=self._clock.timings.reachability_wait_s)
        if self._unconfirmed():
            return True
        self._delay_reads_until = 0.0
        # Without a majority, the voters that matter have yet to connect.
        voters = [member for member in self._members() if not member.replica]
        self._passed = sum(member.reachable for member in voters) > len(voters) // 2
        return False

    async def unable_to_connect(self) -> list[str]:
        """Return the voters that cannot reach this node now, regardless of earlier checks."""
        names = self._other_voters()
        results = await asyncio.gather(*map(self._is_reached_by, names))
        return [name for name, is_reached in zip(names, results, strict=True) if not is_reached]

    def _unconfirmed(self) -> list[str]:
        return [name for name in self._other_voters() if name not in self._confirmed]

    def _other_voters(self) -> list[str]:
        voters = {member.name: member for member in self._members() if not member.replica}
        if self._me not in voters:
            return []
        return [name for name, member in voters.items() if name != self._me and member.reachable]

    def _check_once(self, name: str) -> asyncio.Task[None] | None:
        """Return the running check, or start one. Anyone can request a health check."""
        if name not in self._checks and self._clock.monotonic() >= self._retry_at.get(name, 0.0):
            self._checks[name] = asyncio.create_task(self._check(name))
        return self._checks.get(name)

    async def _check(self, name: str) -> None:
        try:
            if await self._is_reached_by(name):
                self._confirmed.add(name)
            elif name not in self._reported:
                self._reported.add(name)
                structlog.get_logger().warning(
                    "not ready: a voter cannot connect to this node's cluster port",
                    member=name,
                    fix="if this persists, check CLUSTER_ADVERTISE, DNS and the firewall",
                )
        finally:
            self._retry_at[name] = self._clock.monotonic() + RETRY_S
            del self._checks[name]

    async def _is_reached_by(self, name: str) -> bool:
        async with AsyncExitStack() as stack:
            try:
                reader, _ = await stack.enter_async_context(self._streams.open(name, SERVICE))
            except (OSError, TimeoutError, ClusterError):
                # The voter is down, or it opened the Raft connection itself and so reaches this
                # node. One voter that accepts no connections must not keep the others unready.
                return True
            try:
                async with asyncio.timeout(TIMEOUT_S):
                    return await reader.read() == REACHED
            except (OSError, TimeoutError, ClusterError):
                return False

    async def _serve(self, peer: StreamPeer, reader: FrameReader, writer: FrameWriter) -> None:
        try:
            await self._pool.reconnect(peer.name)
        except (OSError, TimeoutError, ClusterError):
            return
        await writer.write(REACHED)

    async def close(self) -> None:
        """Cancel the running checks."""
        checks = list(self._checks.values())
        for task in checks:
            task.cancel()
        await asyncio.gather(*checks, return_exceptions=True)
