"""Copies of a member, rollbacks, and replicas of a restored cluster."""

from __future__ import annotations

import asyncio
import shutil
from pathlib import Path
from typing import Any

import pytest

from cluster import LinkRefused, Node, NoLeader, markers, recover, restore
from cluster.membership import resync
from cluster.membership.connection_manager import ADDRESSES, AddressBook, ConnectionManager
from cluster.membership.membership import SERVICE as MEMBERS
from cluster.transport.raft_connections import RaftConnection
from cluster.transport.streams import RAFT
from tests.cluster.members import FakeDiscovery, Members, peers_of
from tests.cluster.membership.restarts import names, put, restart, short_waits as short_waits
from tests.cluster.tables import Counter
from tests.ports import free_port
from tests.support.polling import eventually


async def save(members: Members, *saved: str) -> None:
    """Stop these members, copy their directories like a volume snapshot, and start them."""
    await asyncio.gather(*(members.nodes[name].close() for name in saved))
    for name in saved:
        shutil.copytree(members.root / name, members.root / f"{name}.saved")
        await restart(members, name)


async def roll_back(members: Members, *saved: str) -> list[Node]:
    await asyncio.gather(*(members.nodes[name].close() for name in saved))
    for name in saved:
        shutil.rmtree(members.root / name)
        shutil.copytree(members.root / f"{name}.saved", members.root / name)
    return [await restart(members, name) for name in saved]


async def resynchronized(members: Members, name: str, **more: Any) -> Node:
    """Wait until a member stops serving, and reopen it as an application does."""
    node = members.nodes[name]
    await eventually(node.reopen_requested.is_set)
    assert "resynchronizing" in node.status().suspended
    assert not any((node.lease_valid(), node.allows_stale_reads(), node.status().quorum))
    node = await restart(members, name, **more)
    await eventually(
        lambda: node.lease_valid() and not (members.root / name / resync.MARKER).exists()
    )
    await node.store.barrier()
    return node


async def start_copy(members: Members, original: str, name: str, *, moved: bool = False) -> Node:
    """Start the saved copy of a member. `moved`: the original's address does not reach it."""
    directory = members.root / f"{original}.saved"
    if moved:
        book = AddressBook(directory / ADDRESSES)
        book.update({members.nodes[original].raft.member: ("127.0.0.1", free_port())})
    running = dict(members.nodes)
    copy = await members.open(name, directory=directory)
    members.nodes = running | {"copy": copy}
    return copy


@pytest.mark.parametrize(("name", "moved"), [("staging", False), ("b", True)])
async def test_a_copy_of_a_running_voter_is_rejected(members, name, moved):
    a, _, c = await members.three()
    await save(members, "b")
    b = members.nodes["b"]
    await put(b, "before")
    await eventually(lambda: all(len(each.raft.peers.reachable()) == 2 for each in (a, b, c)))
    addresses = [each.address for each in a.members()]

    copy = await start_copy(members, "b", name, moved=moved)
    await eventually(lambda: "another process is running as the member b" in copy.suspended)
    await eventually(
        lambda: all(list(each.status().duplicates.values()) == ["b"] for each in (a, c))
    )
    with pytest.raises(NoLeader):
        await copy.store.transact(lambda tx: tx.put(Counter(name="copy", value=1)))
    with pytest.raises(LinkRefused):
        await copy.streams.dial(a.address, RAFT)
    assert [each.address for each in a.members()] == addresses
    assert not b.suspended

    # The copy does not take over while the original restarts, here at a new address.
    b = await members.reopen("b")
    await put(b, "after")
    assert names(a) == {"before", "after"}
    assert not copy.status().quorum


@pytest.mark.parametrize("moved", [False, True])
async def test_a_copy_of_a_sole_voter_does_not_take_its_replica(members, moved):
    replica = await members.join("r", await members.open("a"), replica=True)
    await save(members, "a")
    a = members.nodes["a"]
    await put(a, "one")
    await eventually(lambda: replica.lease_valid() and "one" in names(replica))
    copy = await start_copy(members, "a", "a", moved=moved)
    await eventually(lambda: bool(copy.suspended and replica.status().duplicates))
    assert not copy.leading
    await put(a, "two")
    await replica.store.barrier()
    assert names(replica) == {"one", "two"}
    assert a.suspended == replica.suspended == ""


async def test_a_renamed_copy_does_not_replace_a_stopped_member(members):
    a, b, _ = await members.three()
    await b.close()
    shutil.copytree(members.root / "b", members.root / "b.saved")
    copy = await start_copy(members, "b", "staging")
    assert "belongs to the member b" in copy.suspended
    await eventually(lambda: bool(a.status().duplicates))
    await put(await restart(members, "b"), "one")
    assert (names(a), names(copy)) == ({"one"}, set())


async def test_a_copy_of_a_single_node_runs_under_another_name(members):
    await members.open("a")
    await save(members, "a")
    copy = await start_copy(members, "a", "staging")
    await put(copy, "one")
    assert (names(copy), names(members.nodes["a"])) == ({"one"}, set())
    await members.join("b", copy)
    await copy.close()
    await put(await start_copy(members, "a", "staging"), "it keeps that name in a cluster")


async def test_a_member_returns_while_its_old_connection_is_half_open(members, monkeypatch):
    a = await members.open("a")
    replica = await members.join("r", a, replica=True)
    await eventually(replica.lease_valid)
    member, end, leaked = replica.raft.member, RaftConnection.end, []
    connections = set(replica.raft.carrier._connections.values())

    def power_cut(wire: RaftConnection) -> None:
        if wire in connections:
            leaked.append(wire._socket)
        else:
            end(wire)

    monkeypatch.setattr(RaftConnection, "end", power_cut)
    replica = await members.reopen("r")
    await put(a, "one")
    await eventually(lambda: "one" in names(replica))
    assert leaked
    assert (replica.raft.member, replica.suspended, a.status().duplicates) == (member, "", {})
    for socket in leaked:
        socket.close()


@pytest.mark.parametrize("replica_runs", [True, False])
@pytest.mark.parametrize("voters", [("a",), ("a", "b", "c")])
async def test_a_replica_resynchronizes_after_all_voters_are_rolled_back(
    members, voters, replica_runs
):
    a = (await members.three())[0] if len(voters) == 3 else await members.open("a")
    replica = await members.join("r", a, replica=True, believe_seconds=3600)
    await put(a, "common")
    await save(members, *voters)
    await put(members.nodes["a"], "lost 1", "lost 2", "lost 3")
    await eventually(lambda: "lost 3" in names(replica))
    member, applied = replica.raft.member, replica.store.applied
    if not replica_runs:
        await replica.close()

    a, *_ = await roll_back(members, *voters)
    new = {f"new {number}" for number in range(1 if replica_runs else 8)}
    await put(a, *new)
    if not replica_runs:  # the voters pass the replica's position, and forget the entries
        assert a.store.applied > applied
        for name in voters:
            await members.nodes[name].compact()
        await restart(members, "r", believe_seconds=3600)

    replica = await resynchronized(members, "r")
    assert names(replica) == {"common", *new}
    assert (replica.raft.member, replica.replica) == (member, True)
    [(folder, reason)] = replica.set_aside().items()
    assert "diverged" in reason
    recover(Path(folder), name="old")
    assert "lost 3" in names(await members.open("old", directory=Path(folder), secret=None))


async def test_a_voter_yields_to_a_majority_that_was_rolled_back(members):
    await members.three()
    await save(members, "a", "b")
    for _ in range(4):  # c returns with a later term than the others, which would elect it
        await put(members.nodes["c"], "lost")
        leader = await members.leader(*members.nodes.values())
        await leader.transfer()
    await put(members.nodes["c"], "lost")
    term = members.nodes["c"].raft.term
    await members.nodes["c"].close()
    a, b = await roll_back(members, "a", "b")
    await put(a, "new")

    await restart(members, "c")
    c = await resynchronized(members, "c")
    assert names(a) == names(b) == names(c) == {"new"}
    assert c.raft.term >= term
    await a.close()
    await put(c, "c votes again")


async def test_a_follower_that_was_rolled_back_only_catches_up(members):
    a, _, c = await members.three()
    await save(members, "c")
    await put(a, "one", "two")
    [c] = await roll_back(members, "c")
    await put(a, "three")
    await c.store.barrier()
    assert names(c) == {"one", "two", "three"}
    assert (c.suspended, c.set_aside()) == ("", {})


async def test_a_voter_rolled_back_to_a_single_node_resets_no_majority(members):
    await members.open("a")
    await save(members, "a")
    b = await members.join("b", members.nodes["a"])
    c = await members.join("c", members.nodes["a"])
    await put(b, "one")
    [a] = await roll_back(members, "a")
    await eventually(lambda: b.status().conflicts == c.status().conflicts == ("a",))
    await put(b, "two")
    await eventually(lambda: bool(a.status().conflicts))
    assert a.suspended == b.suspended == c.suspended == ""
    assert names(c) == {"one", "two"}


async def test_a_resynchronizing_voter_keeps_its_vote_and_abstains(members, monkeypatch):
    a, b, c = await members.three()
    await a.transfer("b")
    await put(b, "one")
    journal = c.raft.journal
    before = (journal.identity.member, journal.getCurrentTerm(), journal.getVotedForNodeId())
    await c.resynchronize("a test requested it")
    with monkeypatch.context() as patch:
        patch.setattr(ConnectionManager, "register_link", lambda _, link: link.close())
        c = await restart(members, "c")
        await eventually(lambda: c.has_cluster)
        await asyncio.gather(b.close(), c.close())
    c = await restart(members, "c")
    journal = c.raft.journal
    assert (
        journal.identity.member,
        journal.getCurrentTerm(),
        journal.getVotedForNodeId(),
    ) == before
    await eventually(lambda: a.raft.term >= before[1] + 2)  # it campaigns without success
    assert not any((a.leading, c.leading))

    await restart(members, "b")
    await eventually(lambda: not c.raft.abstains)
    assert names(c) == {"one"}


@pytest.mark.parametrize("how", ["restore", "recover"])
async def test_a_replica_follows_only_a_descendant_of_its_cluster(members, how):
    a = await members.open("a")
    seen = FakeDiscovery()
    replica = await members.join("r", a, replica=True, discovery=seen)
    await put(a, "saved")
    shutil.copytree(await a.snapshot(), members.root / "backup")
    await a.close()

    unrelated = await members.open("unrelated", bind=a.address)
    await seen.rounds(3)
    assert not replica.suspended
    await unrelated.close()

    if how == "restore":
        shutil.rmtree(members.root / "a")
        restore(members.root / "a", members.root / "backup", name="a")
    else:
        recover(members.root / "a", name="a")
    a = await restart(members, "a")
    await put(a, "new")
    replica = await resynchronized(members, "r")
    assert names(replica) == {"saved", "new"}
    assert [(each.name, each.replica) for each in a.members()] == [("a", False), ("r", True)]


async def test_a_removed_voter_does_not_keep_a_replica_from_a_recovered_cluster(members):
    a = await members.open("a")
    b = await members.join("b", a)
    seen = FakeDiscovery()
    replica = await members.join("r", a, replica=True, discovery=seen)
    seen.found = peers_of(b)  # earlier, the replica would also begin to join automatically
    await a.remove("b")
    await eventually(lambda: len(replica.members()) == 2)
    await a.close()

    recover(members.root / "a", name="a")
    await put(await restart(members, "a"), "new")
    assert names(await resynchronized(members, "r")) == {"new"}


async def test_a_replica_whose_name_was_reused_reports_it(members):
    a = await members.open("a")
    old = await members.join("r", a, replica=True)
    await eventually(old.lease_valid)
    await old.close()
    await eventually(lambda: not a.raft.peers.reachable())
    new = await members.join("r", a, replica=True, directory=members.root / "new")
    members.nodes["new"] = new
    await eventually(lambda: new.lease_valid() and bool(a.raft.peers.reachable()))
    old = await members.open("r")
    await eventually(lambda: "a member named r already exists" in old.rejoin_refusal)
    await new.close()
    await eventually(lambda: old.lease_valid() and not old.rejoin_refusal)


async def test_a_renamed_single_node_forms_a_cluster_under_its_new_name(members):
    first = await members.open("first")
    await put(first, "one")
    await first.snapshot()
    await first.close()
    a = await members.open("a", directory=members.root / "first")
    b = await members.join("b", a)
    assert [each.name for each in b.members()] == ["b", "a"]
    await a.leave()
    await put(b, "two")
    assert ([each.name for each in b.members()], names(b)) == (["b"], {"one", "two"})


async def test_a_member_that_an_older_release_let_change_its_name_is_reached_and_leaves(members):
    a = await members.open("a")
    await (await members.join("b", a)).close()
    (members.root / "b" / markers.NAME).unlink()
    b = await members.open("renamed", directory=members.root / "b")
    await put(b, "one")
    async with a.streams.meet("b", MEMBERS) as (peer, _, _):
        assert peer.name == "b"  # objects are sent only to the member with the expected name
    await b.leave()
    await put(a, "two")
    assert [each.name for each in a.members()] == ["a"]


async def test_a_node_that_was_never_added_leaves_without_its_namesake(members):
    a = await members.open("a")
    late = await members.open("b", directory=members.root / "late")
    await late.join(a.address)
    await late.close()
    members.nodes["member"] = await members.join("b", a)
    late = await members.open("b", directory=members.root / "late")
    await eventually(lambda: "a member named b already exists" in late.waits_for)
    await late.leave()
    assert [each.name for each in a.members()] == ["a", "b"]


@pytest.mark.parametrize("resynchronizing", [False, True])
async def test_a_replica_ignores_a_staging_hub_on_its_network(members, resynchronizing):
    a = await members.open("a")
    seen = FakeDiscovery()
    ambient = {"discovery": seen, "discovers_other_clusters": True}
    replica = await members.join("r", a, replica=True, **ambient)
    shutil.copytree(await a.snapshot(), members.root / "backup")
    restore(members.root / "staging", members.root / "backup", name="staging")
    seen.found = peers_of(await members.open("staging"))
    await a.close()
    if resynchronizing:
        await replica.resynchronize("a test requested it")
        replica = await restart(members, "r", **ambient)
    await seen.rounds(6)
    assert not replica.suspended

    await put(await restart(members, "a"), "production")
    await eventually(lambda: replica.has_cluster and "production" in names(replica))


async def test_a_replica_ignores_an_older_copy_of_its_voter(members):
    await members.open("a")
    await save(members, "a")
    a, seen = members.nodes["a"], FakeDiscovery()
    replica = await members.join("r", a, replica=True, discovery=seen)
    seen.found = peers_of(await start_copy(members, "a", "staging"))
    await put(replica, "one", "two")
    await a.close()
    await eventually(lambda: replica.cut_off and any(replica.raft.divergence.conflicts.values()))
    await seen.rounds(3)
    assert not replica.suspended

    await put(await restart(members, "a"), "production")
    await eventually(lambda: "production" in names(replica))
