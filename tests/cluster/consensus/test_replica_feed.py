"""Flow control between the leader and a replica."""

from unittest.mock import Mock

import pytest

from cluster.consensus import replica_feed
from cluster.consensus.journal import Identity, Journal
from cluster.maintenance import recovery
from tests.cluster.simulator.disk import MemoryLog


class Leader:
    """A leader whose replica has confirmed the first entry."""

    def __init__(self, entries, size):
        self.journal = Journal(MemoryLog())
        self.journal.begin(recovery.FIRST, Identity("c", "a", ("a",)))
        for index in range(2, entries + 2):
            self.journal.add(bytes(size), index, 1)
        self.now, self.sent, self.snapshots = 0.0, [], Mock()
        self.feed = replica_feed.ReplicaFeed(
            self.journal, self.snapshots, self.send, lambda: self.now
        )
        self.tick()
        self.acknowledge(1)

    def send(self, member, message):
        self.sent += [index for _, index, _ in message.get("entries", ())]
        return True

    def tick(self, times=1):
        for _ in range(times):
            self.now += 1
            self.feed.tick(["r"], 1, self.journal.last_index)

    def acknowledge(self, index, term=1):
        response = {"term": term, "next_node_idx": index + 1, "success": True, "reset": False}
        self.feed.receive("r", response)


@pytest.mark.parametrize(("size", "window"), [(10, 1024), (256 << 10, 8)])
def test_a_silent_replica_gets_one_window_and_no_entry_twice(size, window):
    leader = Leader(2 * window, size)
    leader.tick(50)
    leader.acknowledge(window, term=0)
    leader.tick(50)
    assert len(leader.sent) == window
    for index in range(2, window + 2):
        leader.acknowledge(index)
        leader.tick()
    assert leader.sent == list(range(2, 2 * window + 2))


def test_a_canceled_snapshot_transfer_is_followed_by_a_probe():
    leader = Leader(10, 10)
    leader.journal.deleteEntriesTo(8)
    leader.snapshots.next_piece.side_effect = [(b"", True, False), *[None] * 100]
    leader.snapshots.recipients = {"r"}
    leader.tick(50)
    leader.snapshots.cancelTransmisstion.assert_not_called()
    leader.snapshots.recipients = set()
    leader.tick(2)
    leader.acknowledge(9)
    leader.tick()
    assert leader.sent == [10, 11]
