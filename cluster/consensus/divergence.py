"""Isolates members whose applied histories conflict, and decides which side resynchronizes.

Pings and pongs carry the sender's position. The member that is ahead can check the other's, so one
round trip compares both. Until then, and after a conflict, no other message passes: a member from
another history cannot vote, acknowledge, depose a leader or hold a lease.

Only applied entries are compared. Raft never lets those differ, so neither an uncommitted suffix nor
a stale leader causes a conflict. This module runs on the tick thread and uses no sockets.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator
from itertools import takewhile
from typing import Final, Protocol

from cluster.configuration import name_of
from cluster.consensus.history import History, Position
from cluster.consensus.journal import Journal
from cluster.consensus.messages import Message

log = logging.getLogger("cluster.divergence")

COMPARISON: Final = frozenset({"ping", "pong", "diverged"})


class RaftState(Protocol):
    """The Raft state that the comparison reads."""

    journal: Journal
    history: History
    neighbors: frozenset[str]

    @property
    def term(self) -> int: ...
    @property
    def applied(self) -> int: ...
    @property
    def leading(self) -> bool: ...
    @property
    def quorum(self) -> bool: ...
    @property
    def cut_off(self) -> bool: ...
    @property
    def replica(self) -> bool: ...
    @property
    def voters(self) -> frozenset[str]: ...


class Divergence:
    """The result of comparing histories on each open connection."""

    def __init__(
        self, raft: RaftState, send: Callable[[str, Message], bool], ping: Callable[[str], None]
    ) -> None:
        self._raft = raft
        self._send = send
        self._ping = ping
        self.matching: set[str] = set()
        self.conflicts: dict[str, bool] = {}
        """The members with another history, and whether each one leads a majority."""
        self._rejected_epochs: dict[str, bytes] = {}
        """For each member, its latest epoch as a leader whose log lacks an applied entry."""

    def reset(self, member: str) -> None:
        """Discard the result for a closed connection. The member may return with other data."""
        self.matching.discard(member)
        self.conflicts.pop(member, None)

    def outgoing(self, member: str, message: Message) -> bool:
        """Add this member's history to a message. Returns whether it may be sent."""
        kind, history = message["type"], self._raft.history
        if kind in ("ping", "pong"):
            message["position"] = history.position()
        elif kind == "append_entries" and history.own_epoch is not None:
            message["epoch"] = history.own_epoch
        return kind in COMPARISON or member in self.matching

    def incoming(self, member: str, message: Message) -> bool:
        """Compare the history in a message. Returns whether it may be processed."""
        kind = message["type"]
        if kind not in COMPARISON:
            return member in self.matching and not self._lacks_applied_entries(member, message)
        known = member in self.conflicts
        if known or kind == "diverged" or self._conflicts_with(message["position"]):
            if not known:
                log.error("the history of %s conflicts with this node's", name_of(member))
            self.matching.discard(member)
            self.conflicts[member] = message.get("leads", self.conflicts.get(member, False))
            if kind == "ping" or not known:
                leads = self._raft.leading and self._raft.quorum
                self._send(member, {"type": "diverged", "leads": leads})
            return False
        if kind == "pong":
            self.matching.add(member)
        elif member not in self.matching and member not in self._raft.neighbors:
            self._ping(member)  # a leader that our log does not list yet gets no regular pings
        return True

    def overruling_leader(self) -> str | None:
        """The leader whose history must replace this member's, if any. Any thread may call this.

        A voter yields only if its own history can no longer reach a majority. Otherwise one voter
        that was rolled back to when it was the only one could reset all the others.
        """
        raft, conflicts = self._raft, self.conflicts.copy()
        outvoted = 2 * len(raft.voters - conflicts.keys()) <= len(raft.voters)
        # Any copy of a former single node leads a conflicting history, so a voter must confirm it.
        abandoned = raft.replica and raft.cut_off and not raft.voters.isdisjoint(conflicts)
        if not (outvoted or abandoned):
            return None
        return next((member for member, leads in conflicts.items() if leads), None)

    def _conflicts_with(self, position: Position) -> bool:
        raft = self._raft
        if position.applied <= raft.applied:
            term = raft.journal.term_at(position.applied)
            return term not in (None, position.term) or raft.history.conflicts_with(position)
        # A leader that was resumed from a memory snapshot continues its epoch.
        own_term = raft.leading and position.term == raft.term
        return own_term and position.applied > raft.journal.last_index

    def _lacks_applied_entries(self, member: str, message: Message) -> bool:
        """Whether a leader's epoch or entries differ from an entry that is applied here.

        The last comparison preceded that conflict. The leader must not commit it with our help.
        Its log cannot change within the epoch, and its heartbeats would prevent an election.
        """
        raft = self._raft
        if (epoch := message.get("epoch")) is None or message["term"] < raft.term:
            return False
        if epoch[0] <= raft.applied:
            return bool(epoch[1] != raft.history.newest_id)
        if self._rejected_epochs.get(member) == epoch[1]:
            return True
        applied = takewhile(lambda entry: entry[0] <= raft.applied, _indexes_and_terms(message))
        if all(raft.journal.term_at(index) in (None, term) for index, term in applied):
            return False
        log.error("ignoring the leader %s: its log contradicts an applied entry", name_of(member))
        self._rejected_epochs[member] = epoch[1]
        return True


def _indexes_and_terms(message: Message) -> Iterator[tuple[int, int]]:
    """The part of the leader's log that an `append_entries` message reveals."""
    if message.get("prevLogIdx") is not None:
        yield message["prevLogIdx"], message["prevLogTerm"]
    for _, index, term in message.get("entries") or ():
        yield index, term
