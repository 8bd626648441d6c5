"""Replication, failover, snapshots and membership changes with several members."""

from __future__ import annotations

import asyncio
import os
import socket
import time
from contextlib import ExitStack
from itertools import chain
from typing import Any
from unittest.mock import AsyncMock

import pytest

from cluster import Change, Damaged, LinkRefused, Node, NoLeader, NotJoined, OutcomeUnknown, Schema
from cluster.consensus import contact, snapshots
from cluster.consensus.snapshots import load
from cluster.membership.connection_manager import ConnectionManager
from cluster.membership.membership import PROBE_FAILURES_MAX, Membership
from cluster.membership.membership_messages import NodeState, decode_reply
from cluster.transport.handshake import Link
from cluster.transport.streams import FrameWriter
from tests.cluster.members import SECONDS, FakeDiscovery, Members, get, peers_of, written
from tests.cluster.tables import Counter, Note, increment, put
from tests.support.polling import eventually


async def test_a_single_node_with_data_becomes_the_first_of_three(members: Members) -> None:
    a = await members.open("a")
    await a.store.transact(increment, "c")
    b = await members.join("b", a)
    c = await members.join("c", b)
    assert get(b, Counter, "c") == get(c, Counter, "c") == Counter(name="c", value=1)
    assert {member.name for member in a.members()} == {"a", "b", "c"}
    assert a.status().cluster == b.status().cluster == c.status().cluster
    assert await c.store.transact(increment, "c") == 2


async def test_an_acknowledged_write_is_visible_on_every_member(
    members: Members,
) -> None:
    nodes = await members.three()
    for number in range(30):
        node = nodes[number % 3]
        assert await node.store.transact(increment, "c") == number + 1
        assert [get(one, Counter, "c").value for one in nodes] == [number + 1] * 3


async def test_concurrent_writes_from_all_members_are_serializable(members: Members) -> None:
    nodes = await members.three()

    async def count(at: int) -> list[int]:
        return [await nodes[at].store.transact(increment, "c") for _ in range(20)]

    counted = await asyncio.gather(*(count(at) for at in range(3)))
    assert sorted(chain.from_iterable(counted)) == list(range(1, 61))


async def test_a_slow_member_that_caught_up_sees_every_acknowledged_write(
    members: Members, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Though a member that does not lead hears later of it than the leader, and it is slow."""
    monkeypatch.setattr("cluster.node.node.KNOWN_SECONDS", SECONDS)
    nodes = await members.three()
    leader = await members.leader(*nodes)
    writer, back = [node for node in nodes if node is not leader]
    dial = ConnectionManager._dial

    async def late(mesh: ConnectionManager, member: str, attempt: Any) -> None:
        if leader.raft.member not in (member, mesh._raft.member):
            await asyncio.sleep(1.5)
        await dial(mesh, member, attempt)

    monkeypatch.setattr(ConnectionManager, "_dial", late)
    await back.close()
    back = await members.open(back.settings.name, bind=back.address)
    apply = back.raft.apply

    def slowly(index: int, entry: bytes) -> Any:
        time.sleep(0.03)
        return apply(index, entry)

    monkeypatch.setattr(back.raft, "apply", slowly)
    await back.wait_until_caught_up()
    for _ in range(20):
        assert await writer.store.transact(increment, "c") == get(back, Counter, "c").value


async def test_a_write_waits_for_a_member_that_only_the_leader_reaches(members: Members) -> None:
    a, b, c = await members.three()
    leader = await members.leader(a, b, c)
    writer, other = [node for node in (a, b, c) if node is not leader]
    for node, deaf_to in ((writer, other), (other, writer)):

        def cut_off(node: Node = node, member: str = deaf_to.raft.member) -> None:
            adopt = node.raft.carrier.adopt  # type: ignore[attr-defined]

            def take(link: Link) -> None:
                (Link.close if link.peer.member == member else adopt)(link)

            node.raft.carrier.adopt = take  # type: ignore[attr-defined]
            node.raft.carrier.drop(member)

        node.raft.call(cut_off)
    await eventually(lambda: other.raft.member not in writer.raft.peers.reachable())
    apply = other.raft.apply

    def slowly(index: int, entry: bytes) -> Any:
        time.sleep(0.03)
        return apply(index, entry)

    other.raft.apply = slowly  # type: ignore[method-assign]
    for _ in range(10):
        assert await writer.store.transact(increment, "c") == get(other, Counter, "c").value


async def test_a_write_notifies_subscribers_on_other_members(members: Members) -> None:
    a, b, c = await members.three()
    heard: list[Change] = []
    c.store.subscribe(heard.append)
    await b.store.transact(put, Note(shelf="s", title="t"))
    assert [change.keys for change in heard] == [((Note, ("s", "t")),)]
    del a


async def test_without_a_quorum_writes_fail_and_local_reads_succeed(
    members: Members, monkeypatch: pytest.MonkeyPatch
) -> None:
    a, b, c = await members.three()
    await a.store.transact(increment, "c")
    await b.close()
    await c.close()
    await eventually(lambda: not a.status().quorum)
    monkeypatch.setattr("cluster.store.DEADLINE_SECONDS", 1.0)
    with pytest.raises((NoLeader, OutcomeUnknown)):
        await a.store.transact(increment, "c")
    with pytest.raises(NoLeader):
        await a.store.barrier()
    assert get(a, Counter, "c") == Counter(name="c", value=1)
    assert not a.lease_valid()


async def test_writes_continue_while_the_leader_stops_and_rejoins(members: Members) -> None:
    a, b, c = await members.three()
    await a.store.transact(increment, "c")
    await a.close()
    assert await written(b, increment, "c") == 2
    assert await c.store.transact(increment, "c") == 3
    a = await members.open("a")
    await a.store.barrier()
    assert get(a, Counter, "c").value == 3
    assert await a.store.transact(increment, "c") == 4


async def test_membership_survives_a_restart_of_all_members(members: Members) -> None:
    nodes = await members.three()
    await nodes[0].store.transact(increment, "c")
    ports = [node.address for node in nodes]
    await members.close()
    nodes = tuple(
        [await members.open(name, bind=address) for name, address in zip("abc", ports, strict=True)]
    )  # type: ignore[assignment]
    assert await written(nodes[1], increment, "c") == 2
    assert {member.name for member in nodes[2].members()} == {"a", "b", "c"}


async def test_members_rediscover_each_other_after_all_addresses_change(members: Members) -> None:
    """As pods do: what they remember of one another is wrong, and discovery tells."""
    nodes = await members.three()
    await nodes[0].store.transact(increment, "c")
    await members.close()
    seen = FakeDiscovery()
    with ExitStack() as stack:
        for node in nodes:  # the system could otherwise assign a former port again
            held = stack.enter_context(socket.socket())
            held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            held.bind(node.address)
        moved = [await members.open(name, discovery=seen) for name in "abc"]
    assert {node.address for node in moved}.isdisjoint(node.address for node in nodes)
    seen.found = peers_of(*moved)
    assert await written(moved[1], increment, "c") == 2
    await eventually(lambda: all(len(node.raft.peers.reachable()) == 2 for node in moved))


async def test_the_founding_member_cannot_write_without_a_quorum_after_a_restart(
    members: Members, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With its first command line, and nobody else there (C8)."""
    await members.three()
    await members.close()
    a = await members.open("a", expect=1)
    monkeypatch.setattr("cluster.store.DEADLINE_SECONDS", 2.5)
    with pytest.raises(NoLeader):
        await a.store.transact(increment, "c")


async def test_leadership_can_be_transferred(members: Members) -> None:
    a, b, c = await members.three()
    await (await members.leader(a, b, c)).transfer("b")
    await eventually(lambda: b.raft.ready)
    await c.transfer("c")
    await eventually(lambda: c.raft.ready)
    await a.transfer(None)
    await eventually(lambda: a.raft.ready or b.raft.ready)
    with pytest.raises(NotJoined, match="no member is called x"):
        await a.transfer("x")
    assert await a.store.transact(increment, "c") == 1


async def test_a_transfer_is_repeated_if_another_member_wins_the_election(members, monkeypatch):
    nodes = await members.three()
    leader = await members.leader(*nodes)
    wanted, winner = (each for each in nodes if each is not leader)
    transfer = leader.raft.transfer
    monkeypatch.setattr(leader.raft, "transfer", lambda _, done: transfer(winner.raft.member, done))
    await wanted.transfer(wanted.settings.name)
    assert wanted.leading


async def test_a_transfer_fails_if_the_member_never_leads(members, monkeypatch):
    nodes = await members.three()
    leader = await members.leader(*nodes)
    wanted = next(each for each in nodes if each is not leader)
    monkeypatch.setattr(Membership, "_send_to_leader", AsyncMock())  # another member always wins
    with pytest.raises(NotJoined, match="did not become the leader"):
        await wanted.transfer(wanted.settings.name)


async def test_a_member_that_leaves_restarts_as_an_empty_single_node(members: Members) -> None:
    a, b, c = await members.three()
    await a.store.transact(increment, "c")
    for leaver, rest in ((c, [a, b]), (a, [b])):
        await leaver.leave()
        await eventually(lambda rest=rest: len(rest[0].members()) == len(rest))  # type: ignore[misc]
        assert leaver.status().removed
        await written(rest[-1], increment, "c")
    c = await members.reopen("c")
    assert get(c, Counter, "c") is None
    assert [member.name for member in c.members()] == ["c"]
    assert await c.store.transact(increment, "c") == 1
    with pytest.raises(NotJoined, match="only member"):
        await c.leave()


async def test_a_removed_member_reports_its_removal_and_rejects_writes(
    members: Members, monkeypatch: pytest.MonkeyPatch
) -> None:
    a, b, c = await members.three()
    await a.remove("c")
    await eventually(lambda: c.status().removed)
    assert not c.status().quorum
    monkeypatch.setattr("cluster.store.DEADLINE_SECONDS", 1.0)
    with pytest.raises(NoLeader):
        await c.store.transact(increment, "c")
    assert await b.store.transact(increment, "c") == 1


async def test_a_wiped_member_must_be_removed_before_it_rejoins(members: Members) -> None:
    a, b, c = await members.three()
    await c.close()
    wiped = await members.open("c", directory=members.root / "other")
    with pytest.raises(NotJoined, match="named c already exists"):
        await wiped.join(a.address)
    await written(b, increment, "c")
    await a.remove("c")
    await wiped.join(a.address)
    c = await members.reopen("c", directory=members.root / "other")
    await eventually(lambda: c.raft.standing)
    assert get(c, Counter, "c").value == 1


async def test_a_member_behind_the_journal_is_sent_a_snapshot(members: Members) -> None:
    a, b, c = await members.three()
    heard: list[Change] = []
    address = c.address
    await c.close()
    for number in range(50):
        await a.store.transact(put, Note(shelf="s", title=str(number), text="x" * 1000))
    for node in (a, b):
        await node.snapshot()
        await node.store.transact(increment, "c")
        await node.snapshot()
    c = await members.open("c", bind=address)
    c.store.subscribe(heard.append)
    await eventually(lambda: get(c, Counter, "c") == Counter(name="c", value=2))
    assert any(change.keys is None for change in heard)
    with c.store.view() as view:
        assert view.count(Note, "s") == 50
    await c.store.transact(increment, "c")
    c = await members.reopen("c", bind=address)
    await c.store.barrier()
    assert get(c, Counter, "c").value == 3


def garble(node: Node) -> None:
    """Change a byte in the middle of a member's snapshot: its size and name stay."""
    folder = node.settings.directory / "snapshots"
    meta = load(folder)
    assert meta is not None
    with (folder / meta.file).open("r+b") as file:
        file.seek(meta.size // 2)
        changed = file.read(1)[0] ^ 1
        file.seek(meta.size // 2)
        file.write(bytes([changed]))


async def test_a_follower_rejects_a_damaged_snapshot_and_receives_another(
    members: Members,
) -> None:
    a, b, c = await members.three()
    address = c.address
    await c.close()
    for node in (a, b):
        await node.store.transact(increment, "c")
        await node.snapshot()
        await node.store.transact(increment, "c")
        await node.snapshot()
        garble(node)
    c = await members.open("c", bind=address)
    await eventually(lambda: get(c, Counter, "c") == Counter(name="c", value=4))
    assert await c.store.transact(increment, "c") == 5


async def test_a_join_fails_on_a_damaged_snapshot_and_succeeds_on_retry(
    members: Members, monkeypatch: pytest.MonkeyPatch
) -> None:
    a = await members.open("a")
    # As if the file were damaged after the leader verified it.
    monkeypatch.setattr(a.raft.snapshots, "discard_if_damaged", lambda meta: None)
    await a.store.transact(increment, "c")
    await a.snapshot()
    garble(a)
    b = await members.open("b")
    with pytest.raises(Damaged, match="try again"):
        await b.join(a.address)
    b = await members.reopen("b")
    assert [member.name for member in b.members()] == ["b"]
    await b.join(a.address)
    b = await members.reopen("b")
    await eventually(lambda: b.raft.standing)
    assert get(b, Counter, "c") == Counter(name="c", value=1)


@pytest.mark.parametrize("stalls_at", ["snapshot", "pieces", "entries"])
async def test_a_stalled_copy_is_abandoned_only_when_its_source_stops_responding(
    members: Members, monkeypatch: pytest.MonkeyPatch, stalls_at: str
) -> None:
    a, b = await members.open("a"), await members.open("b")
    stalled, probes, write = asyncio.Event(), 0, FrameWriter.write

    async def stalling_write(self: FrameWriter, content: bytes) -> None:
        nonlocal probes
        probes += stalled.is_set() and isinstance(decode_reply(content), NodeState)
        marker = {"snapshot": b"snap-", "entries": b"Entries"}.get(stalls_at)
        if marker in content[:20] if marker else not content:
            stalled.set()
            await asyncio.Future()
        await write(self, content)

    monkeypatch.setattr(FrameWriter, "write", stalling_write)
    monkeypatch.setattr("cluster.membership.membership.PROBE_SECONDS", 0.01)
    joining = asyncio.create_task(b.join(a.address))
    await eventually(lambda: probes > PROBE_FAILURES_MAX or joining.done())
    assert not joining.done()
    a.streams.suspended = "refuses new connections, and leaves the existing one open"
    with pytest.raises(TimeoutError, match="a stopped responding"):
        await joining


@pytest.mark.release
async def test_corrupt_or_lost_snapshot_chunks_are_resent(
    members: Members, monkeypatch: pytest.MonkeyPatch
) -> None:
    """What the links cannot let happen: the receiver trusts the digest, not them."""
    a, b, c = await members.three()
    address = c.address
    await c.close()
    for number in range(20):
        await a.store.transact(put, Note(shelf="s", title=str(number), text="x" * 50_000))
    for node in (a, b):
        await node.snapshot()
        await node.store.transact(increment, "c")
        await node.snapshot()
    spoiled: list[bytes] = []
    whole = snapshots._piece

    def spoil(sending: Any, content: bytes) -> bytes:
        if len(spoiled) < 2 and sending.number == 2:
            spoiled.append(content)
            if len(spoiled) == 1:
                return whole(sending, bytes(len(content)))
            sending.number += 1
        return whole(sending, content)

    monkeypatch.setattr(snapshots, "_piece", spoil)
    c = await members.open("c", bind=address)
    await eventually(lambda: get(c, Counter, "c") == Counter(name="c", value=2))
    assert len(spoiled) == 2
    with c.store.view() as view:
        assert view.count(Note, "s") == 20


def isolate(node: Node) -> None:
    """End what connects a member with the others, for good."""

    def cut() -> None:
        node.raft.carrier.close()
        node.raft.carrier.adopt = Link.close  # type: ignore[attr-defined]

    node.raft.call(cut)


async def test_a_revocation_waits_for_the_lease_of_a_member_that_is_cut_off(
    members: Members,
) -> None:
    a, b, c = await members.three()
    leader = await members.leader(a, b, c)
    cut = next(node for node in (a, b, c) if node is not leader)
    await eventually(cut.lease_valid)

    isolate(cut)
    await leader.store.revoke(put, Note(shelf="s", title="revoked"))
    assert not cut.lease_valid() or get(cut, Note, "s", "revoked") is not None


async def test_a_partitioned_member_rejects_writes_and_limits_stale_reads(
    members: Members, monkeypatch: pytest.MonkeyPatch
) -> None:
    a, b, c = await members.three(believe_seconds=SECONDS)
    leader = await members.leader(a, b, c)
    cut, other = (node for node in (a, b, c) if node is not leader)
    await eventually(cut.lease_valid)
    assert not any(node.cut_off or node.allows_stale_reads() for node in (a, b, c))
    revoked: list[int] = []
    other.store.on_revoked = revoked.append
    await other.store.revoke(put, Note(shelf="s", title="while all hear it"))
    assert other.stale_members(revoked.pop()) == {}

    isolate(cut)
    await eventually(lambda: cut.cut_off)
    with monkeypatch.context() as patch:
        patch.setattr("cluster.store.DEADLINE_SECONDS", 10 * SECONDS)  # it does not wait for this
        for requested in (
            cut.store.barrier(),
            cut.store.transact(put, Note(shelf="s", title="no")),
        ):
            with pytest.raises(NoLeader):
                await asyncio.wait_for(requested, SECONDS)
    assert cut.allows_stale_reads()
    await other.store.revoke(put, Note(shelf="s", title="revoked"))
    late = other.stale_members(revoked.pop())
    assert list(late) == [cut.settings.name]
    assert get(cut, Note, "s", "revoked") is None
    reported_deadline = time.monotonic() + late[cut.settings.name]
    contact = cut.raft.contact
    assert contact.current_until + SECONDS <= reported_deadline, (
        "it would go on for longer than others say"
    )
    contact.current_until = time.monotonic() - SECONDS
    assert not cut.allows_stale_reads()
    assert not leader.cut_off
    assert not other.cut_off


async def test_the_time_of_the_last_quorum_contact_survives_a_restart(
    members: Members, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(contact, "START_SECONDS", 0.5)
    a, b, c = await members.three(believe_seconds=60)
    await eventually((members.root / "a" / "contact").exists)
    for node in (b, c):
        await node.close()
    a = await members.reopen("a", believe_seconds=60)
    await eventually(lambda: a.cut_off)
    assert a.allows_stale_reads()
    for heard_at in (time.time() - 100, time.time() + 100):  # long ago, or the clock was set back
        await a.close()
        os.utime(members.root / "a" / "contact", (heard_at, heard_at))
        a = await members.open("a", believe_seconds=60)
        await eventually(lambda a=a: a.cut_off)  # type: ignore[misc]
        assert not a.allows_stale_reads()


@pytest.mark.parametrize("changed", ["secret", "name", "schema", "address"])
async def test_a_join_with_a_wrong_secret_name_or_schema_is_refused(
    members: Members, changed: str
) -> None:
    a = await members.open("a")
    if changed == "secret":
        b = await members.open("b", secret=b"another secret than theirs")
        with pytest.raises(LinkRefused, match="secret"):
            await b.join(a.address)
    elif changed == "name":
        b = await members.open("a", directory=members.root / "b")
        members.nodes["first"] = a
        with pytest.raises(NotJoined, match="names must differ"):
            await b.join(a.address)
    elif changed == "address":
        b = await members.open("b", advertise="localhost")
        a._network.book.update({a.raft.member: b.address})
        with pytest.raises(NotJoined, match=r"b advertises .*, which a already uses"):
            await b.join(a.address)
    else:
        newer = await members.open("newer", schema=Schema(number=2))
        b = await members.open("b")
        with pytest.raises(NotJoined, match="upgrade b"):
            await b.join(newer.address)
    await b.store.barrier()
