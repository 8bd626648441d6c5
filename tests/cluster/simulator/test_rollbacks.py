"""Members converge after a rollback, and would not without the comparison of histories."""

from collections import Counter

import pytest

from cluster.divergence import Divergence
from tests.cluster.simulator.rollbacks import RollbackWorld
from tests.cluster.simulator.world import Broken, run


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


@pytest.mark.release
def test_without_the_comparison_members_do_not_converge(monkeypatch):
    monkeypatch.setattr(Divergence, "_conflicts_with", lambda *_: False)
    monkeypatch.setattr(Divergence, "_lacks_applied_entries", lambda *_: False)
    with pytest.raises(Broken):
        run_seeds(0, 30)
