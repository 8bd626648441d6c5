"""Discovery that also finds clones, as mDNS does, follows only members that have moved."""

import asyncio
import shutil

import pytest

from cluster.membership.connection_manager import ADDRESSES, AddressBook
from tests.cluster.members import FakeDiscovery, Members, peers_of
from tests.cluster.membership.restarts import names, put, restart, short_waits as short_waits
from tests.ports import free_port
from tests.support.polling import eventually


def announced(seen):
    return {"discovery": seen, "discovers_other_clusters": True}


async def connected(*nodes):
    await eventually(
        lambda: all(each.raft.neighbors <= each.raft.peers.reachable() for each in nodes)
    )


@pytest.fixture
async def clones(tmp_path):
    found = Members(tmp_path / "clones")
    yield found
    await found.close()


async def clone(members, clones, running):
    """Copy the stopped voters. As behind a firewall, the copies can dial only each other."""
    ids = {name: members.nodes[name].raft.member for name in members.nodes}
    addresses = {member: ("127.0.0.1", free_port()) for member in ids.values()}
    for name in running:
        shutil.copytree(members.root / name, clones.root / name)
        AddressBook(clones.root / name / ADDRESSES).update(addresses)
    return [await clones.open(name, bind=addresses[ids[name]]) for name in running]


@pytest.mark.parametrize(
    ("running", "absent"), [("c", "c"), ("abc", "c"), ("abc", "bc"), ("ab", "abc")]
)
async def test_announced_clones_do_not_replace_absent_members(members, clones, running, absent):
    a, _, _ = await members.three()
    await members.join("r", a, replica=True)
    await put(a, "before")
    await members.close()
    seen = FakeDiscovery(*await clone(members, clones, running))
    for name in set(members.nodes) - set(absent):
        await restart(members, name, **announced(seen))
    await seen.rounds(20)
    for name in absent:
        await restart(members, name, **announced(seen))

    production = list(members.nodes.values())
    await connected(*production)
    await put(members.nodes["c"], "after")
    await eventually(lambda: all("after" in names(each) for each in production))
    addresses = {each.members()[0].address for each in production}
    for node in production:
        assert not node.suspended
        assert {each.address for each in node.members()} == addresses
    assert not any("after" in names(each) for each in clones.nodes.values())


@pytest.mark.parametrize("moved", ["c", "bc", "abc"])
async def test_members_rejoin_at_new_addresses(members, moved):
    seen = FakeDiscovery()
    await members.three(**announced(seen))
    await asyncio.gather(*(members.nodes[name].close() for name in moved))
    for name in moved:
        await members.open(name, **announced(seen))
        await restart(members, name, **announced(seen))  # it must remember that it has moved
    seen.found = peers_of(*members.nodes.values())
    await connected(*members.nodes.values())
    await put(members.nodes["c"], "after")

    await members.close()
    await connected(*[await restart(members, name) for name in "abc"])  # without discovery


async def test_a_moved_member_finds_a_leader_that_joined_in_its_absence(members):
    seen = FakeDiscovery()
    a, _, c = await members.three(**announced(seen))
    await c.close()
    await members.join("d", a, **announced(seen))
    await put(a, "missed")
    await a.transfer("d")
    c = await members.open("c", **announced(seen))
    seen.found = peers_of(*members.nodes.values())
    await eventually(lambda: "missed" in names(c))
