"""Streams committed entries and snapshots from the leader to its replicas.

Runs on the tick thread and uses no sockets. The messages are ordinary `append_entries`, so a replica
receives them like any follower. PySyncObj never learns about replicas, and so cannot count them.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from cluster.consensus.journal import Journal, LogEntry
from cluster.consensus.messages import Message
from cluster.consensus.pysyncobj_adapter import Member
from cluster.consensus.snapshots import Snapshots

HEARTBEAT_SECONDS: Final = 0.1
BATCH_ENTRIES_MAX: Final = 256
BATCH_BYTES_MAX: Final = 256 << 10
WINDOW_ENTRIES: Final = 1024
WINDOW_BYTES: Final = 2 << 20
"""Flow control: no further batch is sent to a replica with this much unacknowledged."""


@dataclass(slots=True)
class _Progress:
    """The replication state of one replica."""

    next_index: int
    probing: bool = True
    """Whether `next_index` is unconfirmed. No entries are sent until the replica confirms it."""
    in_flight: deque[tuple[int, int]] = field(default_factory=deque)
    """The index and size of each unacknowledged entry."""
    in_flight_bytes: int = 0
    sent_at: float = float("-inf")
    transferring: bool = False
    """Whether a snapshot transfer has begun."""


class ReplicaFeed:
    """The leader's side of replication to replicas."""

    def __init__(
        self,
        journal: Journal,
        snapshots: Snapshots,
        send: Callable[[str, Message], bool],
        clock: Callable[[], float],
    ) -> None:
        self._journal = journal
        self._snapshots = snapshots
        self._send = send
        self._clock = clock
        self._term = -1
        self._applied = 0
        self._progress: dict[str, _Progress] = {}

    def tick(self, replicas: list[str], term: int, applied: int) -> None:
        """Send each of these replicas its next batch of the entries up to `applied`."""
        for member in self._progress.keys() - (replicas if term == self._term else ()):
            self.reset(member)
        self._term, self._applied = term, applied
        for member in replicas:
            progress = self._progress.get(member)
            if progress is None:
                progress = self._progress[member] = _Progress(applied + 1)
            if progress.next_index <= self._journal.first_index:
                self._send_snapshot(member, progress)
            else:
                self._send_entries(member, progress)

    def reset(self, member: str) -> None:
        """Discard a replica's progress, after its connection or role has changed."""
        if self._progress.pop(member, None) is not None:
            self._snapshots.cancelTransmisstion(Member(member))

    def receive(self, member: str, response: Message) -> None:
        """Handle a replica's acknowledgment or rejection."""
        progress = self._progress.get(member)
        if progress is None or response["term"] != self._term or progress.transferring:
            return
        # A former voter may have entries that are not committed yet.
        next_index = min(response["next_node_idx"], self._applied + 1)
        if not response["success"]:
            repeated = progress.probing and next_index == progress.next_index
            if response["reset"] and not repeated:
                self._progress[member] = _Progress(next_index)
            return
        if progress.probing:
            progress.probing, progress.next_index = False, next_index
        while progress.in_flight and progress.in_flight[0][0] < next_index:
            progress.in_flight_bytes -= progress.in_flight.popleft()[1]

    def _send_entries(self, member: str, progress: _Progress) -> None:
        entries = self._next_batch(progress)
        if not entries and not self._heartbeat_due(progress):
            return
        previous = progress.next_index - 1
        for command, index, _ in entries:
            progress.in_flight.append((index, len(command)))
            progress.in_flight_bytes += len(command)
        progress.next_index += len(entries)
        term = self._journal.term_at(previous)
        self._append(member, progress, prevLogIdx=previous, prevLogTerm=term, entries=entries)

    def _next_batch(self, progress: _Progress) -> list[LogEntry]:
        count = min(
            self._applied + 1 - progress.next_index,
            WINDOW_ENTRIES - len(progress.in_flight),
            BATCH_ENTRIES_MAX,
        )
        if count <= 0 or progress.probing or progress.in_flight_bytes >= WINDOW_BYTES:
            return []
        return self._journal.read_entries(progress.next_index, count, BATCH_BYTES_MAX)

    def _send_snapshot(self, member: str, progress: _Progress) -> None:
        if progress.transferring and member not in self._snapshots.recipients:
            self.reset(member)  # the transfer was canceled
            return
        while (chunk := self._snapshots.next_piece(Member(member))) is not None:
            progress.transferring = True
            _, _, last = chunk
            if not self._append(member, progress, serialized=chunk) or last:
                self.reset(member)  # the next probe finds out whether it was installed
                return
        if self._heartbeat_due(progress):
            self._append(member, progress)

    def _heartbeat_due(self, progress: _Progress) -> bool:
        return self._clock() - progress.sent_at >= HEARTBEAT_SECONDS

    def _append(self, member: str, progress: _Progress, **fields: object) -> bool:
        progress.sent_at = self._clock()
        header = {"type": "append_entries", "term": self._term, "commit_index": self._applied}
        return self._send(member, header | fields)
