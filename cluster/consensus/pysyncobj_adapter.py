"""Adapts PySyncObj. The only file that imports it.

PySyncObj elects leaders and decides what is committed. Its journal, serializer and network are
replaced through private names, so the version is pinned exactly and checked here. Nothing is
pickled.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any, Protocol

import pysyncobj.syncobj
import pysyncobj.version
from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf
from pysyncobj.node import Node as Member
from pysyncobj.transport import Transport

from cluster import configuration
from cluster.configuration import ADD, REMOVE, MemberChange
from cluster.consensus.journal import Journal, LogEntry
from cluster.consensus.messages import Message
from cluster.consensus.snapshots import Snapshots
from cluster.storage.state_machine import Applied

__all__ = ["PYSYNCOBJ", "Core", "Member", "ProposalCallback", "RaftCallbacks"]

PYSYNCOBJ = "0.3.17"
if pysyncobj.version.VERSION != PYSYNCOBJ:
    raise ImportError(f"PySyncObj {PYSYNCOBJ} is needed, found {pysyncobj.version.VERSION}")

HEARTBEAT_SECONDS = 0.1
_DEFINITE = {
    FAIL_REASON.QUEUE_FULL,
    FAIL_REASON.MISSING_LEADER,
    FAIL_REASON.DISCARDED,
    FAIL_REASON.NOT_LEADER,
    FAIL_REASON.REQUEST_DENIED,
}

ProposalCallback = Callable[[Any, bool, bool], None]
"""Callback for a proposal: (result, was applied, certainly was not applied)."""


def _create_journal(journal: Journal) -> Journal:
    return journal


# accepts the object that we pass as `journalFile`
pysyncobj.syncobj.createJournal = _create_journal


class RaftCallbacks(Protocol):
    """The callbacks through which the adapter reaches the Raft member."""

    journal: Journal

    def may_campaign(self) -> bool:
        """Whether this member may start an election now."""

    def outgoing(self, member: str, message: Message) -> bool:
        """Send a message from PySyncObj. Returns whether it was queued."""

    def has_wire(self, member: str) -> bool:
        """Whether there is a connection to a member."""

    def first_entry(self, index: int) -> bytes:
        """The entry with which this member starts its term as the leader."""

    def announced(self) -> bool:
        """Whether the followers were already sent the current commit index and all entries."""

    def apply(self, index: int, entry: bytes) -> Applied | None:
        """Sync the journal and apply a committed entry. Return its commands' outcome, if any."""

    def begin_change(self, change: MemberChange) -> bool:
        """On the leader, adopt a change that is about to be appended. False rejects it."""

    def reload_configuration(self) -> None:
        """Adopt the members in the journal. A change takes effect when it is appended."""


class _Transport(Transport):  # type: ignore[misc]
    """PySyncObj's network interface, on top of the message filter and our connections."""

    ready = True

    def __init__(self, raft: RaftCallbacks, me: Member) -> None:
        super().__init__(None, me, [])
        self._raft = raft

    def tryGetReady(self) -> None: ...
    def waitReady(self) -> None: ...
    def destroy(self) -> None: ...

    def send(self, node: Member, message: Message) -> bool:
        return self._raft.outgoing(node.id, message)

    def addNode(self, node: Member) -> None:
        if self._raft.has_wire(node.id):
            self._onNodeConnected(node)

    def dropNode(self, node: Member) -> None:
        """Keep the connection, because a demoted voter still needs it."""


class Core(SyncObj):  # type: ignore[misc]
    """PySyncObj with its apply, its membership entries and its serializer replaced."""

    def __init__(
        self,
        raft: RaftCallbacks,
        me: str,
        others: Iterable[str],
        snapshots: Snapshots,
        applied: int,
    ) -> None:
        """`applied` is the state's applied index. Entries up to it are not read again."""
        self._raft = raft
        member = Member(me)
        transport = self.transport = _Transport(raft, member)
        nodes = [Member(other) for other in others]
        self._parked: dict[Member, int] = {}
        self._reconfigured = False
        conf = _conf(raft.journal)
        super().__init__(member, nodes, conf, nodeClass=Member, transport=transport)
        self._SyncObj__serializer = snapshots
        self._SyncObj__raftLastApplied = applied

    def _SyncObj__doApplyCommand(self, command: bytes) -> Applied | None:
        return self._raft.apply(self.raftLastApplied + 1, command)

    def _SyncObj__parseChangeClusterRequest(self, command: bytes) -> MemberChange | None:
        return configuration.decode(command)

    def _SyncObj__getEntries(
        self, start: int | None, count: int | None = None, maxSizeBytes: int | None = None
    ) -> list[LogEntry]:
        return [] if start is None else self._raft.journal.read_entries(start, count, maxSizeBytes)

    def _SyncObj__getCurrentLogIndex(self) -> int:
        return self._raft.journal.last_index

    def _SyncObj__getCurrentLogTerm(self) -> int:
        journal = self._raft.journal
        return journal.term_at(journal.last_index) or 0

    def _SyncObj__onBecomeLeader(self) -> None:
        """Like the original, but the term starts with our entry instead of a no-op."""
        self._SyncObj__raftLeader = self.selfNode
        self._SyncObj__setState(pysyncobj.syncobj._RAFT_STATE.LEADER)
        index = self._SyncObj__noopIDx = self._raft.journal.last_index + 1
        self._SyncObj__lastResponseTime.clear()
        # A parked member would resume an earlier term's transfer, whose chunks it may have ignored.
        self._parked.clear()
        for node in self.otherNodes:
            self._SyncObj__raftNextIndex[node] = index
            self._SyncObj__raftMatchIndex[node] = 0
            self._SyncObj__lastResponseTime[node] = pysyncobj.syncobj.monotonicTime()
        self._raft.journal.add(self._raft.first_entry(index), index, self.term)
        self._SyncObj__sendAppendEntries()

    def _SyncObj__sendAppendEntries(self) -> None:
        if self._raft.announced():
            return
        for node, index in self._parked.items():
            if self._SyncObj__raftNextIndex.get(node) == index:
                self._SyncObj__raftNextIndex[node] = self._raft.journal.first_index
        self._parked.clear()
        SyncObj._SyncObj__sendAppendEntries(self)

    def park(self, node: Member) -> None:
        """Skip a member for this tick, because no snapshot chunk can be sent to it now.

        PySyncObj would otherwise busy-loop and send heartbeats until the tick ends.
        """
        index = self._parked[node] = self._raft.journal.last_index + 1
        self._SyncObj__raftNextIndex[node] = index

    def _SyncObj__changeCluster(self, request: MemberChange) -> bool:
        return self._raft.begin_change(request)

    def _SyncObj__doChangeCluster(self, request: MemberChange, reverse: bool = False) -> None:
        """Note that a follower appends or truncates a change. Only the journal knows the result."""
        self._reconfigured = True

    def _SyncObj__connectedToAnyone(self) -> bool:
        """PySyncObj's last condition for starting an election."""
        return self._raft.may_campaign() and bool(SyncObj._SyncObj__connectedToAnyone(self))

    def set_voters(self, others: frozenset[str]) -> None:
        """Set the other members that PySyncObj replicates to and counts."""
        before = self.others
        for member in sorted(before ^ others):
            self._SyncObj__serializer.cancelTransmisstion(Member(member))
            SyncObj._SyncObj__doChangeCluster(self, (REMOVE if member in before else ADD, member))

    # State

    @property
    def leads(self) -> bool:
        """Whether this member is the leader."""
        return bool(self._isLeader())

    @property
    def first_of_term(self) -> int | None:
        """The index of the entry that started this leader's term."""
        index: int | None = self._SyncObj__noopIDx
        return index

    @property
    def term(self) -> int:
        """The current Raft term."""
        return int(self.raftCurrentTerm)

    @property
    def commit(self) -> int:
        """The index of the last log entry known to be committed."""
        return int(self.raftCommitIndex)

    @property
    def leader(self) -> str | None:
        """The ID of the leader, or None if it is unknown."""
        node = self._getLeader()
        return None if node is None else str(node.id)

    @property
    def others(self) -> frozenset[str]:
        """The IDs of the other voters."""
        return frozenset(str(node.id) for node in self.otherNodes)

    # Requests

    def propose_entry(self, entry: bytes, callback: ProposalCallback) -> None:
        """Propose an entry, from any thread."""

        def on_result(value: Any, reason: int) -> None:
            callback(value, reason == FAIL_REASON.SUCCESS, reason in _DEFINITE)

        # the pipe is full: the entry is queued, and the thread will wake up
        with suppress(BlockingIOError):
            self._applyCommand(entry, on_result)

    def transfer_to(self, member: str | None, done: Callable[[bool], None]) -> None:
        """Transfer leadership to `member`, or to the most up-to-date peer.

        `done` receives whether the transfer was initiated.
        """
        self.transferLeadership(member, lambda _, reason: done(reason == FAIL_REASON.SUCCESS))

    def wake(self) -> None:
        """Wake up the tick thread, from any thread."""
        with suppress(BlockingIOError):  # the pipe is full: it wakes up already
            self._SyncObj__pipeNotifier.notify()

    def free(self) -> None:
        """Close the wakeup pipe. No tick may follow."""
        notifier = self._SyncObj__pipeNotifier
        for fd in (notifier._PipeNotifier__pipeR, notifier._PipeNotifier__pipeW):
            self._poller.unsubscribe(fd)
            os.close(fd)

    # Events

    def connected(self, member: str) -> None:
        """Notify PySyncObj that a member has connected, perhaps with an older copy of its log."""
        if Member(member) in self._SyncObj__raftMatchIndex:
            self._SyncObj__raftMatchIndex[Member(member)] = 0
        self.transport._onNodeConnected(Member(member))

    def ended(self, member: str) -> None:
        """Notify PySyncObj that a member has disconnected."""
        self.transport._onNodeDisconnected(Member(member))

    def deliver(self, member: str, message: Message) -> None:
        """Pass a member's message to PySyncObj."""
        self.transport._onMessageReceived(Member(member), message)
        if self._reconfigured:
            self._reconfigured = False
            self._raft.reload_configuration()

    def record_response(self, member: str) -> None:
        """Report that a voter responds, although it acknowledges no entry during a transfer (H9)."""
        if member in self.others:
            response = {"next_node_idx": 0, "reset": False, "success": False}
            self.deliver(member, {"type": "next_node_idx", **response})

    # Triggers

    def send_entries(self) -> None:
        """Send new entries to the followers immediately."""
        self._SyncObj__sendAppendEntries()

    def send_more(self) -> None:
        """Schedule replication for the next tick."""
        self._SyncObj__newAppendEntriesTime = 0

    def start_election(self) -> None:
        """Expire the election timer, so that the next tick starts an election."""
        self._SyncObj__raftElectionDeadline = 0.0

    def election_due(self, now: float) -> bool:
        """Whether it would start an election in the next tick."""
        return not self.leads and self._SyncObj__raftElectionDeadline < now

    def seconds_to_heartbeat(self, now: float) -> float:
        """On the leader, the time from the end of the next tick to the heartbeat after it."""
        remaining: float = self._SyncObj__newAppendEntriesTime - now
        return remaining if remaining >= 0 else HEARTBEAT_SECONDS

    def postpone_election(self, until: float) -> None:
        """Move the election deadline to `until`."""
        self._SyncObj__raftElectionDeadline = until

    @property
    def transfer_requested(self) -> bool:
        """Whether PySyncObj has a leadership transfer in progress."""
        return bool(self._SyncObj__transferInProgress)

    def compact(self, *, again: bool) -> None:
        """Take a snapshot. `again` allows replacing a damaged one at the same index."""
        if again:
            self._SyncObj__lastSerializedEntry = None
        self.forceLogCompaction()

    def resume_from_snapshot(self, index: int) -> bool:
        """Continue after the snapshot that was installed. Returns whether PySyncObj accepted it."""
        self._SyncObj__loadDumpFile(clearJournal=True)
        if self.raftLastApplied != index or self._raft.journal.last_index != index:
            return False
        self._SyncObj__raftCommitIndex = max(self.commit, index)
        return True


def _conf(journal: Journal) -> SyncObjConf:
    return SyncObjConf(
        autoTick=False,
        dynamicMembershipChange=True,
        appendEntriesUseBatch=False,
        appendEntriesBatchSizeBytes=2 << 20,
        raftMinTimeout=0.5,
        raftMaxTimeout=1.0,
        appendEntriesPeriod=HEARTBEAT_SECONDS,
        leaderFallbackTimeout=1.5,
        connectionTimeout=2.0,
        connectionRetryTime=0.5,
        commandsWaitLeader=False,
        commandsQueueSize=1000,
        dnsCacheTime=5,
        dnsFailCacheTime=1,
        logCompactionMinEntries=2**31,
        logCompactionMinTime=10**9,
        journalFile=journal,
        fullDumpFile=None,
        useFork=False,
    )
