"""The guards of membership changes: the remaining quorum, outdated plans and unknown outcomes."""

import pytest

from cluster import NotJoined, OutcomeUnknown
from cluster.membership import membership, roles
from cluster.membership.membership import Membership
from cluster.membership.membership_messages import Done, Rejection, Remove
from tests.cluster.tables import increment
from tests.support.polling import eventually


async def test_a_removal_that_would_lose_the_quorum_is_refused(members, monkeypatch):
    a, b, c = await members.three()
    await c.close()
    monkeypatch.setattr(roles, "RESPONSE_SECONDS", 1.0)
    for attempt in (a.leave, b.leave, lambda: a.remove("b"), lambda: b.remove("a")):
        with pytest.raises(NotJoined, match=r"no quorum.*c first"):
            await attempt()
    with pytest.raises(NotJoined, match="no quorum"):  # an older member does not check first
        await b._network.membership._request_change(Remove("b"))
    assert len(a.voter_ids) == 3
    assert (a.removed, b.removed) == (False, False)
    monkeypatch.undo()
    await b.remove("c")
    await b.store.transact(increment, "a")


async def test_a_change_that_was_planned_for_other_voters_is_refused(members):
    a, b, _ = await members.three()
    planned = a.voter_ids
    await a.remove("c", voters=planned)
    with pytest.raises(NotJoined, match="voters changed"):
        await a.demote("b", voters=planned)
    reply = await b._network.membership._exchange(a.address, Remove("b", planned), [])
    assert reply == membership.VOTERS_CHANGED
    assert [each.name for each in a.voters()] == ["a", "b"]


async def test_an_uncommitted_removal_is_neither_done_nor_refused(members, monkeypatch):
    a, _, c = await members.three()

    async def fail_after_the_check(raft, member, action):
        await c.close()

    monkeypatch.setattr(roles, "check_departure", fail_after_the_check)
    monkeypatch.setattr(Membership, "check_departure", lambda *_: a.store.barrier())
    monkeypatch.setattr(membership, "DEADLINE_SECONDS", 2.0)
    with pytest.raises(OutcomeUnknown):
        await a.remove("b")
    await eventually(lambda: len(a.voter_ids) == 2)
    assert await a._network.membership._remove(a.raft, Remove("b")) != Done()


@pytest.mark.parametrize(
    ("first", "error"),
    [
        (None, OutcomeUnknown),
        (membership.NOT_COMMITTED, OutcomeUnknown),
        (membership.CHANGE_IN_PROGRESS, NotJoined),
    ],
    ids=["lost reply", "not committed", "not appended"],
)
async def test_a_rejection_is_definite_only_if_every_attempt_was(
    members, monkeypatch, first, error
):
    a = await members.open("a")
    b = await members.join("b", a)
    await b.store.barrier()
    replies = [Rejection("rejected"), first]

    async def reply(reader, writer, request):
        if (found := replies.pop()) is None:
            raise ConnectionResetError
        return found

    monkeypatch.setattr(membership, "send_request", reply)
    with pytest.raises(error, match="rejected"):
        await b.leave()


CLOSED = "127.0.0.2"
"""The nodes listen only on 127.0.0.1."""


async def test_a_node_becomes_a_voter_only_if_the_leader_can_connect_to_it(members):
    a, b = await members.open("a"), await members.open("b")
    await b.join(a.address)
    b = await members.reopen("b", advertise=CLOSED)
    await eventually(lambda: f"a cannot connect to b at {CLOSED}" in b.waits_for)
    assert len(a.voters()) == 1
    await members.reopen("b")
    await eventually(lambda: len(a.voters()) == 2)


async def test_a_replica_that_accepts_no_connection_is_not_promoted(members):
    a = await members.open("a")
    await members.join("b", a, replica=True, advertise=CLOSED)
    with pytest.raises(NotJoined, match="a cannot connect to b"):
        await a.promote("b")
    assert len(a.voters()) == 1
