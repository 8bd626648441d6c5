"""An idle member sends fewer pings, but never fewer of those that leases and elections need."""

from collections import Counter
from types import SimpleNamespace

import pytest

from cluster.consensus.peers import PING_SECONDS, Peers

LEADER, FOLLOWER = "1/a", "2/b"


class Member:
    def __init__(self, *, leading=False):
        self.now, self.pings = 100.0, Counter()
        others = frozenset({LEADER, FOLLOWER})
        raft = SimpleNamespace(
            leading=leading, leader=LEADER, term=1, applied=0, others=others, neighbors=others
        )
        raft.known = others
        self.peers = Peers(raft, self._send, lambda: self.now)
        self.peers.tick()

    def _send(self, member, message):
        self.pings[member] += message["type"] == "ping"

    def run(self, heartbeats, *, idle, period=PING_SECONDS + 0.001):
        self.pings.clear()
        for _ in range(heartbeats):
            self.now += period
            self.peers.tick(idle=idle)
        return +self.pings


@pytest.mark.parametrize("period", [0.09, 0.101])
def test_an_idle_follower_renews_its_lease_with_every_heartbeat(period):
    assert Member().run(30, idle=True, period=period) == {LEADER: 30, FOLLOWER: 10}


def test_an_idle_leader_pings_every_voter():
    assert Member(leading=True).run(30, idle=True) == {LEADER: 30, FOLLOWER: 30}


def test_pre_votes_resume_when_a_heartbeat_is_late():
    member = Member()
    member.peers.record_heartbeat()
    member.run(1, idle=True)
    assert member.peers.seconds_until_heartbeat_is_late() > 0
    member.now += PING_SECONDS
    assert member.peers.seconds_until_heartbeat_is_late() < 0
    assert member.run(5, idle=False) == {LEADER: 5, FOLLOWER: 5}


def test_a_caller_that_awaits_a_response_does_not_wait_for_the_slower_pings():
    member = Member()
    assert member.peers.responded_since(member.now) == frozenset()
    assert member.run(1, idle=True) == {LEADER: 1, FOLLOWER: 1}
    assert member.run(1, idle=True) == {LEADER: 1}
