"""Network partitions: the majority stays available, the minority acknowledges nothing, all recover.

Each member has its own network namespace on one bridge. If namespaces cannot be created, each member
runs behind a loopback proxy. The test IDs and the summary name the method; `long` runs both.
"""

from __future__ import annotations

import asyncio
import uuid
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.cluster.chaos.fleet import ANSWER_SECONDS, Clients, Fleet, NoResponse, Refused
from tests.cluster.chaos.nets import Namespaces, Net, Proxies, may_make_namespaces

BRIEFLY = 1.0
"""Seconds for which a question of the short run waits for an answer that must not come."""

Kind = type[Namespaces] | type[Proxies]
Change = Callable[[Any, str], None]


def kinds() -> list[object]:
    """The network to cut in each run, and the other one in a long run."""
    if not may_make_namespaces():
        return [pytest.param(Proxies, id="loopback-proxy")]
    return [
        pytest.param(Namespaces, id="namespaces"),
        pytest.param(Proxies, id="loopback-proxy", marks=pytest.mark.long),
    ]


every_kind = pytest.mark.parametrize("kind", kinds())


@asynccontextmanager
async def cluster(root: Path, kind: Kind) -> AsyncIterator[tuple[Fleet, Net, Clients]]:
    fleet = Fleet(root, 3)
    net: Net = kind(fleet)
    try:
        await net.make()
        await fleet.formed()
        clients = Clients(fleet, 4, 9)
        await clients.wait_for_writes()
        yield fleet, net, clients
        await clients.wait_for_writes()
        await clients.stop()
        await clients.check()
    finally:
        fleet.close()
        await net.remove()


async def lonely(fleet: Fleet, name: str, seconds: float) -> None:
    """A member without a majority: writes and barriers fail, what it knows can be read."""
    await fleet.knows(name, lambda status: not status["quorum"])

    async def refused(*question: str) -> None:
        with pytest.raises((Refused, NoResponse)):
            await fleet.send_request(name, *question, seconds=seconds)

    await asyncio.gather(
        refused("add", "c", "notes", f"lonely {uuid.uuid4()}"), refused("read", "c")
    )
    assert await fleet.send_request(name, "local", "c") > 0
    assert not await fleet.send_request(name, "lease")


async def cut_and_mend(
    fleet: Fleet,
    net: Net,
    clients: Clients,
    change: Change,
    back: Change,
    *,
    leads: bool,
    seconds: float,
) -> None:
    """One member is cut off while it leads, or while another does."""
    leader = await fleet.leader()
    name = leader if leads else next(one for one in fleet.names if one != leader)
    change(net, name)
    try:
        await clients.wait_for_writes()
        await lonely(fleet, name, seconds)
        await clients.wait_for_writes()
    finally:
        back(net, name)
    await clients.wait_for_writes()


async def all_apart(fleet: Fleet, net: Net, clients: Clients) -> None:
    """Nobody has a majority: nothing is acknowledged until they meet again."""
    for name in fleet.names:
        net.cut(name)
    try:
        for name in fleet.names:
            await fleet.knows(name, lambda status: not status["quorum"])
        before = len(clients.acknowledged)
        await asyncio.gather(*(lonely(fleet, name, BRIEFLY) for name in fleet.names))
        assert len(clients.acknowledged) == before
    finally:
        for name in fleet.names:
            net.mend(name)
    await clients.wait_for_writes()


async def flap(fleet: Fleet, net: Net, clients: Clients, times: int) -> None:
    """Whoever leads is cut off for a moment, again and again."""
    for _ in range(times):
        name = await fleet.leader()
        net.cut(name)
        await asyncio.sleep(0.7)
        net.mend(name)
        await clients.wait_for_writes()


@every_kind
async def test_the_cluster_recovers_from_each_kind_of_partition(tmp_path: Path, kind: Kind) -> None:
    async with cluster(tmp_path, kind) as (fleet, net, clients):
        for change, back in ((kind.cut, kind.mend), (kind.block_inbound, kind.unblock_inbound)):
            for leads in (True, False):
                await cut_and_mend(fleet, net, clients, change, back, leads=leads, seconds=BRIEFLY)
                await fleet.formed()
        await all_apart(fleet, net, clients)
        await flap(fleet, net, clients, 2)


@pytest.mark.parametrize("leads", [True, False], ids=["leader", "follower"])
@pytest.mark.parametrize("way", ["off", "deaf"])
@every_kind
async def test_a_partitioned_member_serves_only_local_reads(
    tmp_path: Path, kind: Kind, way: str, leads: bool
) -> None:
    """Its writes and barriers never succeed, even if the caller outwaits the store deadline."""
    change, back = (
        (kind.cut, kind.mend) if way == "off" else (kind.block_inbound, kind.unblock_inbound)
    )
    async with cluster(tmp_path, kind) as (fleet, net, clients):
        await cut_and_mend(fleet, net, clients, change, back, leads=leads, seconds=ANSWER_SECONDS)


@every_kind
async def test_a_flapping_link_loses_no_writes(tmp_path: Path, kind: Kind) -> None:
    async with cluster(tmp_path, kind) as (fleet, net, clients):
        await flap(fleet, net, clients, 10)
