"""Corrects the messages between PySyncObj and the network, in both directions.

Each check prevents a lost, duplicated or falsely acknowledged write. Codes such as C1 are
explained in cluster/DESIGN.md#faults-of-pysyncobj. Nothing here needs a socket.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Callable
from typing import Final, Protocol

from cluster.consensus.journal import Journal
from cluster.consensus.messages import Message

log = logging.getLogger("cluster.message_filter")

BACKLOG_BYTES_MAX: Final = 8 << 20
REGULAR: Final = b"\x00"


class RaftState(Protocol):
    """The Raft state that the filter reads."""

    @property
    def term(self) -> int:
        """The current Raft term."""

    @property
    def commit(self) -> int:
        """The index of the last log entry known to be committed."""

    @property
    def applied(self) -> int:
        """The index of the last applied log entry."""

    @property
    def installing(self) -> bool:
        """Whether a snapshot from another member is being installed."""


class MessageFilter:
    """The filter of one member."""

    def __init__(
        self,
        raft: RaftState,
        journal: Journal,
        *,
        deliver: Callable[[str, Message], None],
        send: Callable[[str, Message], bool],
        backlog: Callable[[str], int],
        crash: Callable[[str], None],
    ) -> None:
        """`deliver` goes to PySyncObj and `send` to the network. `backlog` counts unsent bytes."""
        self._raft = raft
        self._journal = journal
        self._deliver = deliver
        self._send = send
        self._backlog = backlog
        self._crash = crash
        self._conflict_term: int | None = None
        self._voters: tuple[int, set[str]] = (0, set())
        self.counts: Counter[str] = Counter()

    def outgoing(self, member: str, message: Message) -> bool:
        """Send a message from PySyncObj. Returns whether it was queued."""
        match message["type"]:
            case "next_node_idx":
                message["term"] = self._raft.term
                if message["success"]:
                    self._journal.sync()  # durable before it is acknowledged (C5)
            case "response_vote":
                self._journal.sync()
            case "append_entries" if message.get("entries"):
                if self._backlog(member) > BACKLOG_BYTES_MAX:
                    self.counts["held back"] += 1  # the next acknowledgement starts it again
                    message = heartbeat(message["term"], 0)
        return self._send(member, message)

    def incoming(self, member: str, message: Message) -> None:
        """Deliver safe messages to PySyncObj, and handle or drop the others."""
        match message["type"]:
            case "next_node_idx" if message["term"] != self._raft.term:
                # acknowledges an entry of an earlier term (C10)
                self.counts["stale acknowledgement"] += 1
            case "response_vote" if not self._is_first_vote(member, message["term"]):
                self.counts["second vote"] += 1  # would count one voter twice (L3)
            case "apply_command" if message["command"][:1] != REGULAR:
                self.counts["strange command"] += 1
            case "append_entries" if message["term"] >= self._raft.term:
                self._on_append_entries(member, message)
            case _:
                self._deliver(member, message)

    def _is_first_vote(self, member: str, term: int) -> bool:
        """Whether this is the member's first vote in this term."""
        if term < self._voters[0]:
            return False  # obsolete, and must not reset the votes of the newer term
        if term > self._voters[0]:
            self._voters = (term, set())
        first = member not in self._voters[1]
        self._voters[1].add(member)
        return first

    def _on_append_entries(self, member: str, message: Message) -> None:
        # A chunk must reach `Snapshots` even now, which otherwise leaves its sender waiting.
        if self._raft.installing and message.get("serialized") is None:
            self._heartbeat_only(member, message["term"])
        elif "prevLogIdx" in message:
            self._append_new_entries(member, message)
        else:
            # a message without a previous entry proves nothing about our last entries (C1)
            message["commit_index"] = 0
            self._deliver(member, message)

    def _heartbeat_only(self, member: str, term: int) -> None:
        """Deliver only a heartbeat while a snapshot is being installed. Acknowledge nothing."""
        self._deliver(member, heartbeat(term, 0))
        self._send_append_response(member, self._journal.last_index + 1, reset=False, success=False)

    def _append_new_entries(self, member: str, message: Message) -> None:
        """Accept the new entries of a message; never truncate entries that match (C2)."""
        journal = self._journal
        prev_log_index, entries = message["prevLogIdx"], message.get("entries") or []
        term = None if prev_log_index is None else journal.term_at(prev_log_index)
        if term is None or term != message["prevLogTerm"]:
            self._back_off(member, message["term"], conflict=term is not None)
            return
        self._conflict_term = None
        known = 0
        if prev_log_index < journal.last_index:
            while known < len(entries) and journal.term_at(entries[known][1]) == entries[known][2]:
                known += 1
        if known == len(entries) and prev_log_index < journal.last_index:
            self.counts["contained"] += 1
            matched = prev_log_index + known
            self._deliver(member, heartbeat(message["term"], min(message["commit_index"], matched)))
            self._send_append_response(member, matched + 1, reset=False, success=True)
            return
        if known:
            self.counts["trimmed"] += 1
            _, message["prevLogIdx"], message["prevLogTerm"] = entries[known - 1]
            message["entries"] = entries[known:]
        if message["prevLogIdx"] < journal.last_index:
            self.counts["truncated"] += 1
            if message["prevLogIdx"] < self._raft.applied:
                self._crash(f"asked to truncate applied entries after {message['prevLogIdx']}")
                return
        self._deliver(member, message)

    def _back_off(self, member: str, term: int, *, conflict: bool) -> None:
        """Make the leader resume at our commit index, where the logs always match.

        Stepping back one entry at a time, as PySyncObj does, is undone by the next batch (H1).
        """
        self.counts["back off"] += 1
        if conflict:
            self._conflict_term = term
        start = self._raft.commit if self._conflict_term == term else self._journal.last_index
        self._deliver(member, heartbeat(term, 0))
        self._send_append_response(member, start + 1, reset=True, success=False)

    def _send_append_response(self, member: str, index: int, *, reset: bool, success: bool) -> None:
        response = {"next_node_idx": index, "reset": reset, "success": success}
        self.outgoing(member, {"type": "next_node_idx", **response})


def heartbeat(term: int, commit: int) -> Message:
    """A message from the leader without entries."""
    return {"type": "append_entries", "term": term, "commit_index": commit}
