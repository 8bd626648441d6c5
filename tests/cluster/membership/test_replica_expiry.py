"""When the leader expires and forgets an absent replica."""

from cluster.configuration import (
    ADD,
    ADD_REPLICA,
    EXPIRE,
    FORGET,
    FORGOTTEN_MAX,
    Configuration,
    MemberChange,
)
from cluster.membership.replica_expiry import ReplicaExpiry


class Leader:
    def __init__(self, expiry_seconds=10):
        self.expiry = ReplicaExpiry(expiry_seconds, stale_read_seconds=60)
        self.configuration = Configuration(frozenset("ab"), frozenset("r"))
        self.now = self.term = 1

    def wait(self, seconds, reachable=""):
        """Let time pass, and return the kinds of the resulting changes."""
        kinds = []
        for _ in range(seconds):
            self.now += 1
            self.expiry.observe(self.configuration, frozenset(reachable), self.term, self.now)
            if change := self.expiry.next_change(self.configuration):
                self.configuration = self.configuration.apply(change)
                kinds.append(change.kind)
        return kinds


def test_an_expired_replica_is_forgotten_after_its_stale_reads_end():
    leader = Leader()
    assert [leader.wait(seconds) for seconds in (10, 2, 50, 100)] == [[], [EXPIRE], [], [FORGET]]
    assert leader.configuration == Configuration(frozenset("ab"), forgotten=("r",))


def test_contact_a_new_term_and_rejoining_restart_the_timer():
    leader = Leader()
    assert leader.wait(9) + leader.wait(1, "r") + leader.wait(9) == []
    leader.term += 1
    assert leader.wait(9) == []
    assert leader.wait(9) == [EXPIRE]
    leader.configuration = leader.configuration.apply(MemberChange(ADD_REPLICA, "r", "", 0))
    assert leader.wait(9) == []


def test_a_pause_of_the_leader_is_not_an_absence():
    leader = Leader()
    leader.wait(2)
    leader.now += 1000
    assert leader.wait(2) == []


def test_zero_disables_expiry():
    assert Leader(0).wait(100) == []


def test_expiry_and_promotion_exclude_each_other():
    expire, promote = MemberChange(EXPIRE, "r", "", 0), MemberChange(ADD, "r", "", 0)
    assert not Leader().configuration.apply(promote).allows(expire)
    assert not Leader().configuration.apply(expire).allows(promote)


def test_only_the_latest_forgotten_replicas_are_retained_until_they_rejoin():
    ids = [f"{number}/r" for number in range(FORGOTTEN_MAX + 1)]
    found = Configuration(frozenset("a"), expired=frozenset(ids))
    for each in ids:
        found = found.apply(MemberChange(FORGET, each, "", 0))
    assert found.forgotten == tuple(ids[1:])
    assert found.apply(MemberChange(ADD_REPLICA, ids[1], "", 0)).forgotten == tuple(ids[2:])
