"""Whatever goes wrong, in whatever order: nothing acknowledged is lost, and all end alike.

A failure prints its seed: `python -m tests.cluster.simulator.world SEED SEED+1` runs it again.
"""

from __future__ import annotations

from collections import Counter
from contextlib import closing

import pytest

from cluster.configuration import ADD, MemberChange
from tests.cluster.simulator.world import Broken, World, run, virtual_time

SEEDS = 60
RELEASE_SEEDS = 300
LONG_SEEDS = 4000
CHUNK = 20


def run_all(first: int, last: int) -> Counter[str]:
    counts: Counter[str] = Counter()
    for seed in range(first, last):
        world = run(seed)
        counts.update(world.counts)
        counts["acknowledged"] += len(world.acknowledged)
    return counts


@pytest.mark.parametrize(
    "first",
    [0, *(pytest.param(first, marks=pytest.mark.release) for first in range(CHUNK, SEEDS, CHUNK))],
)
def test_no_schedule_breaks_a_promise(first: int) -> None:
    counts = run_all(first, first + CHUNK)
    happened = {"acknowledged", "crash", "partition", "snapshot", "read", "settled", "add", "rem"}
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
def test_no_schedule_of_many_breaks_a_promise(first: int) -> None:
    run_all(first, first + CHUNK)


@pytest.mark.release
def test_without_the_guard_the_simulator_finds_the_faults_of_pysyncobj() -> None:
    """Otherwise it proves nothing about the guard."""

    def run_many() -> None:
        for seed in range(400):
            run(seed, guarded=False)

    with pytest.raises(Broken, match="seed"):
        run_many()


def test_a_seed_always_runs_alike() -> None:
    assert run(7).counts == run(7).counts


def test_a_voter_gets_no_lease_before_its_addition_is_committed(tmp_path) -> None:
    """The next leader may never learn of that voter, and would not wait for its lease."""
    with virtual_time(lambda: 1000.0):
        world = World(1, tmp_path)
    with virtual_time(world.clock), closing(world):
        world.heal()
        leader = next(raft for raft in world.running.values() if raft.leading)
        leader.change(MemberChange(ADD, "3/new", "", 0), lambda done: None)
        while "3/new" not in leader.others:
            world.tick(leader.member)
        assert not leader.replicates_to("3/new")
        while leader.changing:
            world.round()
        assert leader.replicates_to("3/new")
