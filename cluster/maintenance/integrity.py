"""Checks a running member's tables, and compares the rows of all members at one log index.

A comparison writes nothing. Each member pins its rows at every index that it applies from then on,
and reports its current index. All members then hash their rows at the highest of these indexes.
"""

from __future__ import annotations

import asyncio
import logging
import threading
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from typing import Final, TypeVar

import msgspec

from cluster.consensus.snapshots import Snapshots
from cluster.errors import DECODE_ERRORS, ClusterError, Damaged, NoLeader
from cluster.status import Member
from cluster.storage.environment import CheckInterrupted
from cluster.storage.state import State
from cluster.transport.streams import FrameReader, FrameWriter, StreamPeer, Streams

log = logging.getLogger("cluster.integrity")

T = TypeVar("T")

SERVICE: Final = "row-digest"
RESPONSE_SECONDS: Final = 30.0
KEEPALIVE_SECONDS: Final = 5.0
CATCH_UP_SECONDS: Final = 15.0
RESULT_SECONDS: Final = 3600.0
POLL_SECONDS: Final = 0.01
FAILURES: Final = (ClusterError, OSError, TimeoutError, *DECODE_ERRORS)


class Comparison(msgspec.Struct, frozen=True):
    """The members' row digests at one log index, and why the others have none; both by name."""

    index: int
    digests: dict[str, str]
    skipped: dict[str, str]
    voters: tuple[str, ...]

    @property
    def reference(self) -> str | None:
        """The digest of a majority of all voters, if there is one."""
        counts = Counter(self.digests[name] for name in self.voters if name in self.digests)
        return next((each for each, count in counts.items() if 2 * count > len(self.voters)), None)

    @property
    def differing(self) -> frozenset[str]:
        """The members that differ from the majority. Without a majority, a difference lists all."""
        if len(set(self.digests.values())) < 2:
            return frozenset()
        return frozenset(name for name, each in self.digests.items() if each != self.reference)

    @property
    def was_interrupted(self) -> bool:
        """Whether a change of its database file ended a member's check, so a repetition helps."""
        return str(CheckInterrupted()) in self.skipped.values()


class _Response(msgspec.Struct, frozen=True):
    """A member's applied index or digest, or the reason why it has none."""

    index: int = 0
    digest: str = ""
    error: str = ""


class Integrity:
    """The integrity checks of one node, and their results. Use it on the event loop."""

    def __init__(self, members: Callable[[], tuple[Member, ...]]) -> None:
        """`members` lists this node first."""
        self._members = members
        self._state: State | None = None
        self._snapshots: Snapshots | None = None
        self._streams: Streams | None = None
        self._running = asyncio.Lock()
        self._differing = frozenset[str]()
        self.damage_found = asyncio.Event()
        """Set when the tables are found damaged. Reopening the node rebuilds them."""
        self.comparison: Comparison | None = None
        """The last comparison that this node ran or took part in."""
        self.compared_at = 0.0
        """The Unix time of that comparison."""

    def attach(self, state: State, snapshots: Snapshots, streams: Streams | None) -> None:
        """Begin to respond to comparisons, once the node has data."""
        self._state, self._snapshots, self._streams = state, snapshots, streams
        loop = asyncio.get_running_loop()

        def on_damage() -> None:
            log.error("%s; the tables are rebuilt when the node reopens them", state.damage)
            with suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(self.damage_found.set)

        state.on_damage = on_damage
        if streams is not None:
            streams.serve(SERVICE, self._respond)

    @property
    def damage(self) -> str:
        """The damage that a check found in the open tables; empty if there is none."""
        return "" if self._state is None else self._state.damage

    @property
    def transfer_failure(self) -> str:
        """Why the last snapshot transfer to this node failed, until it has caught up."""
        return "" if self._snapshots is None else self._snapshots.transfer_failure

    @property
    def differing(self) -> list[str]:
        """The members whose rows differed, until a later comparison finds them equal."""
        return sorted(self._differing & {member.name for member in self._members()})

    @property
    def not_compared(self) -> dict[str, str]:
        """The current members that the last comparison lacks, with the reason."""
        last = self.comparison or Comparison(0, {}, {}, ())
        return {
            member.name: last.skipped.get(member.name, "not compared yet")
            for member in self._members()
            if member.name not in last.digests
        }

    async def verify_snapshot(self, since: int = 0) -> None:
        """Verify the snapshot, unless it is older than `since`. A damaged one is replaced."""
        snapshots = self._snapshots
        if snapshots is not None and (meta := snapshots.meta) is not None and meta.index >= since:
            await asyncio.to_thread(snapshots.discard_if_damaged, meta)

    async def compare(self) -> Comparison:
        """Verify the structure of every member's tables, and compare their rows.

        Raises Damaged for this node's tables.
        """
        async with self._running, AsyncExitStack() as stack:
            own, *others = members = self._members()
            skipped: dict[str, str] = {}
            for member in others:
                if own.replica and member.replica:
                    skipped[member.name] = "replicas do not connect to each other"
                elif not member.reachable:
                    skipped[member.name] = "unreachable"
            peers = await _collect(
                {m.name: self._connect(stack, m.name) for m in others if m.name not in skipped},
                skipped,
            )
            async with _digesting(self._require_state()) as local:
                members_left: dict[str, _LocalDigest | _RemoteDigest] = {own.name: local, **peers}
                applied = await _collect(
                    {name: each.begin() for name, each in members_left.items()}, skipped
                )
                index = max(applied.values(), default=0)
                digests = await _collect(
                    {name: members_left[name].finish(index) for name in applied}, skipped
                )
            voters = tuple(member.name for member in members if not member.replica)
            comparison = Comparison(index, digests, skipped, voters)
            self._record(comparison)
            if not own.replica:  # its result lacks the other replicas
                await _collect({name: each.send(comparison) for name, each in peers.items()}, {})
        if self.damage:
            raise Damaged(self.damage)
        return comparison

    def _require_state(self) -> State:
        if self._state is None:
            raise NoLeader("this node is not part of a cluster yet")
        return self._state

    async def _connect(self, stack: AsyncExitStack, name: str) -> _RemoteDigest:
        if self._streams is None:
            raise ClusterError("clustering is not configured")
        return _RemoteDigest(*await stack.enter_async_context(self._streams.open(name, SERVICE)))

    def _record(self, comparison: Comparison) -> None:
        self.comparison, self.compared_at = comparison, time.time()
        # Only agreement with a majority of the voters clears an earlier difference.
        cleared = {
            name for name, each in comparison.digests.items() if each == comparison.reference
        }
        if len(comparison.digests) > 1:
            self._differing = (self._differing - cleared) | comparison.differing
        if comparison.differing:
            names = ", ".join(sorted(comparison.differing))
            log.error("the rows of these members differ at entry %d: %s", comparison.index, names)

    async def _respond(self, peer: StreamPeer, reader: FrameReader, writer: FrameWriter) -> None:
        await _receive(reader)
        try:
            async with _digesting(self._require_state()) as local:
                await writer.write(_encode(_Response(index=await local.begin())))
                index = msgspec.msgpack.decode(await _receive(reader), type=int)
                local.select(index)
                while not await local.wait(KEEPALIVE_SECONDS):
                    await writer.write(b"")
                response = _Response(digest=await local.finish(index))
        except ClusterError as error:
            response = _Response(error=str(error))
        await writer.write(_encode(response))
        if result := await asyncio.wait_for(reader.read(), RESULT_SECONDS):
            self._record(msgspec.msgpack.decode(result, type=Comparison))


class _LocalDigest:
    """This member's part of a comparison. One thread does all work that can block."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._applied: int | None = None
        self._index: int | None = None
        self._canceled = threading.Event()
        self._work = asyncio.get_running_loop().run_in_executor(None, self._run)

    def _run(self) -> str:
        window = self._state.open_window()
        try:
            self._applied = window.newest
            while (index := self._index) is None:
                self._pause()
            window.select(index)
            deadline = time.monotonic() + CATCH_UP_SECONDS
            while window.newest < index and time.monotonic() < deadline:
                self._pause()
            if (pin := window.find(index)) is None:
                raise ClusterError(f"too far {'behind' if window.newest < index else 'ahead'}")
            return self._state.check_pinned(pin, digest=True, canceled=self._canceled.is_set)
        finally:
            self._state.close_window(window)

    def _pause(self) -> None:
        if self._canceled.wait(POLL_SECONDS):
            raise ClusterError("the comparison was canceled")

    async def wait(self, seconds: float) -> bool:
        """Wait for the digest. Returns whether the work has ended."""
        await asyncio.wait([self._work], timeout=seconds)
        return self._work.done()

    async def begin(self) -> int:
        """Return the first index at which the rows are pinned."""
        while self._applied is None:
            if await self.wait(POLL_SECONDS):
                self._work.result()
        return self._applied

    def select(self, index: int) -> None:
        """Start to hash the rows as of this index."""
        self._index = index

    async def finish(self, index: int) -> str:
        """Return the digest of the rows at this index."""
        self.select(index)
        return await asyncio.shield(self._work)

    async def close(self) -> None:
        """Stop the thread and wait for it, because the tables may be closed next."""
        self._canceled.set()
        await asyncio.gather(self._work, return_exceptions=True)


@asynccontextmanager
async def _digesting(state: State) -> AsyncIterator[_LocalDigest]:
    local = _LocalDigest(state)
    try:
        yield local
    finally:
        await local.close()


class _RemoteDigest:
    """Another member's part of a comparison."""

    def __init__(self, reader: FrameReader, writer: FrameWriter) -> None:
        self._reader = reader
        self._writer = writer

    async def begin(self) -> int:
        return (await self._request(None)).index

    async def finish(self, index: int) -> str:
        return (await self._request(index)).digest

    async def send(self, value: object) -> None:
        await asyncio.wait_for(self._writer.write(_encode(value)), RESPONSE_SECONDS)

    async def _request(self, value: int | None) -> _Response:
        await self.send(value)
        while not (frame := await _receive(self._reader)):
            pass  # a keepalive
        response = msgspec.msgpack.decode(frame, type=_Response)
        if response.error:
            raise ClusterError(response.error)
        return response


_encode = msgspec.msgpack.encode


async def _receive(reader: FrameReader) -> bytes:
    frame = await asyncio.wait_for(reader.read(), RESPONSE_SECONDS)
    if frame is None:
        raise ConnectionError("the connection was closed")
    return frame


async def _collect(steps: dict[str, Awaitable[T]], failures: dict[str, str]) -> dict[str, T]:
    """Run one step per member concurrently. Returns the results, and records the failures."""
    results: dict[str, T] = {}

    async def run(name: str, step: Awaitable[T]) -> None:
        try:
            results[name] = await step
        except FAILURES as error:
            failures[name] = str(error) or "timed out"

    await asyncio.gather(*(run(name, step) for name, step in steps.items()))
    return results
