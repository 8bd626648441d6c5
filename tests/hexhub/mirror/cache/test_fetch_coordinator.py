"""One member fetches each upstream file for the cluster, with a fallback if it fails."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any, TypeAlias

import pytest

from cluster import Member
from hexhub.errors import HubError, NotFound, Unreachable
from hexhub.mirror.cache import peer_channel
from hexhub.mirror.cache.fetch_coordinator import (
    FetchCoordinator,
    FetchRequest,
    PeerHandlers,
    ValidatedFile,
)
from hexhub.mirror.cache.peer_channel import ACTIVE_S
from hexhub.schema import CachedFile
from hexhub.timings import Timings
from tests.support.clock import ManualClock
from tests.support.loop_time import virtual_loop_time
from tests.support.polling import eventually

NAMES = ("a", "b", "c")
NOW = datetime(2026, 1, 1, tzinfo=UTC)
PATHS = [f"{kind}" for kind in ("names", "versions")] + [f"packages/p{n}" for n in range(20)]
Handler: TypeAlias = Callable[..., Coroutine[Any, Any, None]]


class Wires:
    """Streams between members of one process; those in `dead` do not answer."""

    def __init__(self) -> None:
        self.serving: dict[str, Handler] = {}
        self.dead: set[str] = set()
        self.opened: Counter[str] = Counter()
        self.frames = 0
        self.generation = 0
        """Incremented when hosts are replaced. Earlier streams then drop every reply."""

    def of(self, me: str) -> Any:
        @asynccontextmanager
        async def meet(member: str, service: str) -> AsyncIterator[tuple[Any, Any, Any]]:
            self.opened[member] += 1
            if member in self.dead:
                raise ConnectionRefusedError
            there: asyncio.Queue[bytes | None] = asyncio.Queue()
            back: asyncio.Queue[bytes | None] = asyncio.Queue()

            generation = self.generation

            async def reply(frame: bytes) -> None:
                if generation != self.generation:
                    return
                back.put_nowait(frame)

            serving = asyncio.create_task(
                self.serving[member](
                    SimpleNamespace(name=me), _reader(there), SimpleNamespace(write=reply)
                )
            )

            async def write(frame: bytes) -> None:
                self.frames += 1
                there.put_nowait(frame)

            serving.add_done_callback(lambda _: back.put_nowait(None))
            try:
                yield SimpleNamespace(name=member), _reader(back), SimpleNamespace(write=write)
            finally:
                there.put_nowait(None)
                await serving

        def serve(service: str, handler: Handler) -> None:
            self.serving[me] = handler

        return SimpleNamespace(meet=meet, serve=serve)


def _reader(queue: asyncio.Queue[bytes | None]) -> SimpleNamespace:
    return SimpleNamespace(read=queue.get)


class Cluster:
    """Three members; `error` is what asking the upstream comes to, where it is set."""

    def __init__(self) -> None:
        self.wires = Wires()
        self.clock = ManualClock(Timings(reused_stream_s=3600))
        self.asked: list[tuple[str, str]] = []
        """Which member asked the upstream for which path."""
        self.error: HubError | None = None
        self.gates: dict[str, asyncio.Event] = {}
        self.unreachable: set[str] = set()
        self.members = {
            name: FetchCoordinator(self.wires.of(name), name, self._seen, self.clock)
            for name in NAMES
        }
        for name, member in self.members.items():
            member.serve(PeerHandlers(self._get(name)))

    def _seen(self) -> list[Member]:
        return [
            Member(name=name, role="", reachable=name not in self.unreachable, applied=0, lag=0)
            for name in NAMES
        ]

    def _get(self, name: str) -> Callable[[FetchRequest], Awaitable[ValidatedFile]]:
        async def get(request: FetchRequest) -> ValidatedFile:
            path, newer_than = request.path, request.newer_than
            # Asked for another, it must not ask a third: that could go in circles.
            assert await self.members[name].fetch(path, newer_than) is None
            self.asked.append((name, path))
            if path in self.gates:
                await self.gates[path].wait()
            if self.error is not None:
                raise self.error
            row = CachedFile(
                path=path, checksum=b"1", size=1, upstream="u", etag=None, fetched_at=NOW
            )
            return ValidatedFile(row, NOW, b"content")

        return get


@pytest.fixture
async def cluster() -> AsyncIterator[Cluster]:
    instance = Cluster()
    yield instance
    for member in instance.members.values():
        await member.close()


async def test_all_members_select_the_same_member_to_fetch_a_file(cluster: Cluster) -> None:
    for path in PATHS:
        cluster.asked.clear()
        found = [await cluster.members[name].fetch(path, None) for name in NAMES]
        assert [each.row.path for each in found if each is not None] == [path, path]
        assert len({name for name, _ in cluster.asked}) == 1
    assert set(cluster.wires.opened) == set(NAMES)  # the work is spread


async def test_one_member_fetches_all_files_of_a_package(cluster: Cluster) -> None:
    for path in ("packages/pine", "tarballs/pine-1.0.0.tar", "docs/pine-1.0.0.tar.gz"):
        for name in NAMES:
            await cluster.members[name].fetch(path, None)
    assert len({name for name, _ in cluster.asked}) == 1


async def test_fetches_are_reassigned_from_an_unreachable_member(cluster: Cluster) -> None:
    for path in PATHS:
        await cluster.members["a"].fetch(path, None)
    assert {"b", "c"} == {name for name, _ in cluster.asked}
    cluster.unreachable = {"c"}
    cluster.asked.clear()
    for path in PATHS:
        await cluster.members["a"].fetch(path, None)
    assert {name for name, _ in cluster.asked} == {"b"}


@pytest.mark.parametrize("is_moving", [True, False])
async def test_a_member_is_awaited_for_as_long_as_its_queue_moves(cluster, is_moving):
    cluster.unreachable = {"c"}
    paths = [path for path in PATHS if await cluster.members["a"].fetch(path, None)]
    cluster.gates = {path: asyncio.Event() for path in paths[:4]}
    with virtual_loop_time():
        running = [asyncio.create_task(cluster.members["a"].fetch(e, None)) for e in paths[:4]]
        for gate in cluster.gates.values():
            await asyncio.sleep(cluster.clock.timings.peer_fetch_s * (0.6 if is_moving else 1.1))
            gate.set()
        assert list(map(bool, await asyncio.gather(*running))) == [is_moving] * 4


async def test_a_failed_delegation_falls_back_to_a_direct_fetch(cluster: Cluster) -> None:
    cluster.wires.dead = {"b", "c"}
    assert [await cluster.members["a"].fetch(path, None) for path in PATHS] == [None] * len(PATHS)
    cluster.wires.dead = set()
    cluster.error = Unreachable("no way out from there")
    assert [await cluster.members["a"].fetch(path, None) for path in PATHS] == [None] * len(PATHS)


async def test_not_found_propagates_from_the_fetching_member(cluster: Cluster) -> None:
    cluster.error = NotFound()
    missing = 0
    for path in PATHS:
        try:
            assert await cluster.members["a"].fetch(path, None) is None  # a's own to ask
        except NotFound:
            missing += 1
    assert missing == len(cluster.asked) > 0


async def test_api_requests_are_not_delegated(cluster: Cluster) -> None:
    assert await cluster.members["a"].fetch("api/packages/pine", None) is None
    assert not cluster.wires.opened


@pytest.mark.parametrize("excluded", NAMES)
@pytest.mark.parametrize("reason", [{"replica": True}, {"reachable": False}])
async def test_exactly_one_voter_refreshes_packages(
    cluster: Cluster, excluded: str, reason: dict[str, Any]
) -> None:
    members = [
        replace(each, **reason) if each.name == excluded else each for each in cluster._seen()
    ]
    refreshers = [
        FetchCoordinator(Wires().of(name), name, lambda: members, cluster.clock).is_refresher()
        for name in NAMES
        if name != excluded
    ]
    assert refreshers.count(True) == 1


async def test_a_stream_is_reused(cluster: Cluster) -> None:
    member = cluster.members["a"]
    paths = [path for path in PATHS if member.peer_for(path) == "b"]
    found = [await member.fetch(path, None) for path in paths]
    assert [each and (each.row.path, each.body) for each in found] == [
        (path, b"content") for path in paths
    ]
    assert cluster.wires.opened["b"] == 1
    revalidated = await member.fetch(paths[0], NOW)
    assert revalidated is not None
    assert revalidated.body is None


async def test_a_dead_idle_stream_is_replaced(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    member = cluster.members["a"]
    paths = [path for path in PATHS if member.peer_for(path) == "b"][:3]
    assert all(await asyncio.gather(*(member.fetch(path, None) for path in paths)))
    assert cluster.wires.opened["b"] == 1
    cluster.wires.generation += 1
    with monkeypatch.context() as patch:
        patch.setattr(cluster.clock.timings, "reused_stream_s", 0.01)
        cluster.clock.advance(ACTIVE_S)
        assert await member.fetch(paths[0], None) is not None
    assert all(await asyncio.gather(*(member.fetch(path, None) for path in paths)))
    assert cluster.wires.opened["b"] == 2


async def test_request_to_a_member_that_just_replied_is_not_repeated(cluster: Cluster) -> None:
    cluster.clock.timings.reused_stream_s = 0
    cluster.clock.stop()
    member = cluster.members["a"]
    paths = [path for path in PATHS if member.peer_for(path) == "b"]
    assert all([await member.fetch(path, None) for path in paths])
    assert (cluster.wires.opened["b"], len(cluster.asked)) == (1, len(paths))


async def test_requests_share_a_frame_and_do_not_wait_for_a_slow_one(cluster: Cluster) -> None:
    member = cluster.members["a"]
    slow, *paths = [path for path in PATHS if member.peer_for(path) == "b"]
    cluster.gates[slow] = asyncio.Event()
    waiting = asyncio.create_task(member.fetch(slow, None))
    found = await asyncio.gather(*(member.fetch(path, None) for path in paths))
    assert [each.row.path for each in found] == paths
    assert (waiting.done(), cluster.wires.opened["b"], cluster.wires.frames) == (False, 1, 2)

    cluster.clock.advance(ACTIVE_S)  # a silent stream that echoes the ping stays open
    assert await member.fetch(paths[0], None)
    cluster.gates[slow].set()
    assert ((await waiting).row.path, cluster.wires.opened["b"]) == (slow, 1)


async def test_a_member_serves_a_bounded_number_of_requests(cluster: Cluster, monkeypatch) -> None:
    monkeypatch.setattr(peer_channel, "SERVED_MAX", 2)
    member, gate = cluster.members["a"], asyncio.Event()
    paths = [path for path in PATHS if member.peer_for(path) == "b"]
    cluster.gates = dict.fromkeys(paths, gate)
    fetching = asyncio.gather(*(member.fetch(path, None) for path in paths))
    await eventually(lambda: cluster.asked)
    assert len(cluster.asked) == 2 < len(paths)
    gate.set()
    assert all(await fetching)


async def test_a_failure_or_timeout_affects_only_its_own_request(cluster: Cluster) -> None:
    member = cluster.members["a"]
    slow, path = [path for path in PATHS if member.peer_for(path) == "b"][:2]
    cluster.error = RuntimeError("a bug")
    assert await member.fetch(path, None) is None
    cluster.error, cluster.gates[slow] = None, asyncio.Event()
    cluster.clock.timings.peer_fetch_s = 0.01
    assert await member.fetch(slow, None) is None
    cluster.clock.timings.peer_fetch_s = 3600
    cluster.gates[slow].set()
    assert (await member.fetch(path, None)).row.path == path
    assert cluster.wires.opened["b"] == 1


async def test_a_canceled_fetch_is_reported_without_waiting_for_the_timeout(cluster) -> None:
    member = cluster.members["a"]
    path = next(path for path in PATHS if member.peer_for(path) == "b")
    cluster.clock.timings.peer_fetch_s = 3600
    cluster.error = asyncio.CancelledError()
    assert await member.fetch(path, None) is None


async def test_a_closed_member_ends_the_channel(cluster: Cluster) -> None:
    member = cluster.members["a"]
    path = next(path for path in PATHS if member.peer_for(path) == "b")
    assert await member.fetch(path, None)
    await cluster.members["b"].close()
    assert await member.fetch(path, None) is None
    assert len(cluster.asked) == 1


async def test_waiting_ends_when_the_member_becomes_unreachable(cluster: Cluster) -> None:
    member = cluster.members["a"]
    path = next(path for path in PATHS if member.peer_for(path) == "b")
    cluster.clock.timings.peer_fetch_s, cluster.clock.timings.peer_check_s = 3600, 0.001
    cluster.gates[path] = asyncio.Event()
    fetching = asyncio.create_task(member.fetch(path, None))
    await eventually(lambda: cluster.asked)
    await asyncio.wait([fetching], timeout=0.02)
    assert not fetching.done()
    cluster.unreachable.add("b")
    await eventually(fetching.done)
    assert (fetching.result(), cluster.wires.opened["b"]) == (None, 1)
