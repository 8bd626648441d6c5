"""Read replicas on real nodes: joining, role changes, leases, expiry and recovery."""

import asyncio
import shutil
import time
from unittest.mock import Mock, patch

import msgspec
import pytest

import cluster
from cluster import NoLeader, NotJoined, Schema, SchemaTooNew
from cluster.consensus import contact, snapshots
from cluster.consensus.replica_feed import ReplicaFeed
from cluster.membership import roles, versions
from cluster.membership.membership import Membership
from cluster.node import maintenance_loop
from cluster.storage import log_entries
from tests.cluster.members import FakeDiscovery, get, known, peers_of, written
from tests.cluster.network import SlowNetwork
from tests.cluster.tables import Counter, Note, increment, put
from tests.support.polling import eventually


@pytest.fixture(autouse=True)
def _short_intervals(monkeypatch):
    monkeypatch.setattr("cluster.node.maintenance_loop.WATCH_SECONDS", 0.05)
    monkeypatch.setattr("cluster.node.maintenance_loop.LOST_SECONDS", 0.3)


@pytest.fixture
async def network(members, monkeypatch):
    """The network of the node named r."""
    relays = SlowNetwork(monkeypatch, members, "r")
    yield relays
    await members.close()
    await relays.close()


async def add_replica(members, voter, name="r", **settings):
    node = await members.open(name, replica=True, discovery=known(voter), **settings)
    await eventually(lambda: node.status().role == "replica" and node.lease_valid())
    return node


def roles_on(node):
    return {member.name: member.role for member in node.members()}


def count(node):
    row = get(node, Counter, "c")
    return row.value if row else 0


def withhold_entries(patch):
    """Make replicas lag, while they stay reachable."""
    patch.setattr(ReplicaFeed, "_next_batch", lambda feed, progress: [])


async def test_replicas_follow_the_log_and_forward_writes(members):
    a = await members.open("a", believe_seconds=60)
    r = await add_replica(members, a, believe_seconds=60)
    s = await add_replica(members, r, "s")
    assert await r.store.revoke(increment, "c") == 1
    assert (count(r), count(a), count(s)) == (1, 1, 1)
    assert r.stale_members(r.store.applied) == {}
    await a.store.transact(increment, "c")
    await s.store.barrier()
    assert count(s) == 2
    for node in (a, r, s):
        assert roles_on(node) == {"a": "leader", "r": "replica", "s": "replica"}
        assert [member.name for member in node.voters()] == ["a"]
    await eventually(lambda: all(member.reachable and not member.lag for member in r.members()))
    assert not r.raft.has_wire(s.raft.member)


async def test_the_log_decides_the_role_after_a_restart(members):
    a, r = await members.open("a"), await members.open("r")
    await r.join(a.address, replica=True)
    r = await members.reopen("r")
    assert r.replica
    await eventually(lambda: r.status().role == "replica")
    await r.snapshot()
    r = await members.reopen("r")
    assert r.status().role == "replica"
    await r.promote("r")
    await a.promote("r")
    r = await members.reopen("r", replica=True)
    assert not r.replica
    assert len(a.voters()) == len(r.voters()) == 2


async def test_a_leader_is_demoted_but_the_last_voter_is_not(members):
    a = await members.open("a")
    b = await members.join("b", a)
    await eventually(lambda: b.lease_valid() and a.members()[1].reachable)
    await a.demote("a")
    assert roles_on(a) == {"a": "replica", "b": "leader"}
    assert await a.store.transact(increment, "c") == 1
    for request in (lambda: a.demote("b"), lambda: a.remove("b"), b.leave, b.transfer):
        with pytest.raises(NotJoined, match="only voter"):
            await request()
    with pytest.raises(NotJoined, match="a is a replica and cannot lead"):
        await b.transfer("a")
    with pytest.raises(NotJoined, match="no member is called x"):
        await b.promote("x")
    await a.leave()
    assert roles_on(b) == {"b": "leader"}


async def test_a_demotion_that_would_lose_the_quorum_is_refused(members, monkeypatch):
    a, _, c = await members.three()
    await c.close()
    monkeypatch.setattr(roles, "RESPONSE_SECONDS", 0.2)
    with pytest.raises(NotJoined, match=r"no quorum\. Start or remove c first"):
        await a.demote("b")


async def test_a_lagging_replica_delays_no_write_and_is_not_promoted(members, monkeypatch):
    a = await members.open("a")
    b = await members.join("b", a)
    r = await add_replica(members, a)
    withhold_entries(monkeypatch)
    for node in (a, b):
        await written(node, increment, "c")
        assert node.store._peer_index > r.store.applied
    await eventually(lambda: r.members()[0].lag == a.members()[2].lag == 2)
    monkeypatch.setattr(roles, "RESPONSE_SECONDS", 0.3)
    with pytest.raises(NotJoined, match="cannot promote r"):
        await b.promote("r")


@pytest.mark.parametrize("removed", [False, True])
async def test_a_sole_voter_waits_for_the_lease_of_its_replica(members, monkeypatch, removed):
    a = await members.open("a")
    r = await add_replica(members, a)
    withhold_entries(monkeypatch)
    if removed:
        await a.remove("r")
    await a.store.revoke(increment, "c")
    assert (count(r), r.lease_valid()) == (0, False)
    assert r.staleness > 0


async def test_a_sole_voter_works_without_its_replica_which_returns_by_snapshot(members):
    a = await members.open("a")
    await (await add_replica(members, a)).close()
    a = await members.reopen("a", bind=a.address)
    assert a.lease_valid()
    assert a.status().quorum
    for at in range(5):
        await a.store.transact(put, Note(shelf="s", title=str(at), text="x" * 600_000))
    await a.compact()
    assert len(a.raft.journal) == 2
    r = await members.open("r")
    await r.wait_until_caught_up()
    assert get(r, Note, "s", "4")
    assert roles_on(await members.reopen("r"))["r"] == "replica"


@pytest.mark.release
async def test_replicas_do_not_keep_a_minority_in_power(members):
    a = await members.open("a")
    b = await members.join("b", a)
    nodes = [a, await add_replica(members, a), await add_replica(members, a, "s")]
    await b.close()
    await eventually(lambda: all(node.cut_off and not node.status().quorum for node in nodes))
    await eventually(lambda: not a.leading)
    for node in nodes:
        assert not node.lease_valid()
        assert not node.raft.peers.may_campaign() or node.replica
        with pytest.raises(NoLeader):
            await node.store.transact(increment, "c")


async def test_a_replica_neither_forms_a_cluster_nor_counts_toward_expect(members):
    seen = FakeDiscovery()
    first = await members.open("0", replica=True, discovery=seen)
    last = await members.open("z", replica=True, discovery=seen)
    a = await members.open("a", clustering=True, expect=2, discovery=seen)
    seen.found = peers_of(first, last, a)
    await seen.rounds(7)
    assert not any(node.has_cluster for node in (first, last, a))
    assert first.staleness is None
    b = await members.open("b", clustering=True, expect=2, discovery=seen)
    seen.found += peers_of(b)
    await eventually(lambda: len(a.members()) == 4)
    assert [member.name for member in a.voters()] == ["a", "b"]
    with pytest.raises(NotJoined, match="a replica needs the cluster secret"):
        await members.open("x", replica=True, secret=None)


@pytest.mark.parametrize("compacted", [False, pytest.param(True, marks=pytest.mark.release)])
async def test_a_partitioned_replica_expires_stays_reported_and_rejoins(
    members, network, compacted
):
    a = await members.open("a", replica_expiry_seconds=0.3, believe_seconds=600)
    r = await add_replica(members, a, believe_seconds=600)
    network.flowing.clear()
    await eventually(lambda: a.expired_replicas() == ("r",) and r.allows_stale_reads())
    await a.store.revoke(increment, "c")
    if compacted:
        await a.snapshot()
        a = await members.reopen("a", bind=a.address, believe_seconds=600)
    assert roles_on(a) == {"a": "leader"}
    remaining = a.stale_members(a.store.applied)["r"]
    assert remaining >= 600 - r.staleness
    network.flowing.set()
    await eventually(lambda: count(r) == 1 and r.lease_valid())
    assert roles_on(a) == roles_on(r) == {"a": "leader", "r": "replica"}
    assert not r.former_member


@pytest.mark.release
async def test_a_voter_that_missed_its_demotion_and_expiry_returns_as_a_replica(members):
    a, b, c = await members.three(replica_expiry_seconds=0.3)
    await a.demote("b")
    await a.promote("b")
    await c.store.barrier()
    await c.close()
    await b.demote("c")
    await eventually(lambda: c.raft.member not in a.raft.configuration.tracked)
    c = await members.open("c")
    await eventually(lambda: c.status().role == "replica" and c.lease_valid())
    assert roles_on(a)["c"] == "replica"


@pytest.mark.parametrize("expired", [False, pytest.param(True, marks=pytest.mark.release)])
async def test_a_removed_replica_does_not_rejoin(members, expired):
    a = await members.open("a", replica_expiry_seconds=0.3 * expired, believe_seconds=600)
    await (await add_replica(members, a)).close()
    await eventually(lambda: bool(a.expired_replicas()) == expired)
    await a.remove("r")
    for _ in range(3):
        await a.store.transact(increment, "c")
    await a.snapshot()
    a = await members.reopen("a", bind=a.address)
    r = await members.open("r", replica=True, discovery=known(a))
    await eventually(lambda: r.removed)
    with pytest.raises(NotJoined, match="r was removed"):
        await r._network.membership.rejoin(r.raft, a.address)
    assert roles_on(a) == {"a": "leader"}


async def forget_replica(members, leader):
    """Add the replica r, and stop it until the leader no longer lists it as expired."""
    await (await add_replica(members, leader)).close()
    await eventually(lambda: leader.raft.configuration.forgotten and not leader.raft.changing)
    assert leader.expired_replicas() == ()


@pytest.mark.release
async def test_a_forgotten_replica_can_be_removed_after_a_restart(members):
    a = await members.open("a", replica_expiry_seconds=0.3)
    await forget_replica(members, a)
    for _ in range(3):
        await a.store.transact(increment, "c")
    await a.snapshot()
    a = await members.reopen("a", bind=a.address)
    assert a.removable_names() == {"a", "r"}
    await a.remove("r")
    assert a.removable_names() == {"a"}
    r = await members.open("r", replica=True, discovery=known(a))
    await eventually(lambda: r.removed)
    assert roles_on(a) == {"a": "leader"}


@pytest.mark.release
async def test_a_removal_fails_if_the_leader_has_no_record_of_the_replica(members):
    a = await members.open("a", replica_expiry_seconds=0.3)
    b = await members.join("b", a)
    await forget_replica(members, a)
    await b.store.barrier()
    a.raft.configuration = msgspec.structs.replace(a.raft.configuration, forgotten=())
    with pytest.raises(NotJoined, match="transfer leadership to b"):
        await b.remove("r")
    await b.transfer("b")
    await b.remove("r")
    assert b.removable_names() == {"a", "b"}


async def test_a_wiped_replica_reuses_its_name_only_once_it_is_unreachable(members, tmp_path):
    a = await members.open("a")
    old = await add_replica(members, a)
    twin = await members.open("r", replica=True, directory=tmp_path / "twin")
    with pytest.raises(NotJoined, match="named r already exists"):
        await twin.join(a.address)
    await twin.close()
    await old.close()
    shutil.rmtree(old.settings.directory)
    new = await add_replica(members, a, bind=old.address)
    assert a.raft.replicas == {new.raft.member} != {old.raft.member}


@pytest.mark.release
async def test_the_reused_address_of_an_absent_replica_is_not_dialed(members):
    a = await members.open("a")
    old = await add_replica(members, a)
    await old.close()
    await add_replica(members, a, "s", bind=old.address)
    assert await a._network.mesh._candidate_addresses(old.raft.member, 0) == []


@pytest.mark.release
async def test_a_replica_returns_at_a_new_address_after_all_voters_were_replaced(members):
    a = await members.open("a")
    await (await add_replica(members, a)).close()
    b = await members.join("b", a)
    await a.leave()
    await a.close()
    r = await members.open("r", discovery=known(b))
    await eventually(r.lease_valid)
    assert roles_on(r) == {"b": "leader", "r": "replica"}


async def test_recover_turns_a_replica_into_the_only_voter(members):
    a = await members.open("a")
    await add_replica(members, a, "s")
    r = await add_replica(members, a)
    await r.snapshot()
    await r.store.transact(increment, "c")
    await members.close()
    assert cluster.members_on_disk(r.settings.directory) == ("a", "r", "s")
    assert cluster.replicas_on_disk(r.settings.directory) == ("r", "s")
    cluster.recover(r.settings.directory, name="r")
    r = await members.open("r", replica=True)
    assert await r.store.transact(increment, "c") == 2
    assert roles_on(r) == {"r": "leader"}
    s = await members.open("s")
    with pytest.raises(NotJoined, match="another cluster"):
        await s._network.membership.rejoin(s.raft, r.address)


async def test_older_programs_are_excluded_only_by_the_first_replica(members, monkeypatch):
    a = await members.open("a")
    assert a.store.entry_version == 1
    await add_replica(members, a)
    assert snapshots.load(await a.snapshot()).members == (a.raft.member,)
    await members.close()
    monkeypatch.setattr(log_entries, "VERSION", 1)
    for name in "ar":
        with pytest.raises(SchemaTooNew):
            await members.open(name)


@pytest.mark.release
async def test_only_a_running_replica_postpones_a_migration(members, monkeypatch):
    old, new = Schema(number=1), Schema(number=2)
    new.migration(2)(lambda tx: None)
    a = await members.open("a", old)
    r = await add_replica(members, a, schema=old)
    a = await members.reopen("a", schema=new, bind=a.address)
    await eventually(lambda: a.members()[1].reachable)
    await a._maintenance._raise_versions(a.raft, a._rows, a.raft.members)
    assert a.store.schema_number == 1
    monkeypatch.setattr(versions, "REPLICA_GRACE_SECONDS", 0.1)
    await r.close()
    await eventually(lambda: a.store.schema_number == 2)
    r = await members.open("r", old)
    await eventually(lambda: any("upgrade r" in why for why in r.status().refused.values()))
    assert r.store.schema_number == 1
    r = await members.reopen("r", schema=new)
    await eventually(lambda: r.store.schema_number == 2)


@pytest.mark.release
@pytest.mark.parametrize("is_upgrade_queued", [False, True])
async def test_a_migration_waits_for_the_handover_of_the_last_older_member(
    members, monkeypatch, is_upgrade_queued
):
    async def change_before_an_upgrade(*arguments, change=Membership._change):
        await eventually(lambda: a._versions.lock._waiters)
        return await change(*arguments)

    async def wait_for_maintenance():
        with patch.object(a._maintenance, "_expire_replicas") as step:
            await eventually(lambda: step.call_count >= 3)

    old, new = Schema(number=1), Schema(number=2)
    new.migration(2)(lambda tx: None)
    a = await members.open("a", old)
    r = await add_replica(members, a, schema=old)
    await a.promote("r")
    a = await members.reopen("a", schema=new, bind=a.address)
    await members.leader(a, r)
    monkeypatch.setattr(maintenance_loop, "DEPARTURE_SECONDS", 3600)
    if is_upgrade_queued:
        monkeypatch.setattr(Membership, "_change", change_before_an_upgrade)
    await r.leave()
    await wait_for_maintenance()
    assert a.store.schema_number == 1
    a._maintenance._loop = Mock(time=lambda: time.monotonic() + 3600)
    await eventually(lambda: a.store.schema_number == 2)


@pytest.mark.release
async def test_a_replica_works_with_100_ms_of_delay(members, network):
    network.delay = 0.1
    a, b, c = await members.three()
    r = await add_replica(members, b)
    writes = [node.store.transact(increment, "c") for node in (r, a, b) * 5]
    assert sorted(await asyncio.gather(*writes)) == list(range(1, 16))
    await b.store.revoke(increment, "c")
    assert count(r) == 16 or not r.lease_valid()
    assert await r.store.revoke(increment, "c") == count(r) == count(c) == 17
    await r.close()
    for at in range(20):
        await a.store.transact(put, Note(shelf="s", title=str(at), text="x" * 600_000))
        if at == 10:
            await asyncio.gather(b.snapshot(), c.snapshot())
    await a.close()
    r = await members.open("r")
    await eventually(r.lease_valid)
    assert get(r, Note, "s", "19")
    await r.promote("r")
    assert not r.replica


async def test_a_replica_allows_stale_reads_until_it_has_caught_up(members, monkeypatch):
    monkeypatch.setattr(contact, "LEADERLESS_SECONDS", 0.3)
    a = await members.open("a", believe_seconds=600)
    r = await add_replica(members, a, believe_seconds=600)
    with monkeypatch.context() as patch:
        withhold_entries(patch)
        await a.store.revoke(increment, "c")
        assert list(a.stale_members(a.store.applied)) == ["r"]
        await eventually(lambda: r.allows_stale_reads() and not r.cut_off)
    await eventually(lambda: not r.allows_stale_reads())
    assert count(r) == 1
