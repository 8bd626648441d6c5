"""The leader's checks of a membership request, in states that a real cluster rarely reaches."""

from unittest.mock import AsyncMock, Mock

import pytest

from cluster import NotJoined, SchemaTooNew, configuration
from cluster.configuration import (
    ADD,
    ADD_REPLICA,
    EXPIRE,
    FORGET,
    REMOVE,
    Configuration,
    MemberChange,
)
from cluster.membership import membership, roles
from cluster.membership.membership import BEHIND_MAX, CHANGE_IN_PROGRESS, VOTERS_CHANGED, Membership
from cluster.membership.membership_messages import Done, Rejection, Remove, SetRole
from cluster.membership.versions import Versions
from cluster.table import Schema
from cluster.transport.handshake import Hello

CONFIGURATION = Configuration(
    voters=frozenset({"1/a", "1/b", "1/c"}),
    replicas=frozenset({"1/replica"}),
    expired=frozenset({"1/expired"}),
    removed=frozenset({"1/removed"}),
)


class Raft:
    """The leader `a`. It records the changes that it is asked to make."""

    member, commit, term = "1/a", BEHIND_MAX + 10, 1
    ready = standing = quorum = accepts = True
    changing = False

    def __init__(self):
        self.configuration, self.changes = CONFIGURATION, []
        self.journal = Mock(identity=Mock(cluster="ours"))
        self.peers = Mock(applied={"1/replica": self.commit})
        self.respond(*self.members)

    members = property(lambda self: self.configuration.members)
    voters = property(lambda self: self.configuration.voters)
    replicas = property(lambda self: self.configuration.replicas)
    alone = property(lambda self: len(self.members) == 1)

    def respond(self, *members):
        self.peers.reachable = lambda: frozenset(members)
        self.peers.responded_since = lambda since: frozenset(members)

    def call(self, work):
        work()

    def change(self, change, done):
        self.changes.append((change.kind, change.member))
        if self.accepts:
            self.configuration = self.configuration.apply(change)
        done(self.accepts)


@pytest.fixture
def raft(monkeypatch):
    monkeypatch.setattr(roles, "RESPONSE_SECONDS", 0)
    monkeypatch.setattr(Membership, "reaches", AsyncMock(return_value=True))
    return Raft()


@pytest.fixture
def node(raft, tmp_path):
    return Mock(
        raft=raft,
        directory=tmp_path,
        replica=False,
        join_refusal="",
        report_to=lambda peer: b"",
        join_challenge=bytes,
        addresses={"1/b": ("b", 1)},
    )


@pytest.fixture
def versions():
    store = Mock(schema=Schema(3, oldest_live=2), schema_number=2, entry_version=2)
    versions = Versions(store, lambda: hello("1/a"), AsyncMock())
    versions.enable_replicas = AsyncMock()
    return versions


@pytest.fixture
def leader(node, versions):
    return Membership(node, versions)


def hello(member="1/new", **fields):
    fields = {"cluster": "ours", "schema": 2, "words": 2, "address": ("new", 1)} | fields
    return Hello(member=member, name=member[2:], version="", **fields)


def test_a_node_promises_only_one_peer_and_only_while_it_can_form_a_cluster(leader, node):
    assert isinstance(leader._promise(hello()), Rejection)
    node.raft, node.replica = None, True
    assert isinstance(leader._promise(hello()), Rejection)
    node.replica = False
    peers = (None, hello("1/old", schema=1), hello(), hello("1/other"), hello())
    replies = [leader._promise(peer) for peer in peers]
    assert [type(reply) for reply in replies] == [Rejection, Rejection, Done, Rejection, Done]


def test_a_join_needs_a_peer_and_a_cluster(leader, node):
    assert leader._join_rejection(hello("1/b", address=("b", 1))) is None
    assert leader._join_rejection(None) is not None
    node.raft = None
    assert leader._join_rejection(hello()) is not None


@pytest.mark.parametrize(
    ("peer", "behind", "reply", "is_added"),
    [
        (hello(), BEHIND_MAX, Done, True),
        (hello(), BEHIND_MAX + 1, Rejection, False),
        (hello("1/b"), 0, Done, False),
        (hello("2/b"), 0, Rejection, False),
        (hello("1/removed"), 0, Rejection, False),
        (hello(words=1), 0, Rejection, False),
        (hello(schema=1), 0, Rejection, False),
        (hello(address=("b", 1)), 0, Rejection, False),
    ],
)
async def test_the_leader_adds_only_an_eligible_peer_as_a_voter(
    leader, raft, peer, behind, reply, is_added
):
    assert type(await leader._add_member(peer, raft.commit - behind)) is reply
    assert raft.changes == [(ADD, peer.member)] * is_added


async def test_the_leader_adds_only_an_eligible_peer_as_a_replica(leader, raft, versions):
    for peer in (hello(cluster="theirs"), hello("1/removed"), hello("2/replica")):
        assert isinstance(await leader._add_replica(raft, peer), Rejection)
    assert await leader._add_replica(raft, hello("1/replica")) == Done()
    assert versions.enable_replicas.called
    assert raft.changes == []
    raft.respond("1/b")  # an unreachable replica can be replaced, but only once it has expired
    raft.accepts = False
    assert isinstance(await leader._add_replica(raft, hello("2/replica")), Rejection)
    assert raft.changes == [(EXPIRE, "1/replica")]


def request_change(leader, raft, action, voters=None):
    if action == "remove":
        return leader._remove(raft, Remove("b", voters))
    name = "b" if action == "demote" else "replica"
    return leader._set_role(raft, SetRole(name, action == "demote", voters))


@pytest.mark.parametrize(
    ("action", "change"),
    [
        ("remove", (REMOVE, "1/b")),
        ("demote", (ADD_REPLICA, "1/b")),
        ("promote", (ADD, "1/replica")),
    ],
)
async def test_a_change_of_voters_is_checked_against_the_current_ones(
    leader, raft, versions, action, change
):
    assert await request_change(leader, raft, action, frozenset({"1/a"})) == VOTERS_CHANGED
    raft.changing = True
    assert await request_change(leader, raft, action) == CHANGE_IN_PROGRESS
    raft.changing = False
    raft.respond("1/b")
    with pytest.raises(NotJoined):
        await request_change(leader, raft, action)

    def respond_during_another_change(since):
        raft.configuration = raft.configuration.apply(MemberChange(FORGET, "1/expired", "", 0))
        return raft.members

    raft.peers.responded_since = respond_during_another_change
    assert await request_change(leader, raft, action) == CHANGE_IN_PROGRESS
    assert raft.changes == []
    raft.respond(*raft.members)
    for _ in range(2):
        assert await request_change(leader, raft, action, CONFIGURATION.voters) == Done()
    assert raft.changes == [change]
    assert versions.enable_replicas.called == (action == "demote")


async def test_the_last_member_and_a_namesake_are_not_removed(leader, raft):
    assert await leader._remove(raft, Remove("b"), hello("2/b")) == Done()
    raft.configuration = Configuration(frozenset({"1/a"}))
    assert "only member" in (await leader._remove(raft, Remove("a"))).why
    assert raft.changes == []


async def test_a_follower_checks_a_removal_before_an_older_leader_receives_it(leader, raft):
    leader._send_to_leader = AsyncMock()
    with pytest.raises(NotJoined, match=VOTERS_CHANGED.why):
        await leader.remove("b", voters=frozenset({"1/a"}))
    raft.respond("1/b")
    with pytest.raises(NotJoined, match="no quorum"):
        await leader.remove("b")
    assert not leader._send_to_leader.called


@pytest.mark.parametrize(("ready", "term"), [(True, 1), (False, 1), (True, 2)])
async def test_a_refused_change_is_certain_only_under_the_same_leadership(
    leader, raft, ready, term
):
    def refuse(change, done):
        raft.ready, raft.term = ready, term
        done(False)

    raft.change = refuse
    reply = await leader._remove(raft, Remove("b"))
    assert membership._may_take_effect(reply) == ((ready, term) != (True, 1))


def test_allowed_membership_changes_depend_on_the_members_state():
    for kind, expected in (
        (ADD, "replica new"),
        (ADD_REPLICA, "a expired new"),
        (REMOVE, "a replica expired"),
        (EXPIRE, "replica"),
        (FORGET, "expired"),
    ):
        names = ("a", "replica", "expired", "removed", "new")
        found = [n for n in names if CONFIGURATION.allows(MemberChange(kind, f"1/{n}", "", 0))]
        assert found == expected.split(), kind


async def test_a_removal_covers_an_expired_replica_with_the_same_name(leader, raft):
    raft.configuration = CONFIGURATION.apply(MemberChange(EXPIRE, "0/b", "", 0))
    raft.accepts = False
    assert isinstance(await leader._remove(raft, Remove("b"), hello("1/c")), Rejection)
    raft.accepts = True
    assert await leader._remove(raft, Remove("b"), hello("1/c")) == Done()
    assert raft.changes == [(REMOVE, "0/b"), (REMOVE, "0/b"), (REMOVE, "1/b")]


async def test_a_change_during_the_lookup_is_not_reported_as_done(leader, raft):
    def call(work):
        raft.configuration = CONFIGURATION.apply(MemberChange(ADD, "1/new", "", 0))
        work()

    raft.call = call
    assert await leader._remove(raft, Remove("new")) == CHANGE_IN_PROGRESS


def test_an_unknown_kind_of_change_stops_the_member():
    with pytest.raises(SchemaTooNew):
        configuration.decode(configuration.encode(MemberChange("future", "1/a", "", 0)))
