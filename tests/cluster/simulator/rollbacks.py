"""The simulator with a rollback of all or most voters, after which all rows must become equal.

`python -m tests.cluster.simulator.rollbacks FIRST LAST` runs a range of seeds.
"""

import copy
import shutil
import sys

from cluster.configuration import ADD_REPLICA, MemberChange
from cluster.consensus.journal import Identity, Journal
from cluster.maintenance import recovery
from tests.cluster.simulator.replicas import require_only_injected_crashes
from tests.cluster.simulator.world import Broken, Disk, World, main

REPLICA = "9/replica"
SAVE_STEP, ROLLBACK_STEP = 300, 900


class RollbackWorld(World):
    """One or three voters and a replica. The rollback ends the invariants about a single history."""

    def __init__(self, seed, root, *, guarded=True):
        self.steps, self.saved, self.rolled_back = 0, {}, False
        self.abstaining = set()
        super().__init__(seed, root, guarded=guarded)

    def add_replica(self):
        self.disks[REPLICA] = Disk(self.root, Identity("sim", REPLICA, self.first))
        self.start(REPLICA)
        while not any(REPLICA in raft.replicas for raft in self.running.values()):
            for raft in self.running.values():
                raft.change(MemberChange(ADD_REPLICA, REPLICA, "", 0), lambda done: None)
            self.round()
        self.heal()

    def initial_size(self):
        return 3 if self.seed % 3 else 1

    def change_members(self):
        """The members stay the same."""

    def step(self):
        self.steps += 1
        if self.steps == 1:
            self.add_replica()
        elif self.steps == SAVE_STEP:
            for member in self.first[: 2 if self.seed % 3 == 1 else 3]:
                self.stop(member)
                self.saved[member] = self.copy_disk(self.disks[member])
                self.start(member)
        elif self.steps == ROLLBACK_STEP:
            self.rolled_back = True
            for member in self.saved:
                self.stop(member)
            self.disks |= self.saved
            for member in self.saved:
                self.start(member)
            if self.seed % 2:
                self.continue_without(self.disks.keys() - self.saved)
        elif self.chance.random() < 0.15:
            self.round()  # otherwise few leaders would be elected between two faults
        else:
            super().step()

    def continue_without(self, absent):
        """Let the voters reuse terms and indexes before the newer members return."""
        self.cut.clear()
        for member in sorted(absent):
            self.stop(member)
        self.connect_all()
        for _ in range(200):
            if member := next((one for one, raft in self.running.items() if raft.ready), None):
                self.write(member, revokes=False)
            self.round()

    def now(self, member):
        return self.time + self.offsets[member]

    def start(self, member):
        super().start(member)
        self.running[member].abstains = member in self.abstaining

    def stop(self, member):
        if member in self.running:
            self.crash(member)

    def copy_disk(self, disk):
        made = copy.copy(disk)
        made.log, made.state = copy.deepcopy(disk.log), type(disk.state)()
        made.state.tables, made.state.applied = copy.deepcopy(disk.state.tables), disk.state.applied
        made.path = disk.path.with_name(disk.path.name + "-saved")
        shutil.copytree(disk.path, made.path)
        return made

    def tick(self, member):
        super().tick(member)
        raft = self.running.get(member)
        if raft is not None and raft.abstains and raft.peers.lease_until() > self.now(member):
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

    def heal(self):
        if self.rolled_back:
            self.acknowledged.clear()
        super().heal()
        if len({repr(sorted(disk.state.rows().items())) for disk in self.disks.values()}) > 1:
            raise Broken(f"the rows differ: {self.describe()}")

    def alike(self):
        return super().alike() and all(
            raft.peers.lease_until() > self.now(member) for member, raft in self.running.items()
        )

    def see_leader(self, member):
        if not self.rolled_back:
            super().see_leader(member)

    def see_conflicts(self, member):
        if not self.rolled_back:
            super().see_conflicts(member)

    def noted(self, index, entry, done):
        if not self.rolled_back:
            super().noted(index, entry, done)
        for id, _ in done.outcomes:
            self.effects.setdefault(id, index)

    def write(self, member, *, revokes):
        if not self.rolled_back:
            super().write(member, revokes=revokes)
            return
        self.running[member].propose(self.entry(self.chance.randbytes(16)), lambda *_: None)

    def read(self, member):
        if not self.rolled_back:
            super().read(member)

    def settled(self, index):
        if not self.rolled_back:
            super().settled(index)

    def close(self):
        super().close()
        require_only_injected_crashes(self)


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]), guarded=True, kind=RollbackWorld)
