"""The simulator with replicas, role changes and expiry.

`python -m tests.cluster.simulator.replicas FIRST LAST` runs a range of seeds.
"""

import sys

from cluster.configuration import ADD, ADD_REPLICA, EXPIRE, FORGET, REMOVE, MemberChange
from tests.cluster.simulator.world import World, main

NODES_MAX = 6


class ReplicaWorld(World):
    """Starts with one to four voters, and changes the members often."""

    SIZES = (1, 2, 3, 3, 4)

    def step(self):
        at = self.chance.random()
        if at < 0.015 and (leader := self.any_leader()):
            self.change_members(leader)
        elif at < 0.03:
            self.round()  # otherwise few changes would commit between two faults
        else:
            super().step()

    def change_members(self, raft):
        """Request any change. Safety must not depend on the checks in `cluster.membership.roles`."""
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
            self.create(member)
        raft.change(MemberChange(kind, member, "", 0), lambda ok: self.counts.update({name: +ok}))


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]), guarded=True, kind=ReplicaWorld)
