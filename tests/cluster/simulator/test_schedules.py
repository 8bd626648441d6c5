"""The schedules of past faults, and of paths that random schedules rarely reach.

Each is written out, because a seed's schedule changes with the simulator.
"""

from unittest import mock

import pytest

from cluster import DiskFull
from cluster.configuration import ADD, ADD_REPLICA, EXPIRE, REMOVE, MemberChange, name_of
from cluster.consensus import messages, snapshots
from tests.cluster.simulator.disk import MemoryGeneration, MemoryLog, MemoryState
from tests.cluster.simulator.parameters import Parameters
from tests.cluster.simulator.progress import require_commit, require_convergence
from tests.cluster.simulator.rollbacks import REPLICA, RollbackWorld
from tests.cluster.simulator.world import CLOCK_STEP, ROUND_SECONDS, simulate

pytestmark = pytest.mark.extended

SMALL_CHUNKS = {"snapshots.PIECE_BYTES": 256, "snapshots.WINDOW": 2}


@pytest.fixture
def world():
    with simulate(Parameters(constants=SMALL_CHUNKS)) as world:
        require_convergence(world)
        yield world


@pytest.fixture
def ids(world):
    """The leader and its two followers."""
    return world.leader().member, *sorted(world.leader().others)


@pytest.fixture
def behind(world, ids):
    """Like `ids`, but the first follower is stopped and needs a snapshot."""
    leader, follower, third = ids
    world.crash(follower)
    write(world, leader, 20)
    take_snapshots(world, leader, third)
    return ids


def wait(world, seconds):
    for _ in range(round(seconds / ROUND_SECONDS)):
        world.round()


def write(world, member, count):
    for _ in range(count):
        world.invariants.write(world.running[member])
    wait(world, 0.1)


def take_snapshots(world, *members):
    for member in members:
        world.running[member].snapshot(lambda index: None)
    wait(world, 0.1)


def wait_for_transfer(world, member):
    world.run_until(lambda: world.running[member].snapshots.moving, 2, "no transfer")


def inject(world, sender, receiver, **message):
    world.execute(receiver, world.running[receiver].receive, sender, messages.encode(message))


def reject_late(world, follower, leader):
    """Deliver a rejection from the time when the follower's log was empty."""
    fields = {"next_node_idx": 2, "reset": True, "success": False}
    inject(world, follower, leader, type="next_node_idx", term=world.leader().term, **fields)


# Snapshot transfers


def test_a_transfer_begins_only_after_the_histories_are_compared(world, behind):
    leader, follower, _ = behind
    world.network.delayed.add((follower, leader))
    world.start(follower)
    wait(world, 0.5)
    require_convergence(world, 2)


def test_a_transfer_that_the_receiver_never_saw_is_repeated(world, behind):
    _, follower, _ = behind
    world.start(follower)
    receiver = world.running[follower].snapshots
    with mock.patch.object(receiver, "setTransmissionData", return_value=False):
        wait(world, 0.5)
    require_convergence(world, snapshots.STALLED_TRANSFER_SECONDS + 2)


def test_a_transfer_that_begins_during_an_installation_is_repeated_promptly(world, behind):
    leader, follower, _ = behind
    world.start(follower)
    receiver, term = world.running[follower].snapshots, world.leader().term
    with mock.patch.object(receiver, "pop_received", return_value=None):  # a slow disk
        world.run_until(lambda: receiver.installing, 2, "no installation")
        write(world, leader, 20)
        take_snapshots(world, leader)
        reject_late(world, follower, leader)
        wait(world, snapshots.RETRY_TRANSFER_SECONDS + 1)
        assert world.leader().snapshots.recipients == {follower}
    require_convergence(world, snapshots.RETRY_TRANSFER_SECONDS + 3)
    assert world.leader().term == term


def test_an_outdated_snapshot_is_received_completely_and_then_deleted(world, ids):
    leader, follower, third = ids
    write(world, leader, 20)
    take_snapshots(world, leader)
    world.crash(third)
    reject_late(world, follower, leader)
    wait_for_transfer(world, follower)
    require_commit(world, 1.2)
    wait(world, 0.1)
    assert list(world.running[follower].snapshots.path.iterdir()) == []


def test_an_installed_snapshot_replaces_the_file_of_its_predecessor(world, ids):
    leader, follower, _ = ids
    take_snapshots(world, follower)
    world.crash(follower)
    write(world, leader, 5)
    take_snapshots(world, leader)
    require_convergence(world, 2)


def test_a_chunk_acknowledgment_that_could_not_be_sent_is_repeated(world, behind):
    _, follower, _ = behind
    world.start(follower)
    wait_for_transfer(world, follower)
    with mock.patch.object(world.running[follower].carrier, "send", return_value=False):
        wait(world, 0.3)
    require_convergence(world, 2)


def test_a_long_transfer_causes_no_election_while_the_third_voter_is_down(world, behind):
    _, follower, third = behind
    term, began = world.leader().term, world.time
    world.crash(third)
    world.start(follower)
    with mock.patch.object(snapshots, "PIECE_BYTES", 16):
        require_commit(world, 30)
    assert world.time - began > 5
    assert world.leader().term == term


def test_a_receiver_with_a_stalled_disk_causes_no_election(world, behind):
    _, follower, third = behind
    term = world.leader().term
    world.crash(third)
    world.start(follower)
    with mock.patch.object(world, "job_rate", 0):
        wait(world, 4)
    require_commit(world, 2)
    assert world.leader().term == term


def test_a_leader_steps_down_if_the_receiver_of_its_snapshot_stops_responding(world, behind):
    leader, follower, third = behind
    world.crash(third)
    world.start(follower)
    wait_for_transfer(world, follower)
    world.paused.add(follower)
    wait(world, 2)
    assert not world.running[leader].leading


def test_a_reelected_leader_does_not_resume_the_transfer_of_its_earlier_term(world, behind):
    leader, follower, third = behind
    world.start(follower)
    wait_for_transfer(world, follower)
    receiver = world.running[follower].snapshots
    with mock.patch.object(receiver, "progress", return_value=None):  # a slow disk
        world.leader().transfer(third, lambda done: None)
        wait(world, 0.6)
    assert world.running[third].snapshots.recipients == {follower}
    world.crash(third)
    require_commit(world, 5)
    assert world.leader().member == leader


def test_a_leader_reelected_with_an_unchanged_log_restarts_its_transfer(world, behind):
    """The receiver has entered a later term, and ignores the chunks that were on their way."""
    leader, follower, third = behind
    world.crash(third)
    world.start(follower)
    wait_for_transfer(world, follower)
    world.network.delayed.add((leader, follower))
    wait(world, 0.2)
    term = world.leader().term
    for member, other in ((follower, leader), (leader, follower)):
        world.execute(member, world.running[member].unseat, other, term + 1)
    world.network.repair()
    require_commit(world, 5)
    assert world.leader().member == leader


def test_an_obsolete_transfer_does_not_block_the_next(world, ids):
    leader, follower, third = ids
    world.network.delayed.add((follower, leader))
    write(world, leader, 20)
    take_snapshots(world, leader)
    reject_late(world, follower, leader)
    with mock.patch.object(world.running[follower].snapshots, "progress", return_value=None):
        write(world, leader, 1)
        wait_for_transfer(world, follower)
        world.network.repair()  # the acknowledgments of the entries arrive
        wait(world, 0.2)
        write(world, leader, 1)
        wait(world, 0.2)
    world.crash(third)
    reject_late(world, follower, leader)
    require_commit(world, 1.2)


def test_a_snapshot_does_not_delete_acknowledged_entries_that_follow_it(world, ids):
    """The follower has the entries, but has not learned that some are committed."""
    leader, follower, third = ids
    network = world.network
    network.delayed |= {(follower, leader), (third, leader)}
    write(world, leader, 5)
    network.delayed.add((leader, third))
    write(world, leader, 1)
    while messages.decode(network.queues[follower, leader][0]).get("next_node_idx", 0) <= (
        world.running[leader].commit + 1
    ):
        network.deliver(follower, leader, count=1)
    network.deliver(follower, leader, count=1)  # the leader rewinds to the first acknowledgment
    network.isolate(follower)
    network.deliver(third, leader)
    take_snapshots(world, leader)
    network.repair()
    world.run_until(lambda: world.running[follower].installing, 2, "no transfer")
    network.delayed.add((leader, follower))
    wait(world, 0.1)
    assert world.running[follower].applied == world.running[leader].snapshots.meta.index
    require_convergence(world, 2)


@pytest.mark.parametrize("step", ["write", "flush"])
def test_a_transfer_is_repeated_after_a_disk_error(world, behind, step):
    _, follower, _ = behind
    world.start(follower)
    wait_for_transfer(world, follower)
    receiver = world.running[follower].snapshots
    file = receiver._receiving.file
    with mock.patch.object(file, step, side_effect=OSError("I/O error")):
        world.run_until(lambda: receiver.transfer_failure, 2, "no failure")
    require_convergence(world, snapshots.RETRY_TRANSFER_SECONDS + 2)
    assert not receiver.transfer_failure


def test_a_snapshot_that_becomes_unreadable_during_a_transfer_is_replaced(world, behind):
    _, follower, _ = behind
    world.start(follower)
    wait_for_transfer(world, follower)
    sender = world.leader().snapshots
    [transfer] = sender._sending.values()
    with mock.patch.object(transfer.file, "read", side_effect=OSError("I/O error")):
        require_convergence(world, 2)
    assert sender.meta.file != transfer.meta.file


def test_a_malformed_chunk_does_not_end_a_transfer(world, behind):
    leader, follower, _ = behind
    world.start(follower)
    wait_for_transfer(world, follower)
    fields = {"term": world.leader().term, "commit_index": 0, "serialized": (b"?", True, False)}
    inject(world, leader, follower, type="append_entries", **fields)
    require_convergence(world, 2)


def test_a_snapshot_of_another_cluster_is_rejected(world, behind):
    _, follower, _ = behind
    world.start(follower)
    receiver = world.running[follower].snapshots
    with mock.patch.object(receiver, "_cluster", "another"):
        wait(world, 0.5)
    assert "another cluster" in receiver.transfer_failure
    assert receiver.meta is None


@pytest.mark.parametrize("event", ["crash", "election"])
def test_members_converge_after_an_interrupted_snapshot_installation(world, behind, event):
    _, follower, third = behind
    world.start(follower)
    raft = world.running[follower]
    world.run_until(lambda: raft.installing, 2, "no transfer")
    world.jobs[follower].pop()()
    if event == "crash":
        world.crash(follower)
    else:
        position = {"last_log_index": 0, "last_log_term": 0}
        inject(world, third, follower, type="request_vote", term=raft.term + 1, **position)
    require_convergence(world, 5)


# Taking snapshots and compacting


def test_a_failed_snapshot_leaves_no_file_and_retains_the_log(world):
    leader, indexes = world.leader(), []
    with mock.patch.object(MemoryState, "inspect_copy", return_value=(0, 0)):
        leader.snapshot(indexes.append)
        wait(world, 0.2)
    assert indexes == [None]
    assert list(leader.snapshots.path.iterdir()) == []
    assert leader.journal.first_index == 0


@pytest.mark.parametrize(
    ("owner", "step", "compacted"),
    [(MemoryGeneration, "replay", False), (MemoryLog, "compact", True)],
)
def test_a_full_disk_during_a_compaction_loses_nothing(world, owner, step, compacted):
    leader, results = world.leader(), []
    with mock.patch.object(owner, step, side_effect=DiskFull("full")) as failing:
        leader.compact(results.append)
        world.round()
        write(world, leader.member, 3)
        wait(world, 0.2)
    assert failing.called
    assert results == [compacted]
    require_convergence(world, 2)


# Membership


def test_a_joining_node_copies_only_committed_entries_that_follow_the_snapshot(world, ids):
    leader, results = world.leader(), []
    write(world, leader.member, 3)
    take_snapshots(world, leader.member)
    start = leader.applied + 1
    write(world, leader.member, 2)
    world.network.isolate(leader.member)
    write(world, leader.member, 1)
    for request in ((2, 1 << 20), (start, 1), (start, 1 << 20)):
        leader.committed(*request, lambda entries, _: results.append(entries and len(entries)))
    world.round()
    assert results == [None, 1, 2]


def test_the_last_voter_waits_for_the_leases_of_removed_members(world, ids):
    leader = world.leader()
    wait(world, 2)  # the leases that an earlier leader may have granted expire
    for member in ids[1:]:
        leader.change(MemberChange(REMOVE, member, "", 0), lambda done: None)
        wait(world, 0.2)
    assert leader.alone
    assert world.running[ids[2]].lease_valid
    world.run_until(lambda: leader.sole_lease_holder, 2, "leases are outstanding")
    assert not world.running[ids[2]].lease_valid


def test_removed_voters_that_keep_running_do_not_depose_the_leader(world, ids):
    leader, term = world.leader(), world.leader().term
    for member in ids[1:]:
        leader.change(MemberChange(REMOVE, member, "", 0), lambda done: None)
        wait(world, 0.2)
    world.run_until(lambda: world.running[ids[1]].term > term + 1, 5, "no campaign")
    assert leader.term == term


def test_expired_members_that_missed_their_demotion_do_not_depose_the_leader(world, ids):
    leader, term = world.leader(), world.leader().term
    for kind in (ADD_REPLICA, EXPIRE):
        for member in ids[1:]:
            world.network.isolate(member)
            leader.change(MemberChange(kind, member, "", 0), lambda done: None)
            wait(world, 0.2)
    assert leader.configuration.expired == set(ids[1:])
    world.network.repair()
    world.run_until(lambda: world.running[ids[1]].term > term + 1, 5, "no campaign")
    assert leader.term == term


def test_only_a_response_to_a_later_ping_confirms_a_voter(world, ids):
    leader, follower, third = ids
    peers, since = world.running[follower].peers, world.clocks[follower]()
    world.paused.add(third)
    assert peers.responded_since(since) == set()
    wait(world, 0.2)
    assert peers.responded_since(since) == {leader}


# Elections and leases


def test_an_election_timer_that_expires_during_a_tick_does_not_skip_the_pre_vote(world, ids):
    _, follower, _ = ids
    raft, term = world.running[follower], world.leader().term
    for clock_reads in range(8):
        raft._core.postpone_election(world.clocks[follower]() + (clock_reads + 0.5) * CLOCK_STEP)
        world.tick(follower)
    assert raft.term == term


def test_a_late_vote_does_not_let_a_duplicated_one_count_twice():
    with simulate(Parameters(voters=5)) as world:
        require_convergence(world)
        candidate, voter, late_voter, _ = sorted(world.leader().others)
        inject(
            world, world.leader().member, candidate, type="timeout_now", term=world.leader().term
        )
        world.tick(candidate)
        term = world.running[candidate].term
        for sender, vote_term in ((voter, term), (late_voter, term - 1), (voter, term)):
            inject(world, sender, candidate, type="response_vote", term=vote_term)
        assert not world.running[candidate].leading


def test_a_voter_gets_no_lease_before_its_addition_is_committed(world):
    """The next leader may never learn of that voter, and would not wait for its lease."""
    leader = world.leader()
    leader.change(MemberChange(ADD, "3/new", "", 0), lambda done: None)
    while "3/new" not in leader.others:
        world.tick(leader.member)
    assert not leader.replicates_to("3/new")
    world.run_until(lambda: not leader.changing, 1, "the addition is not committed")
    assert leader.replicates_to("3/new")


def test_a_suspended_leader_loses_its_lease_and_is_replaced(world):
    suspended = world.leader()
    suspended.suspend()
    assert not suspended.lease_valid
    assert not suspended.quorum
    require_commit(world, 4)
    assert world.leader() is not suspended


def test_an_isolated_member_is_reported_as_stale_and_fails_reads(world, ids):
    leader, follower, _ = ids
    isolated, indexes = world.running[follower], []
    assert isolated.staleness == 0
    world.network.isolate(follower)
    write(world, leader, 1)
    isolated.read(indexes.append)
    wait(world, 3)
    assert indexes == [None]
    assert isolated.cut_off
    assert isolated.staleness > 1
    assert isolated.had_lease_within(60)
    assert list(world.leader().stale_members(world.leader().applied, 60)) == [name_of(follower)]


# Rollbacks


def elect(world, member, *, terms=1):
    """Let a member win an election, without delivering its first entry."""
    raft = world.running[member]

    def exchange_messages():
        for other in sorted(raft.others):
            world.network.deliver(member, other)
        for other in sorted(raft.others):
            world.network.deliver(other, member)

    exchange_messages()  # compares the histories
    with mock.patch.object(raft, "may_campaign", return_value=True):
        for _ in range(terms):
            raft._core.start_election()
            world.tick(member)
    exchange_messages()
    assert raft.leading


def test_a_leader_whose_uncommitted_entry_contradicts_an_applied_one_is_replaced(caplog):
    with simulate(Parameters(), kind=RollbackWorld) as world:
        require_convergence(world)
        survivor = min(world.leader().others)
        saved = world.save_disks(sorted(world.running[survivor].others))
        elect(world, survivor, terms=5)
        world.network.isolate(survivor)
        world.roll_back(saved)
        wait(world, 3)
        assert world.leader().applied == world.running[survivor].journal.last_index
        world.network.repair()
        elect(world, survivor)
        world.require_recovery()
        assert "contradicts an applied entry" in caplog.text


def test_the_transfer_of_a_snapshot_from_a_lost_history_is_dropped():
    with simulate(Parameters(voters=1, constants=SMALL_CHUNKS), kind=RollbackWorld) as world:
        world.add_replica()
        [voter] = world.first
        world.crash(REPLICA)
        saved = world.save_disks([voter])
        wait(world, 0.2)
        write(world, voter, 20)
        take_snapshots(world, voter)
        world.start(REPLICA)
        wait_for_transfer(world, REPLICA)
        world.roll_back(saved)
        replica, results = world.running[REPLICA], []
        replica.compact(results.append)
        world.run_until(lambda: results, snapshots.STALLED_TRANSFER_SECONDS + 2, "no compaction")
        assert results == [True]
        world.require_recovery()
