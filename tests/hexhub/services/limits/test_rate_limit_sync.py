"""Members exchange their rate limit counts."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any

import pytest

from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.operations import networks
from hexhub.formats.configuration.rate_limits import RateLimits
from hexhub.runtime.task_runner import TaskRunner
from hexhub.services.limits.rate_limit_sync import SILENT_S, SYNC_INTERVAL_S, LimitExchange
from hexhub.services.limits.rate_limits import WINDOW_S, Limits, MemberCounts
from tests.hexhub.hubs import TestHub


@dataclass(frozen=True)
class Member:
    name: str
    reachable: bool = True
    replica: bool = False


class Stream:
    """Both ends of a stream of frames."""

    def __init__(self) -> None:
        self.frames: asyncio.Queue[bytes | None] = asyncio.Queue()

    async def read(self) -> bytes | None:
        return await self.frames.get()

    async def write(self, frame: bytes) -> None:
        await self.frames.put(frame)


class Streams:
    """The streams of two members in one process."""

    def __init__(self, me: str, others: dict[str, Streams]) -> None:
        self.me = me
        self.others = others
        self.handlers: dict[str, Any] = {}
        others[me] = self

    def serve(self, name: str, handler: Any) -> None:
        self.handlers[name] = handler

    @asynccontextmanager
    async def open(self, member: str, name: str) -> AsyncIterator[tuple[Stream, Stream]]:
        there = Stream()
        handler = self.others[member].handlers[name](Member(self.me), there, Stream())
        task = asyncio.get_running_loop().create_task(handler)
        try:
            yield Stream(), there
        finally:
            await there.frames.put(None)
            await task


@pytest.fixture
def limits(hub: TestHub) -> list[Limits]:
    """The limits of two nodes."""
    return [Limits(hub.hub.store, RateLimits(ip=5)) for _ in range(2)]


def remaining(limits: Limits, hub: TestHub, ip: str = "192.0.2.7") -> int:
    counted = limits.count(ip, None, None, hub.hub.now())
    assert counted is not None
    return counted.remaining


async def test_counts_of_another_node_are_added(hub: TestHub, limits: list[Limits]) -> None:
    here, there = limits
    assert [remaining(there, hub) for _ in range(3)] == [4, 3, 2]

    here.update_peer_counts("there", there.own_counts())
    here.update_peer_counts("there", there.own_counts())

    assert remaining(here, hub) == 1
    assert remaining(here, hub, "192.0.2.8") == 4


async def test_peer_counts_from_another_window_are_ignored(
    hub: TestHub, limits: list[Limits]
) -> None:
    here, there = limits
    remaining(there, hub)
    counts = there.own_counts()
    here.update_peer_counts("there", MemberCounts(counts.window - 1, counts.counts))

    assert remaining(here, hub) == 4


async def test_members_exchange_their_counts_in_the_background(
    hub: TestHub, limits: list[Limits]
) -> None:
    both: dict[str, Streams] = {}
    members = (Member("one"), Member("two"))
    heard = asyncio.Event()

    class Hearing(Limits):
        def update_peer_counts(self, member: str, counts: MemberCounts) -> None:
            super().update_peer_counts(member, counts)
            if counts.counts:
                heard.set()

    one, two = limits[0], Hearing(hub.hub.store, RateLimits(ip=5))
    remaining(one, hub)
    exchanges = [
        LimitExchange(Streams(name, both), name, lambda: members, counted)  # type: ignore[arg-type, return-value]
        for name, counted in (("one", one), ("two", two))
    ]
    async with TaskRunner().running(each.task() for each in exchanges):
        async with asyncio.timeout(120):
            await heard.wait()

    assert remaining(two, hub) == 3


async def test_counts_are_sent_every_second_only_while_they_apply(hub, limits) -> None:
    both: dict[str, Streams] = {}
    received = []
    limits[1].update_peer_counts = lambda member, counts: received.append(counts)
    members = (Member("one"), Member("two"))
    sender, _ = (
        LimitExchange(Streams(name, both), name, lambda: members, counted).task()
        for name, counted in zip(("one", "two"), limits, strict=True)
    )

    async def run(times):
        received.clear()
        for _ in range(times):
            await sender.step()
            for _ in range(10):
                await asyncio.sleep(0)

    async with sender.resources():
        await run(WINDOW_S + 10)
        await run(int(SILENT_S / SYNC_INTERVAL_S))
        assert len(received) == 3
        remaining(limits[0], hub)
        await run(WINDOW_S)
        assert received == [limits[0].own_counts()] * WINDOW_S


async def test_a_blocked_ip_address_gets_no_cached_response(hub: TestHub) -> None:
    for _ in range(3):
        assert (await hub.nobody.get("/public_key")).status == 200
        assert (await hub.nobody.get("/names")).status == 200
    await hub.hub.store.transact(networks.put, OPERATOR, "127.0.0.1", "blocked", "", hub.hub.now())

    assert (await hub.nobody.get("/names")).status == 403
