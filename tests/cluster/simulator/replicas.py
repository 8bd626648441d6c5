"""The simulator with replicas, role changes and expiry, and invariants about who counts.

`python -m tests.cluster.simulator.replicas FIRST LAST` runs a range of seeds.
"""

import sys
from collections import defaultdict

from cluster.configuration import ADD, ADD_REPLICA, EXPIRE, FORGET, REMOVE, MemberChange
from cluster.consensus import messages
from cluster.consensus.journal import Identity
from cluster.consensus.peers import EVIDENCE_SECONDS
from tests.cluster.simulator.world import Broken, Disk, World, main

NODES_MAX = 6


def logged(raft):
    """The configuration in a member's journal, independent of the one that it acts on."""
    return raft.journal.configuration_at(raft.journal.last_index)


def require_majority(what, supporters, voters):
    if 2 * len(voters & supporters) <= len(voters):
        raise Broken(f"{what} without a majority: {sorted(supporters)} of {sorted(voters)}")


def require_only_injected_crashes(world):
    injected = {"ended: Crashed switch", "ended: Crashed rebase"}
    if failures := {name for name in world.counts if name.startswith("ended: ")} - injected:
        raise Broken(f"seed {world.seed}: {failures}")


class ReplicaWorld(World):
    """Starts with one to four voters, and changes the members often."""

    def __init__(self, seed, root, *, guarded=True):
        self.votes = defaultdict(set)
        self.pongs = defaultdict(dict)
        super().__init__(seed, root, guarded=guarded)

    def initial_size(self):
        return (1, 2, 3, 3, 4)[self.seed % 5]

    def step(self):
        at = self.chance.random()
        if at < 0.015:
            self.change_members()
        elif at < 0.017 and (raft := self.any_leader()):
            raft.transfer(self.chance.choice(sorted(self.disks)), lambda done: None)
        elif at < 0.06:
            self.round()  # otherwise few changes would commit between two faults
        else:
            super().step()

    def any_leader(self):
        leading = [raft for raft in self.running.values() if raft.leading]
        return self.chance.choice(leading) if leading else None

    def change_members(self):
        """Request any change. Safety must not depend on the checks in `cluster.membership.roles`."""
        if (raft := self.any_leader()) is None:
            return
        now = raft.configuration
        outside = self.disks.keys() - now.members - now.removed
        fresh = [f"{len(self.disks)}/new"] if len(self.disks) < NODES_MAX else []
        choices = [
            ("added replica", ADD_REPLICA, fresh),
            ("rejoined", ADD_REPLICA, outside),
            ("promoted", ADD, now.replicas),
            ("demoted", ADD_REPLICA, raft.others),
            ("expired", EXPIRE, now.replicas),
            ("forgotten", FORGET, now.expired),
            ("removed replica", REMOVE, () if now.removed else now.replicas),
        ]
        name, kind, candidates = self.chance.choice([one for one in choices if one[2]])
        member = self.chance.choice(sorted(candidates))
        if member not in self.disks:
            self.disks[member] = Disk(self.root, Identity("sim", member, self.first))
            self.start(member)
        raft.change(MemberChange(kind, member, "", 0), lambda ok: self.counts.update({name: +ok}))

    # Invariants

    def send(self, sender, receiver, frame):
        message, raft = messages.decode(frame), self.running[sender]
        match message["type"]:
            case "request_vote" if sender not in logged(raft).voters:
                raise Broken(f"{sender} campaigns without being a voter")
            case "response_vote":
                self.votes[receiver, message["term"]].add(sender)
            case "pong":
                pongs = self.pongs[receiver, message["term"]]
                pongs[sender] = max(message["sent"], pongs.get(sender, 0))
            case "append_entries" if receiver in raft.replicas:
                self.counts["snapshot to replica"] += "serialized" in message
                if any(index > raft.commit for _, index, _ in message.get("entries", ())):
                    raise Broken(f"the replica {receiver} is sent an uncommitted entry")
        return super().send(sender, receiver, frame)

    def do(self, member, work):
        if (raft := self.running.get(member)) is None:
            return
        voters, commit, led = logged(raft).voters, raft.commit, raft.leading
        super().do(member, work)
        if member not in self.running:
            return
        if raft.configuration != logged(raft):
            raise Broken(f"{member} acts on members that are not those in its log")
        if not raft.leading:
            return
        if not led:
            require_majority("elected", self.votes[member, raft.term] | {member}, voters)
        if raft.commit > commit:
            holders = {one for one in self.disks if self.stores(one, raft)}
            require_majority("committed", holders, voters)
        now = self.time + self.offsets[member]
        if raft.peers.lease_until() > now:
            pongs = self.pongs[member, raft.term]
            recent = {one for one, sent in pongs.items() if sent + EVIDENCE_SECONDS > now}
            require_majority("holds a lease", recent | {member}, logged(raft).voters)

    def stores(self, member, leader):
        """Whether a member has the leader's newest committed entry on disk."""
        disk, index = self.disks[member], leader.commit
        entry = self.disks[leader.member].log.stored[index]
        return disk.state.applied[0] >= index or disk.log.stored.get(index) == entry

    def alike(self):
        return super().alike() and len({logged(self.running[one]) for one in self.final()}) == 1

    def close(self):
        super().close()
        require_only_injected_crashes(self)


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]), guarded=True, kind=ReplicaWorld)
