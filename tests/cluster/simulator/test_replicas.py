"""Replicas and role changes keep every invariant, and counting a replica is detected.

`python -m tests.cluster.simulator.replicas SEED SEED+1` repeats a failure.
"""

from collections import Counter

import pytest

from cluster.consensus.peers import Peers
from cluster.consensus.raft import Raft
from tests.cluster.simulator.invariants import Broken
from tests.cluster.simulator.replicas import ReplicaWorld
from tests.cluster.simulator.world import run

CHUNK = 10


def run_seeds(first, count=CHUNK):
    seeds = range(first, first + count)
    return sum((run(seed, kind=ReplicaWorld).counts for seed in seeds), Counter())


@pytest.mark.release
def test_role_changes_keep_the_invariants():
    assert run_seeds(0).keys() >= {
        *("added replica", "promoted", "demoted", "expired", "rejoined", "forgotten"),
        *("removed replica", "snapshot to replica", "crash", "partition", "read", "settled"),
    }


@pytest.mark.parametrize(
    "first",
    [
        pytest.param(first, marks=pytest.mark.release if first < 60 else pytest.mark.long)
        for first in range(CHUNK, 1000, CHUNK)
    ],
)
def test_more_seeds_keep_the_invariants(first):
    run_seeds(first)


def test_counting_a_replica_toward_a_commit_is_detected(monkeypatch):
    real = Raft.tick

    def tick(raft, wait):
        if raft.leading and raft.others and any(map(raft.has_wire, raft.replicas)):
            # A connected replica stands in for one voter's acknowledgment.
            matched = raft._core._SyncObj__raftMatchIndex
            matched[next(iter(raft._core.otherNodes))] = raft.journal.last_index
        real(raft, wait)

    monkeypatch.setattr(Raft, "tick", tick)
    with pytest.raises(Broken, match="committed without a majority"):
        run_seeds(0, 100)


@pytest.mark.extended
def test_counting_a_replica_toward_a_lease_or_read_index_is_detected(monkeypatch):
    real = Peers._quorum_confirmed_at

    def confirmed_at(peers):
        return max([real(peers), *(peers._acked_at.get(one, -9.0) for one in peers._raft.replicas)])

    monkeypatch.setattr(Peers, "_quorum_confirmed_at", confirmed_at)
    with pytest.raises(Broken, match="holds a lease without a majority"):
        run_seeds(0, 100)


def test_a_campaigning_replica_is_detected(monkeypatch):
    monkeypatch.setattr(Raft, "voting", property(lambda raft: raft.member in raft.members))
    with pytest.raises(Broken, match="campaigns without being a voter"):
        run_seeds(0, 100)


def test_ignoring_the_lease_of_a_replica_is_detected(monkeypatch):
    real = Peers._revocation_confirmed

    def settled(peers, index, now):
        for replica in peers._raft.replicas:
            peers._lease_expiry.pop(replica, None)
        return real(peers, index, now)

    monkeypatch.setattr(Peers, "_revocation_confirmed", settled)
    with pytest.raises(Broken, match="reads by lease"):
        run_seeds(0, 100)
