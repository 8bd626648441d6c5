"""Random fault schedules lose no acknowledged write, and all members converge.

A failure prints its seed: `python -m tests.cluster.simulator.world SEED SEED+1` runs it again.
"""

from __future__ import annotations

from collections import Counter

import pytest

from tests.cluster.simulator.invariants import Broken
from tests.cluster.simulator.parameters import FAULTS
from tests.cluster.simulator.world import run

pytestmark = pytest.mark.extended

SEEDS = 60
RELEASE_SEEDS = 300
LONG_SEEDS = 4000
CHUNK = 20


def run_all(first: int, last: int) -> Counter[str]:
    counts: Counter[str] = Counter()
    for seed in range(first, last):
        world = run(seed)
        counts.update(world.counts)
    return counts


@pytest.mark.parametrize(
    "first",
    [0, *(pytest.param(first, marks=pytest.mark.release) for first in range(CHUNK, SEEDS, CHUNK))],
)
def test_random_fault_schedules_preserve_the_invariants(first: int) -> None:
    counts = run_all(first, first + CHUNK)
    happened = {*FAULTS, "acknowledged", "read", "settled", "add", "rem", "minority down"}
    assert happened <= {name for name, count in counts.items() if count}


@pytest.mark.parametrize(
    "first",
    [
        pytest.param(
            first, marks=pytest.mark.release if first < RELEASE_SEEDS else pytest.mark.long
        )
        for first in range(SEEDS, LONG_SEEDS, CHUNK)
    ],
)
def test_many_random_fault_schedules_preserve_the_invariants(first: int) -> None:
    run_all(first, first + CHUNK)


@pytest.mark.release
def test_without_the_guard_the_simulator_finds_the_faults_of_pysyncobj() -> None:
    """Otherwise it proves nothing about the guard."""

    def run_many() -> None:
        for seed in range(400):
            run(seed, guarded=False)

    with pytest.raises(Broken, match="seed"):
        run_many()


def test_a_simulation_is_deterministic_for_its_seed() -> None:
    assert run(7).counts == run(7).counts
