"""The simulator with a rollback of all or most voters, after which all rows must become equal.

`python -m tests.cluster.simulator.rollbacks FIRST LAST` runs a range of seeds.
"""

import copy
import shutil
import sys

from cluster.configuration import ADD_REPLICA, MemberChange
from cluster.consensus import snapshots
from cluster.consensus.journal import Journal
from cluster.maintenance import recovery
from tests.cluster.simulator import progress
from tests.cluster.simulator.disk import Disk
from tests.cluster.simulator.world import World, main

REPLICA = "9/replica"


class RollbackWorld(World):
    """One or three voters and a replica. Most invariants pause from the rollback to convergence."""

    SIZES = (1, 3, 3)

    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.abstaining = set()

    def play(self):
        self.add_replica()
        self.run_steps(300)
        saved = self.save_disks(self.first[: 2 if self.seed % 3 == 1 else 3])
        self.run_steps(600)
        progress.require_commit_without_minority(self)
        self.roll_back(saved)
        if self.seed % 2:
            self.continue_without(self.disks.keys() - saved)
        self.run_steps(1100)
        self.require_recovery()
        self.run_steps(300)
        progress.require_commit_without_minority(self)
        progress.require_convergence(self)

    def require_recovery(self):
        """Require one history that accepts writes, and check all invariants again."""
        # Only the receiver's timeout ends the transfer of a snapshot from the lost history.
        progress.require_convergence(self, cleanup_delay=snapshots.STALLED_TRANSFER_SECONDS)
        self.invariants.begin_history(self.leader())
        progress.require_commit(self)

    def save_disks(self, members):
        saved = {}
        for member in members:
            self.crash(member)
            saved[member] = self.copy_disk(self.disks[member])
            self.start(member)
        return saved

    def add_replica(self):
        self.create(REPLICA)
        progress.require_convergence(self)
        self.leader().change(MemberChange(ADD_REPLICA, REPLICA, "", 0), lambda done: None)
        self.run_until(lambda: self.running[REPLICA].standing, 5, "the replica is not added")
        progress.require_convergence(self)

    def change_members(self, leader):
        """The members stay the same."""

    def run_steps(self, count):
        self.faults = set(self.parameters.faults)
        self.job_rate = self.parameters.job_rate
        for _ in range(count):
            if self.chance.random() < 0.06:
                self.round()  # otherwise few leaders would be elected between two faults
            else:
                self.step()

    def roll_back(self, saved):
        self.invariants.end_history()
        for member in saved:
            self.crash(member)
        self.disks |= saved
        for member in saved:
            self.start(member)

    def continue_without(self, absent):
        """Let the voters reuse terms and indexes before the newer members return."""
        for member in sorted(absent):
            self.crash(member)
        self.network.repair()
        for _ in range(100):
            if member := next((one for one, raft in self.running.items() if raft.ready), None):
                self.invariants.write(self.running[member])
            self.round()

    def start(self, member):
        super().start(member)
        self.running[member].abstains = member in self.abstaining

    def copy_disk(self, disk):
        saved = copy.copy(disk)
        saved.log, saved.state = copy.deepcopy(disk.log), type(disk.state)()
        saved.state.tables, saved.state.applied = (
            copy.deepcopy(disk.state.tables),
            disk.state.applied,
        )
        saved.path = disk.path.with_name(disk.path.name + "-saved")
        shutil.copytree(disk.path, saved.path)
        return saved

    def tick(self, member):
        super().tick(member)
        raft = self.running.get(member)
        if raft is not None and raft.abstains and raft.lease_valid:
            raft.abstains = False
            self.abstaining.discard(member)
        if raft is None or raft.divergence.overruling_leader() is None:
            return
        self.counts["resynchronized replica" if raft.replica else "resynchronized voter"] += 1
        vote = raft.journal.getCurrentTerm(), raft.journal.getVotedForNodeId()
        self.crash(member)
        shutil.rmtree(self.disks[member].path)
        root = self.root / f"resynchronized-{self.counts.total()}"
        root.mkdir()
        disk = self.disks[member] = Disk(root, self.disks[member].identity)
        journal = Journal(disk.log)
        journal.begin(recovery.FIRST, disk.identity)
        journal.setCurrentTerm(*vote)
        self.abstaining.add(member)
        self.start(member)


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]), guarded=True, kind=RollbackWorld)
