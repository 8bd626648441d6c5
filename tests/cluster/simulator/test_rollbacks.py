"""Members converge after a rollback, and would not without the comparison of histories."""

from collections import Counter
from unittest.mock import Mock

import pytest

from cluster.consensus.divergence import Divergence
from tests.cluster.simulator.invariants import Broken
from tests.cluster.simulator.parameters import Parameters
from tests.cluster.simulator.progress import require_convergence
from tests.cluster.simulator.rollbacks import RollbackWorld
from tests.cluster.simulator.world import run, simulate


def run_seeds(first, count):
    seeds = range(first, first + count)
    return sum((run(seed, kind=RollbackWorld).counts for seed in seeds), Counter())


@pytest.mark.release
def test_members_converge_after_a_rollback():
    assert run_seeds(0, 9).keys() >= {"resynchronized replica", "resynchronized voter"}


@pytest.mark.long
@pytest.mark.parametrize("first", range(10, 1000, 10))
def test_members_converge_with_more_seeds(first):
    run_seeds(first, 10)


@pytest.mark.parametrize(("term", "accepted"), [(2, True), (1, False)])
def test_entries_that_contradict_an_applied_one_are_ignored(term, accepted):
    """They can arrive before the next ping reveals the conflict."""
    raft = Mock(term=5, applied=22)
    raft.journal.term_at = {21: 1, 22: 2}.get
    divergence = Divergence(raft, Mock(), Mock())
    divergence.matching.add("leader")
    entries = [(b"", 22, term), (b"", 23, 2), (b"", 24, 5)]
    message = {"type": "append_entries", "term": 5, "epoch": (24, b"id"), "entries": entries}
    assert divergence.incoming("leader", message) is accepted


def test_a_write_that_is_lost_after_the_histories_converged_is_detected():
    with simulate(Parameters(), kind=RollbackWorld) as world:
        world.roll_back(world.save_disks(world.first))
        world.require_recovery()
        require_convergence(world)
        [written] = world.invariants.acknowledged
        for disk in world.disks.values():
            del disk.state.rows()[b"row" + written]
        with pytest.raises(Broken, match="acknowledged writes are lost"):
            require_convergence(world)


@pytest.mark.release
def test_without_the_comparison_members_do_not_converge(monkeypatch):
    monkeypatch.setattr(Divergence, "_conflicts_with", lambda *_: False)
    monkeypatch.setattr(Divergence, "_lacks_applied_entries", lambda *_: False)
    with pytest.raises(Broken):
        run_seeds(0, 30)
