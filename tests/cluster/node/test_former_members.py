"""Leaving, removal and draining survive a restart."""

import pytest

from cluster import NotJoined, markers
from cluster.discovery import Peer
from tests.cluster.members import FakeDiscovery, get, peers_of
from tests.cluster.tables import Counter, increment
from tests.support.polling import eventually


async def test_a_node_that_left_is_a_former_member_until_it_joins(members):
    a = await members.open("a")
    b = await members.join("b", a)
    with pytest.raises(NotJoined, match="has not left"):
        b.start_new_cluster()
    await b.leave()
    for _ in range(2):
        b = await members.reopen("b")
        assert b.former_member
    await b.join(a.address)
    b = await members.reopen("b")
    assert not b.former_member


@pytest.mark.parametrize("replica", [False, True])
async def test_a_new_node_cannot_join_a_former_member(members, replica):
    await (await members.join("b", await members.open("a"))).leave()
    b, c = await members.reopen("b"), await members.open("c")
    with pytest.raises(NotJoined, match="b is no longer a member of its cluster"):
        await c.join(b.address, replica=replica)


async def test_discovery_ignores_a_former_member(members):
    a = await members.open("a")
    await a.store.transact(increment, "c")
    await (await members.join("b", a)).leave()
    b = await members.reopen("b")
    seen = FakeDiscovery(b)
    c = await members.open("c", clustering=True, discovery=seen, expect=3)
    await eventually(lambda: bool(c.waits_for) or c.has_cluster)
    assert c.waits_for == "3 fresh nodes, found c"
    seen.found = peers_of(a, b)
    await eventually(lambda: c.has_cluster and get(c, Counter, "c") is not None)


@pytest.mark.parametrize("listed_by", ["name", "address"])
async def test_discovery_does_not_join_the_new_cluster_of_a_former_member_by_mistake(
    members, listed_by
):
    a = await members.open("a")
    b = await members.join("b", a)
    await b.leave()
    b.start_new_cluster()
    b = await members.reopen("b")
    await a.close()
    seen = FakeDiscovery(b)
    seen.found.append(
        Peer("a", "localhost", a.address[1]) if listed_by == "name" else Peer("", *a.address)
    )
    c = await members.open("c", clustering=True, discovery=seen)
    await eventually(lambda: "a response from" in c.waits_for or c.has_cluster)
    assert not c.has_cluster
    seen.found[1] = Peer("not_started_yet", "127.0.0.2", a.address[1])
    await eventually(lambda: c.has_cluster)


async def test_a_removed_node_remembers_its_removal_until_it_starts_a_new_cluster(
    members, monkeypatch
):
    monkeypatch.setattr("cluster.node.maintenance_loop.LOST_SECONDS", 0.3)
    a, b, c = await members.three()
    await c.store.transact(increment, "c")
    await c.close()
    await a.remove("c")
    c = await members.open("c")
    await eventually(lambda: c.former_member)
    await a.close()
    await b.close()
    c = await members.reopen("c")
    assert (c.former_member, c.removed) == (True, True)
    c.start_new_cluster()
    c = await members.reopen("c")
    assert (c.former_member, c.leading, get(c, Counter, "c")) == (False, True, None)


async def test_a_misreported_removal_is_corrected(members, monkeypatch):
    monkeypatch.setattr("cluster.node.maintenance_loop.LOST_SECONDS", 0.3)
    b = await members.join("b", await members.open("a"))
    await eventually(lambda: b.raft.quorum)
    markers.write(b.settings.directory, markers.FORMER_MEMBER, b.raft.member)
    b = await members.reopen("b", bind=b.address)
    assert b.former_member
    await eventually(lambda: not b.former_member)
    assert markers.read(b.settings.directory, markers.FORMER_MEMBER) is None


async def test_leadership_moves_to_a_member_that_is_not_drained(members):
    a, b, c = await members.three()
    await b.drain()
    await a.drain()
    await eventually(lambda: c.raft.ready)
    assert await a.store.transact(increment, "c") == 1
    await c.drain()
    await b.undrain()
    await eventually(lambda: b.raft.ready)
    assert (await members.reopen("a")).drained
    assert not (await members.reopen("b")).drained
