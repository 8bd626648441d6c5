"""Reuses streams to other members: opening one takes longer than sending a small object."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from dataclasses import dataclass
from typing import TYPE_CHECKING, TypeVar

from cluster import ClusterError

if TYPE_CHECKING:
    from cluster.transport.streams import FrameReader, FrameWriter, Streams

T = TypeVar("T")

IDLE_MAX = 8
"""The maximum number of idle streams per member."""


@dataclass(frozen=True, slots=True)
class _Stream:
    reader: FrameReader
    writer: FrameWriter
    opened: AsyncExitStack


class StreamPool:
    """Idle streams of one service, by member."""

    def __init__(self, streams: Streams, service: str) -> None:
        self._streams = streams
        self._service = service
        self._idle: dict[str, list[_Stream]] = {}
        self._closed = False

    async def run_exchange(
        self,
        name: str,
        exchange: Callable[[FrameReader, FrameWriter], Awaitable[T]],
        reused_timeout_s: float | None = None,
        *,
        retry_timeout: bool = True,
    ) -> T:
        """Run `exchange` on a pooled stream to a member. The stream is reused unless it raises.

        `exchange` must be idempotent: after a failure on an idle stream, it runs again on a new one.
        Taking longer than `reused_timeout_s` on an idle stream is such a failure. A caller with
        other members to ask passes `retry_timeout=False`, so that a paused one delays it only once.
        """
        idle = self._idle.setdefault(name, [])
        if idle:
            try:
                async with asyncio.timeout(reused_timeout_s):
                    return await self._use(name, idle.pop(), exchange)
            except (OSError, TimeoutError, ClusterError) as error:
                await self._close_idle(name)
                if isinstance(error, TimeoutError) and not retry_timeout:
                    raise
        return await self._use(name, await self._open(name), exchange)

    async def reconnect(self, name: str) -> None:
        """Discard the idle streams to a member that restarted, and test that a new one opens.

        An idle stream to its former IP address would fail only after a timeout.
        """
        await self._close_idle(name)
        await (await self._open(name)).opened.aclose()

    async def _open(self, name: str) -> _Stream:
        async with AsyncExitStack() as stack:
            peer, reader, writer = await stack.enter_async_context(
                self._streams.meet(name, self._service)
            )
            if peer.name != name:  # its copy of an object would count twice toward a quorum
                raise ConnectionRefusedError(f"the address of {name} now belongs to {peer.name}")
            return _Stream(reader, writer, stack.pop_all())

    async def _use(
        self,
        name: str,
        stream: _Stream,
        exchange: Callable[[FrameReader, FrameWriter], Awaitable[T]],
    ) -> T:
        keep = False
        try:
            result = await exchange(stream.reader, stream.writer)
            keep = not self._closed and len(self._idle[name]) < IDLE_MAX
            return result
        finally:
            if keep:
                self._idle[name].append(stream)
            else:
                await stream.opened.aclose()

    async def _close_idle(self, name: str) -> None:
        """Close the idle streams to a member: one of them was dead."""
        idle, self._idle[name] = self._idle.get(name, []), []
        for stream in idle:
            await stream.opened.aclose()

    async def close(self) -> None:
        """Close all idle streams and stop pooling."""
        self._closed = True
        for name in list(self._idle):
            await self._close_idle(name)
