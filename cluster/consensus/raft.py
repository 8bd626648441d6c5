"""A Raft member, running on a dedicated tick thread.

PySyncObj elects leaders and commits entries. This package provides the journal, snapshots,
connections, message filter and peer tracking. The tick thread is crash-only: an exception in it
exits the process.
"""

from __future__ import annotations

import logging
import os
import threading
import time
from collections import deque
from collections.abc import Callable
from typing import Protocol

from cluster import configuration
from cluster.configuration import MEMBERSHIP, Configuration, MemberChange
from cluster.consensus import messages
from cluster.consensus.compaction import Compaction, should_compact
from cluster.consensus.contact import Contact
from cluster.consensus.divergence import Divergence
from cluster.consensus.history import History
from cluster.consensus.journal import NO_OP, Journal, LogEntry
from cluster.consensus.message_filter import BACKLOG_BYTES_MAX, REGULAR, MessageFilter, heartbeat
from cluster.consensus.messages import Message
from cluster.consensus.peers import Peers
from cluster.consensus.pysyncobj_adapter import Core, Member
from cluster.consensus.replica_feed import ReplicaFeed
from cluster.consensus.snapshots import Snapshots
from cluster.errors import Damaged, DiskFull, DiskReadOnly
from cluster.storage.state import State
from cluster.storage.state_machine import Applied
from cluster.transport.handshake import Link, close_socket
from cluster.transport.raft_connections import RaftConnections

log = logging.getLogger("cluster.raft")

TICK_SECONDS = 0.05
"""The longest wait for an event, unless the member is idle and knows when its next work is due."""
ALONE_TICKS = 4
ELECTION_DELAY_SECONDS = 0.05
SOLE_VOTER_LEASE_SECONDS = 0.3
RETRY_SNAPSHOT_SECONDS = 60.0
RETRY_DISK_SECONDS = 0.25
JOURNAL_SPARE = 4
"""Rewrite the journal file when it is larger than this many times the truncation threshold."""
JOURNAL_REWRITE_BYTES_MAX = 32 << 20
"""The largest journal rewritten between two ticks. A larger one would delay heartbeats."""
EXIT_FATAL = 70

FROM_ANYONE = frozenset({"append_entries", "request_vote", "ping", "pong"})
"""Message types accepted from a sender that our configuration does not list yet."""
FROM_REPLICAS = FROM_ANYONE | {
    "next_node_idx",
    "taken",
    "applied",
    "apply_command",
    "read",
    "settle",
}
"""Message types accepted from a replica. Votes are not among them."""

OnOutcome = Callable[[Applied | None, bool], None]
"""Callback for a proposal: its result, or None and whether it certainly was not applied."""


def crash(reason: str) -> None:
    """Exit immediately. In-memory state cannot be trusted after a failed tick."""
    log.critical("fatal Raft error, exiting: %s", reason)
    logging.shutdown()
    os._exit(EXIT_FATAL)


class FrameTransport(Protocol):
    """Sends frames to the other members."""

    def send(self, member: str, content: bytes) -> bool:
        """Queue a frame for a member. Return False if there is no open connection."""

    def backlog(self, member: str) -> int:
        """The number of bytes queued for a member that the kernel has not accepted yet."""

    def has(self, member: str) -> bool:
        """Whether there is a connection to a member."""

    def drop(self, member: str) -> None:
        """Close the connection to a member, if there is one."""

    def end_silent(self) -> None:
        """Close the connections that have received nothing for too long."""

    def close(self) -> None:
        """Close the connections to all members."""


class Raft:
    """One member of the Raft group, on a thread of its own."""

    def __init__(
        self,
        journal: Journal,
        state: State,
        snapshots: Snapshots,
        *,
        snapshot_bytes: int,
        snapshot_entries: int,
        on_ready: Callable[[], None],
        on_applied: Callable[[Applied], None],
        on_peer_index: Callable[[int | None], None] = lambda index: None,
        on_installed: Callable[[int], None] = lambda index: None,
        on_members: Callable[[MemberChange | None], None] = lambda change: None,
        carrier: Callable[[Raft], FrameTransport] | None = None,
        clock: Callable[[], float] = time.monotonic,
        on_crash: Callable[[str], None] | None = None,
    ) -> None:
        self.journal = journal
        self._state = state
        self.snapshots = snapshots
        self._snapshot_bytes = snapshot_bytes
        self._snapshot_entries = snapshot_entries
        self._on_ready = on_ready
        self._on_applied = on_applied
        self._on_peer_index = on_peer_index
        self._on_installed = on_installed
        self._on_members = on_members
        self._clock = clock
        self._crash = on_crash or crash
        self._scheduled: deque[Callable[[], None]] = deque()
        self._links: deque[Link] = deque()  # after the handshake, not yet used by the tick thread
        self._stopping = False
        self.on_disconnect: Callable[[], None] = lambda: None
        """Called on the tick thread when a connection has ended or the members have changed."""
        self.stalled = False
        """Whether the disk is read-only. This member then pauses."""
        self.suspended = False
        """Whether this member has withdrawn from its cluster until it is opened again."""
        self.abstains = False
        """Whether it may lack entries that it acknowledged, and so takes no part in elections."""
        journal.set_read_only_handler(self._wait_for_writable_disk)
        state.set_read_only_handler(self._wait_for_writable_disk)
        self._snapshot_requests: list[tuple[int, Callable[[int | None], None]]] = []
        self._snapshot_retry_at = 0.0
        self._compaction: Compaction | None = None
        self._compaction_callbacks: list[Callable[[bool], None]] = []
        self._compaction_checked_index = 0
        self._peer_index: int | None = None
        self._quorum = False
        self._lease_until = -1.0
        # the commit index and last log index that the followers were sent in this tick
        self._announced_position: tuple[int, int] | None = None
        self.member = journal.identity.member
        self._set_configuration(journal.configuration_at(journal.last_index))
        self._feed = ReplicaFeed(journal, snapshots, self._send, clock)
        self.peers = Peers(self, self._send, clock)
        self.history = History(state, journal.identity.cluster)
        self.divergence = Divergence(self, self._send, self.peers.ping)
        self.contact = Contact(self, clock)
        self.guard = MessageFilter(
            self,
            journal,
            deliver=self._deliver,
            send=self._send,
            backlog=lambda member: self.carrier.backlog(member),
            crash=self._crash,
        )
        core = self._core = Core(self, self.member, self.others, snapshots, state.applied[0])
        self.carrier = carrier(self) if carrier is not None else self._create_connections()
        snapshots.backlog, snapshots.park = self.carrier.backlog, core.park
        snapshots.is_accepted = self.divergence.matching.__contains__
        if self.sole_voter:
            core.start_election()  # there is no other candidate
        core.addOnTickCallback(self._after_commands)
        self._thread = threading.Thread(target=self._run, name="raft", daemon=True)

    def start(self) -> None:
        """Start the tick thread, which runs elections and replication."""
        self._thread.start()

    def stop(self) -> None:
        """Stop the tick thread and sync the journal. Must not be called on that thread."""
        self._stopping = True
        self._wake()
        self._thread.join()
        self.release()

    def suspend(self) -> None:
        """Close all connections, and stop leading, campaigning and accepting proposals."""
        self.suspended = True
        self.call(self.carrier.close)

    def release(self) -> None:
        """Wait for snapshot work and close all connections. No tick may follow."""
        self.snapshots.join()
        if self._compaction is not None:
            self._compaction.close()
        for link in self._links:
            close_socket(link.socket)
        self.carrier.close()
        self._core.free()

    # State, from any thread

    @property
    def leading(self) -> bool:
        """Whether this member is the leader."""
        return self._core.leads and not self.suspended

    @property
    def ready(self) -> bool:
        """Whether this member leads and its first entry of this term is applied."""
        first = self._core.first_of_term
        return self.leading and first is not None and self._state.applied[0] >= first

    @property
    def alone(self) -> bool:
        """Whether this member is the only one."""
        return self.standing and not self.neighbors

    @property
    def voting(self) -> bool:
        """Whether this member is a voter according to its log."""
        return self.member in self.voters

    @property
    def sole_voter(self) -> bool:
        """Whether this member is a majority by itself. It may have replicas."""
        voters = self.voters
        return len(voters) == 1 and self.member in voters

    @property
    def sole_lease_holder(self) -> bool:
        """Whether no other node can hold a lease, so that a revocation needs no confirmation."""
        return self.alone and not self.peers.leases_outstanding()

    @property
    def replica(self) -> bool:
        """Whether this member is a replica, or is waiting to be added as one."""
        return not self.voting and (self.standing or self.journal.identity.joins_as_replica)

    @property
    def quorum(self) -> bool:
        """Whether a write would find a leader and a majority now."""
        if self.stalled or self.suspended:
            return False
        return self.ready if self.sole_voter else self._quorum

    @property
    def lease_valid(self) -> bool:
        """Whether this member has applied every revocation that was acknowledged before now."""
        return self.lease_seconds > 0

    @property
    def lease_seconds(self) -> float:
        """The minimum remaining duration of the lease."""
        if self.sole_voter or self.suspended:
            return SOLE_VOTER_LEASE_SECONDS if self.ready else 0.0
        return max(0.0, self._lease_until - self._clock())

    @property
    def cut_off(self) -> bool:
        """Whether this member is partitioned or stalled, so that waiting for a leader is futile."""
        return self.suspended or (not self.sole_voter and (self.stalled or self.contact.cut_off))

    def had_lease_within(self, seconds: float) -> bool:
        """Whether this member held a valid lease within the last `seconds`."""
        return not self.suspended and self._clock() < self.contact.current_until + seconds

    @property
    def staleness(self) -> float | None:
        """Seconds since this member's lease expired; None if it never had one."""
        if self.lease_valid:
            return 0.0
        until = self.contact.current_until
        return None if until == float("-inf") else max(0.0, self._clock() - until)

    def stale_members(self, index: int, seconds: float) -> dict[str, float]:
        """Map each member that has not applied `index` to its remaining seconds of stale reads."""
        members = self.configuration.tracked - {self.member}
        return self.contact.stale_members(members, dict(self.peers.applied), index, seconds)

    @property
    def term(self) -> int:
        """The current Raft term."""
        return self._core.term

    @property
    def commit(self) -> int:
        """The index of the last log entry known to be committed."""
        return self._core.commit

    @property
    def applied(self) -> int:
        """The index of the last applied log entry."""
        return self._state.applied[0]

    @property
    def leader(self) -> str | None:
        """The id of the leader, as far as this member knows."""
        return self._core.leader

    @property
    def known(self) -> frozenset[str]:
        """All current members, and former ones whose entries are still in the log."""
        changed = (change.member for change in self.journal.changes.values())
        return self.configuration.tracked.union(changed) - {self.member}

    @property
    def changing(self) -> bool:
        """Whether a change of members is in progress."""
        return max(self.journal.changes, default=0) > self.applied

    @property
    def installing(self) -> bool:
        """Whether a snapshot from another member is being installed."""
        return self.snapshots.installing

    @property
    def members(self) -> frozenset[str]:
        """All voters and replicas, including this one while it is a member."""
        return self.configuration.members

    @property
    def voters(self) -> frozenset[str]:
        """All voters, including this one while it is a voter."""
        return self.configuration.voters

    # Requests, from any thread

    def propose(self, entry: bytes, answer: OnOutcome) -> None:
        """Propose an entry, from any thread. `answer` is called on the tick thread, or here."""
        if self.stalled or self.suspended or (not self.sole_voter and not self._quorum):
            answer(None, True)
            return

        def on_result(applied: Applied | None, done: bool, certain: bool) -> None:
            answer(applied if done else None, not done and certain)

        self._core.propose_entry(REGULAR + entry, on_result)

    def call(self, work: Callable[[], None]) -> None:
        """Schedule `work` on the tick thread, between two ticks."""
        self._scheduled.append(work)
        self._wake()

    def snapshot(self, done: Callable[[int | None], None]) -> None:
        """Take a snapshot. `done` runs on the tick thread with its index, or None on failure."""
        self.call(lambda: self._snapshot_requests.append((self._state.applied[0], done)))

    def compact(self, done: Callable[[bool], None]) -> None:
        """Return unused space to the disk. `done` gets whether it succeeded."""

        def begin(index: int | None) -> None:
            if index is None or not self._begin_compaction():
                done(False)
            else:
                self._compaction_callbacks.append(done)

        self.snapshot(begin)

    def read(self, answer: Callable[[int | None], None]) -> None:
        """Call `answer` once all committed entries are applied here, or with None on failure."""
        if self.stalled:
            answer(None)
            return
        self.call(lambda: self.peers.read(answer))

    def settle(self, index: int, answer: Callable[[int | None], None]) -> None:
        """Call `answer` once every member has applied `index` or has lost its lease."""
        self.call(lambda: self.peers.settle(index, answer))

    def change(self, change: MemberChange, done: Callable[[bool], None]) -> None:
        """Change one member. Works on the leader, and for one change at a time (C9)."""

        def on_result(_: Applied | None, changed: bool, __: bool) -> None:
            done(changed)

        def propose_change() -> None:
            if not self.ready or change.member == self.member:
                done(False)
            else:
                self._core.propose_entry(configuration.encode(change), on_result)

        self.call(propose_change)

    def transfer(self, member: str | None, done: Callable[[bool], None]) -> None:
        """Transfer leadership to `member`, or to the most up-to-date peer.

        `done` receives whether the transfer was initiated.
        """
        self.call(lambda: self._core.transfer_to(member, done))

    def adopt(self, link: Link) -> None:
        """Hand an authenticated connection over to the tick thread."""
        self._links.append(link)
        self._wake()

    def committed(
        self, start: int, size: int, done: Callable[[list[LogEntry] | None, int], None]
    ) -> None:
        """Give `done` the committed entries from `start` on, about `size` bytes of them, and the
        commit index. For entries that only a snapshot has, `done` gets None.
        """

        def read() -> None:
            journal, remaining = self.journal, size
            if start <= journal.first_index:
                done(None, self.commit)
                return
            found: list[LogEntry] = []
            for index in range(start, self.commit + 1):
                if remaining <= 0:
                    break
                found.append(journal[index - journal.first_index])
                remaining -= len(found[-1][0])
            done(found, self.commit)

        self.call(read)

    # On the tick thread

    def tick(self, wait: float) -> None:
        """One round: elect, commit, apply, handle requests, send, and wait for more."""
        self.journal.sync()
        self._postpone_election()
        self._core.doTick(wait)
        self._between_ticks()

    def connected(self, member: str) -> None:
        """Notify PySyncObj of a new connection. `member` may be a leader not yet in our log."""
        self._core.connected(member)
        self.peers.connected(member)

    def ended(self, member: str) -> None:
        """Notify PySyncObj that a member disconnected, and cancel its snapshot transfer."""
        self._core.ended(member)
        self.divergence.reset(member)
        self._feed.reset(member)
        # a restarted transfer must begin with its first piece (M2)
        self.snapshots.cancelTransmisstion(Member(member))
        self.on_disconnect()

    def receive(self, member: str, frame: bytes) -> None:
        """Handle a frame of a member. Raises LinkRefused when it is not valid."""
        message = messages.decode(frame)
        kind = message["type"]
        if self.suspended or not self.divergence.incoming(member, message):
            return
        if kind == "request_vote" and (self.abstains or self._is_disruptive(member)):
            return
        accepted = FROM_REPLICAS if member in self.replicas else FROM_ANYONE
        if member not in self.others and kind not in accepted:
            return
        if kind == "taken" or (self.snapshots.sending and member in self.snapshots.recipients):
            self._core.record_response(member)
        if kind == "next_node_idx" and member in self.replicas:
            self._feed.receive(member, message)
        elif kind == "taken":
            self.snapshots.record_progress(Member(member), message["transfer"], message["number"])
        elif not self.peers.receive(member, message):
            self.guard.incoming(member, message)

    def unseat(self, member: str, term: int) -> None:
        """Another member has seen a later term: step down, without voting in it."""
        vote = {"type": "request_vote", "term": term, "last_log_index": -1, "last_log_term": -1}
        self._deliver(member, vote)

    def begin_change(self, change: MemberChange) -> bool:
        """On the leader, adopt a change that is about to be appended. False rejects it (C9)."""
        if not self.ready or self.changing or not self.configuration.allows(change):
            return False
        self._reconfigure(self.configuration.apply(change))
        return True

    def reload_configuration(self) -> None:
        """Adopt the members in the journal. A change takes effect when it is appended."""
        self._reconfigure(self.journal.configuration_at(self.journal.last_index))

    def replicates_to(self, member: str) -> bool:
        """Whether this leader may grant a member leases, and send it entries if it is a replica.

        The member's addition must be committed, or the next leader might not wait for its lease.
        """
        if member not in self.others and member not in self.replicas:
            return False
        changes = self.journal.changes
        newest = next(reversed(changes), 0)
        return newest <= self.applied or changes[newest].member != member

    def may_campaign(self) -> bool:
        """False if an election is unsafe, cannot be won or would depose a healthy leader (M5)."""
        if not self.voting or self.installing or self.abstains or self.suspended:
            return False
        return not self.others or self._core.transfer_requested or self.peers.may_campaign()

    def outgoing(self, member: str, message: Message) -> bool:
        """Send a message of PySyncObj, unless the filter stops it."""
        if "prevLogIdx" in message and self.snapshots.sending:
            # A new term or a late acknowledgment has ended the transfer. The receiver may discard
            # its part, so a later transfer must begin with the first chunk.
            self.snapshots.cancelTransmisstion(Member(member))
        return self.guard.outgoing(member, message)

    def has_wire(self, member: str) -> bool:
        """Whether there is a connection to a member."""
        return self.carrier.has(member)

    def drop_wire(self, member: str) -> None:
        """Close the connection to a member."""
        self.carrier.drop(member)

    def first_entry(self, index: int) -> bytes:
        """The entry with which this member starts its term as the leader."""
        return REGULAR + self.history.start_epoch(index)

    def announced(self) -> bool:
        """Whether the followers were already sent the current commit index and all entries."""
        position, self._announced_position = self._announced_position, None
        return position == (self.commit, self.journal.last_index)

    def apply(self, index: int, entry: bytes) -> Applied | None:
        """Sync the journal and apply a committed entry. Return its commands' outcome, if any."""
        self.journal.sync()  # nothing is applied that could still be lost
        if (
            self.leading
            and self.others
            and index == self.applied + 1
            and self._announced_position is None
        ):
            self._core.send_entries()  # so that all members apply at about the same time
            self._announced_position = self.commit, self.journal.last_index
        term = self.journal.term_at(index)
        if term is None:
            raise Damaged(f"entry {index} is committed but not in the journal")
        kind = entry[:1]
        if kind == REGULAR:
            done = self._state.apply(index, term, entry[1:])
            if not self.history.record(done):
                self._on_applied(done)
            elif self.ready:
                self._on_ready()
            return done
        if kind not in (NO_OP, MEMBERSHIP):
            raise Damaged(f"entry {index} has the unknown type {kind!r}")
        self._state.mark(index, term)
        if (change := configuration.decode(entry)) is not None:
            self._on_members(change)
        return None

    def _is_disruptive(self, member: str) -> bool:
        """Whether a vote request is from a removed member, or from a non-voter despite a leader.

        Two former voters whose logs lack that change give each other their pre-votes. Without a
        leader, the candidate may instead be a new voter that our own log lacks.
        """
        if member not in self.others and self.peers.quorum():
            return True
        return member in self.journal.configuration_at(self.applied).removed

    def _create_connections(self) -> RaftConnections:
        connections = RaftConnections(
            self._core._poller, connected=self.connected, ended=self.ended, receive=self.receive
        )
        connections.can_hold = self._is_idle
        return connections

    def _is_idle(self) -> bool:
        """Whether only heartbeats and pings are exchanged, and the leader's are on time."""
        return (
            self.applied == self.journal.last_index
            and not self.peers.has_requests()
            and (self.leading or self.peers.seconds_until_heartbeat_is_late() > 0)
            and self.snapshots.idle
            and not (self._snapshot_requests or self.snapshots.sending or self.snapshots.moving)
            and self._compaction is None
        )

    def _wait_seconds(self) -> float:
        """How long the next tick may wait for an event."""
        if not self._is_idle():
            return TICK_SECONDS
        if self.alone:
            return ALONE_TICKS * TICK_SECONDS
        if self.leading:
            return self._core.seconds_to_heartbeat(self._clock())
        return max(0.0, self.peers.seconds_until_heartbeat_is_late())

    def _run(self) -> None:
        try:
            while not self._stopping:
                self.tick(self._wait_seconds())
            self.journal.sync()
        except DiskReadOnly as error:
            if not self._stopping:
                self._crash(repr(error))
        except Exception as error:
            log.exception("Raft tick failed")
            self._crash(repr(error))

    def _wait_for_writable_disk(self) -> bool:
        """Pause while the disk is read-only. Returns whether to try again.

        The failed write is retried in place. Peers see a paused member, and reads continue.
        """
        if not self.stalled:
            log.critical("the disk is read-only: this member pauses until that is repaired")
        self.stalled = True
        time.sleep(RETRY_DISK_SECONDS)
        return not self._stopping

    def _send(self, member: str, message: Message) -> bool:
        if member in self.replicas and self.carrier.backlog(member) > BACKLOG_BYTES_MAX:
            return False
        if self.suspended or not self.divergence.outgoing(member, message):
            return False
        return self.carrier.send(member, messages.encode(message))

    def _deliver(self, member: str, message: Message) -> None:
        self._core.deliver(member, message)
        if message["type"] == "append_entries" and self.leader == member:
            self.peers.record_heartbeat()

    def _set_configuration(self, current: Configuration) -> None:
        self.configuration = current
        self.others = current.voters - {self.member}
        """The other voters."""
        self.replicas = current.replicas - {self.member}
        """The other replicas."""
        self.neighbors = self.others | self.replicas if self.voting else self.others
        """The members that this one connects to. Replicas do not connect to each other."""
        self.standing = self.member in current.members

    def _reconfigure(self, current: Configuration) -> None:
        before = self.configuration
        self._set_configuration(current)
        for member in before.replicas - current.replicas:
            self._feed.reset(member)
        self._core.set_voters(self.others)
        for member in sorted(before.members - current.members):
            self.carrier.drop(member)
        for member in before.tracked - current.tracked:
            self.peers.forget(member)
            self.contact.forget(member)
        self.on_disconnect()
        self._on_members(None)

    def _postpone_election(self) -> None:
        now = self._clock()
        if self._core.election_due(now) and not self.may_campaign():
            self._core.postpone_election(now + ELECTION_DELAY_SECONDS)

    def _after_commands(self) -> None:
        """Called in each tick, after new entries were appended and before it waits."""
        self.journal.sync()
        if self.sole_voter and self.leading and self.journal.last_index > self.commit:
            self._wake()  # nothing else would wake it up: commit in the next tick
        self.carrier.end_silent()
        replicas = sorted(self.replicas & self.divergence.matching) if self.leading else []
        connected = [one for one in replicas if self.replicates_to(one)]
        self._feed.tick(connected, self.term, self.applied)
        peers = self.peers
        peers.tick(idle=self._is_idle())
        if isinstance(self.carrier, RaftConnections):
            self.carrier.flush()
        if self.alone:
            return
        self._quorum = peers.quorum()
        self._lease_until = peers.lease_until()
        self.contact.update(
            peers.live_peers(), has_leader=self._quorum, lease_until=self._lease_until
        )

    def _between_ticks(self) -> None:
        if self.stalled:
            self.stalled = False
            log.warning("the disk is writable again")
        while self._scheduled:
            self._scheduled.popleft()()
        while self._links:
            link = self._links.popleft()
            if isinstance(self.carrier, RaftConnections):
                self.carrier.adopt(link)
        peer_index = self.peers.slowest_applied() if self.others else None
        if peer_index != self._peer_index:
            self._peer_index = peer_index
            self._on_peer_index(peer_index)
        self._advance_snapshot_transfers()
        if not self.snapshots.idle:
            return
        if self.snapshots.failed():
            self._snapshot_retry_at = self._clock() + RETRY_SNAPSHOT_SECONDS
            self._complete_snapshot_requests(None)
        if self.snapshots.meta is not None:
            self._complete_snapshot_requests(self.snapshots.meta.index)
        self._compact()
        if self._snapshot_requests or self._snapshot_due():
            self._core.compact(again=self.snapshots.meta is None)

    def _begin_compaction(self) -> bool:
        """Start a compaction if possible. Returns whether one is in progress."""
        meta = self.snapshots.meta
        if self._compaction is None and meta is not None:
            if not self.snapshots.has_room(2 * meta.size):
                return False
            self._compaction = Compaction(self._state, self.journal, self.snapshots, meta)
        return self._compaction is not None

    def _compact(self) -> None:
        """Check after each snapshot whether compaction is worthwhile, and continue one in progress."""
        meta = self.snapshots.meta
        if meta is not None and meta.index != self._compaction_checked_index:
            self._compaction_checked_index = meta.index
            if should_compact(self._state.size(), meta.size):
                log.info(
                    "compacting the tables: %d bytes on disk, %d in use",
                    self._state.size(),
                    meta.size,
                )
                self._begin_compaction()
            elif self.journal.size > JOURNAL_SPARE * self._snapshot_bytes:
                self._compact_journal()
        if self._compaction is None:
            return
        done = self._compaction.step(may_end=not self.snapshots.moving)
        if done is None:
            self._wake()
            return
        self._compaction = None
        if done:
            self._compact_journal()
            log.info("compacted the tables to %d bytes", self._state.size())
        waiting, self._compaction_callbacks = self._compaction_callbacks, []
        for callback in waiting:
            callback(done)

    def _compact_journal(self) -> None:
        if self.journal.bytes <= JOURNAL_REWRITE_BYTES_MAX:
            try:
                self.journal.compact()
            except DiskFull as error:
                log.warning("journal compaction failed: %s", error)

    def _advance_snapshot_transfers(self) -> None:
        """Continue sending a snapshot, and install one that has arrived completely."""
        if self.snapshots.sending:
            self.snapshots.cancel_stalled(self._clock())
            if self.snapshots.refill():
                self._wake()
            if self.snapshots.recipients & self.others:
                self._core.send_more()
        if self.snapshots.moving:
            self.snapshots.drop_abandoned(self._clock())
        if (leader := self.leader) is not None:
            if self.snapshots.must_reconnect(self._clock()):
                self.carrier.drop(leader)
            if (progress := self.snapshots.progress()) is not None:
                transfer, number = progress
                if not self._send(
                    leader, {"type": "taken", "transfer": transfer, "number": number}
                ):
                    self.snapshots.repeat_progress()
        received = self.snapshots.pop_received()
        if received is None:
            return
        meta = received.meta
        if meta.index <= self.commit or self.journal.term_at(meta.index) == meta.term:
            # Installing it would delete the acknowledged entries that follow it (C14).
            self.snapshots.discard_received(received)
            if leader is not None and leader != self.member:
                # Without the new commit index, a conflicting suffix would request it again.
                self._core.deliver(leader, heartbeat(self.term, meta.index))
            return
        self.snapshots.install_received(received)
        self.history.reload()
        if not self._core.resume_from_snapshot(meta.index):
            self._crash(f"the snapshot at {meta.index} could not be installed")
            return
        self.journal.setRaftCommitIndex(meta.index)
        self.journal.sync()
        self.reload_configuration()
        self._on_installed(meta.index)
        if leader is not None and leader != self.member:
            answer = {"next_node_idx": meta.index + 1, "reset": True, "success": True}
            self.guard.outgoing(leader, {"type": "next_node_idx", **answer})

    def _complete_snapshot_requests(self, index: int | None) -> None:
        """Complete the snapshot requests that `index` satisfies. None fails all of them."""
        waiting, self._snapshot_requests = self._snapshot_requests, []
        for min_index, done in waiting:
            if index is None or min_index <= index:
                done(index)
            else:
                self._snapshot_requests.append((min_index, done))

    def _snapshot_due(self) -> bool:
        if self._clock() < self._snapshot_retry_at:
            return False
        journal = self.journal
        snapshot_missing = self.snapshots.meta is None and journal.first_index > 0
        transferring = self.snapshots.sending or self.snapshots.lent
        # a member that receives a snapshot should find the following entries here
        factor = 4 if transferring else 1
        return snapshot_missing or (
            journal.bytes > factor * self._snapshot_bytes
            or len(journal) > factor * self._snapshot_entries
        )

    def _wake(self) -> None:
        self._core.wake()
