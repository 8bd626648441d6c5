"""The liveness properties of a simulation, which hold once no new fault is injected."""

from __future__ import annotations

from typing import TYPE_CHECKING

from cluster.consensus.raft import Raft
from cluster.consensus.snapshots import META

if TYPE_CHECKING:
    from tests.cluster.simulator.world import World

COMMIT_SECONDS = 12.0
"""Allows for split votes and a repeated snapshot transfer, but not for a stalled one."""
CONVERGENCE_SECONDS = 20.0


def require_commit_without_minority(world: World) -> None:
    """Stop or isolate as many members as every possible quorum tolerates, and commit a write."""
    world.stop_faults()
    absent = _choose_minority(world)
    world.counts["minority down"] += bool(absent)
    if world.chance.random() < 0.3:
        world.network.isolate(*absent)
    else:
        for member in absent:
            world.crash(member)
    require_commit(world)


def require_commit(world: World, seconds: float = COMMIT_SECONDS) -> None:
    """Append one write per term, because further writes could hide a stall."""
    writes: dict[int, bytes] = {}

    def has_committed() -> bool:
        for raft in world.running.values():
            is_due = writes.get(raft.term) in (None, *world.invariants.rejected.values())
            if raft.leading and raft.quorum and is_due:
                writes[raft.term] = world.invariants.write(raft)
        return not world.invariants.acknowledged.isdisjoint(writes.values())

    world.run_until(has_committed, seconds, "no commit by a connected majority")


def require_convergence(
    world: World, seconds: float = CONVERGENCE_SECONDS, *, cleanup_delay: float = 0
) -> None:
    """With every member running, all hold a lease, the same rows and only one snapshot file."""
    world.stop_faults()
    world.run_until(lambda: _has_converged(world), seconds, "no convergence")
    members = world.leader().members
    world.invariants.check_rows(members)
    running = [world.running[member] for member in members]
    world.run_until(
        lambda: all(map(_is_tidy, running)), seconds + cleanup_delay, "unused snapshot files remain"
    )


def _choose_minority(world: World) -> list[str]:
    newest = max(world.running.values(), key=lambda raft: raft.applied)
    configurations = [newest.journal.configuration_at(newest.applied)]
    for raft in world.running.values():  # any uncommitted change may still take effect
        pending = [index for index in raft.journal.changes if index > newest.applied]
        configurations += map(raft.journal.configuration_at, pending)
    absent: list[str] = []
    for member in world.chance.sample(list(world.running), len(world.running)):
        if all(2 * len(one.voters & {*absent, member}) < len(one.voters) for one in configurations):
            absent.append(member)
    return absent


def _has_converged(world: World) -> bool:
    leaders = [raft for raft in world.running.values() if raft.leading and raft.quorum]
    if len(leaders) != 1:
        return False
    [leader] = leaders
    return all(
        raft.applied == leader.journal.last_index
        and raft.configuration == leader.configuration
        and raft.leader == leader.member
        and raft.lease_valid
        and (raft is leader or raft.member in leader.divergence.matching)
        for raft in map(world.running.__getitem__, sorted(leader.members))
    )


def _is_tidy(raft: Raft) -> bool:
    return len([file for file in raft.snapshots.path.iterdir() if file.name != META]) <= 1
