"""Partition detection ignores local pauses and elections."""

from __future__ import annotations

import pytest

from cluster.consensus.contact import LEADERLESS_SECONDS, RECONNECT_SECONDS, START_SECONDS, Contact

OTHERS = frozenset({"1/b", "2/c"})
NOBODY: frozenset[str] = frozenset()
TICK = 0.05


class RaftState:
    others = OTHERS
    voters = OTHERS | {"0/a"}


class Member:
    """A member with a manual clock."""

    def __init__(self) -> None:
        self.now = 100.0
        self.contact = Contact(RaftState(), lambda: self.now)

    def advance(
        self, seconds: float, live_peers: frozenset[str], *, has_leader: bool = False
    ) -> bool:
        """Advance the clock in ticks. Return whether the member was cut off at any of them."""
        cut = False
        for _ in range(round(seconds / TICK)):
            self.now += TICK
            lease = self.now + 1 if has_leader else 0.0
            self.contact.update(live_peers, has_leader=has_leader, lease_until=lease)
            cut = cut or self.contact.cut_off
        return cut


@pytest.fixture
def member() -> Member:
    """A member that has been healthy for ten seconds."""
    member = Member()
    assert not member.advance(10, OTHERS, has_leader=True)
    return member


def test_a_member_is_cut_off_only_while_no_majority_is_reachable(member: Member) -> None:
    assert member.advance(1, NOBODY)
    assert member.contact.cut_off
    member.advance(TICK, frozenset({"1/b"}), has_leader=True)
    assert not member.contact.cut_off


def test_a_leaderless_member_is_cut_off_only_after_the_timeout(member: Member) -> None:
    assert not member.advance(LEADERLESS_SECONDS - 1, OTHERS)
    assert member.advance(2, OTHERS)


def test_a_starting_member_has_a_grace_period() -> None:
    member = Member()
    assert not member.advance(START_SECONDS, NOBODY)
    assert member.advance(1, NOBODY)


def test_a_local_pause_is_not_mistaken_for_a_partition(member: Member) -> None:
    member.now += 60
    assert not member.advance(RECONNECT_SECONDS, NOBODY)
    assert not member.advance(1, OTHERS, has_leader=True)
    member.now += 60
    assert member.advance(RECONNECT_SECONDS + 1, NOBODY)


def test_a_lagging_member_is_listed_until_its_stale_reads_expire(member: Member) -> None:
    applied = {"1/b": 7, "2/c": 6}
    assert list(member.contact.stale_members(OTHERS, applied, 7, 60)) == ["c"]
    assert member.contact.stale_members(OTHERS, applied, 6, 60) == {}
    member.advance(50, frozenset({"1/b"}), has_leader=True)
    assert 10 < member.contact.stale_members(OTHERS, applied, 7, 60)["c"] < 15
    member.advance(20, frozenset({"1/b"}), has_leader=True)
    assert member.contact.stale_members(OTHERS, applied, 7, 60) == {}
