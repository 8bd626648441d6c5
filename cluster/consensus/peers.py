"""Peer liveness, applied indexes, read indexes, leases and pre-votes, all based on pings.

This module runs on the tick thread and uses no sockets. An echoed `sent` timestamp is compared only
with the clock that produced it.

Lease safety: a leader grants leases only while a quorum has responded to a ping sent within
EVIDENCE_SECONDS. A member that responds in a term has not voted in a later one. A new leader can
therefore start at most EVIDENCE_SECONDS before its predecessor's last grant. It waits for that time
plus one lease before it confirms a revocation.
"""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, Protocol

from cluster.consensus.messages import Message
from cluster.consensus.reports import Reports

PING_SECONDS: Final = 0.1
PING_EARLY_SECONDS: Final = 0.04
"""An idle member pings this much sooner if it is awake, so that its pings follow the heartbeats."""
FOLLOWER_PING_SECONDS: Final = 0.3
"""Between idle followers. Their pings count only as pre-votes, which need a missing leader."""
HEARTBEAT_LATE_SECONDS: Final = 0.15
REACHABLE_SECONDS: Final = 1.0
LEASE_SECONDS: Final = 1.0
EVIDENCE_SECONDS: Final = 0.5
CLOCK_MARGIN: Final = 1.1
"""The rates of two clocks differ by at most this much."""
REQUEST_SECONDS: Final = 1.0
SETTLE_SECONDS: Final = 2.5
PRE_VOTE_SECONDS: Final = 0.35
LEADER_TIMEOUT_SECONDS: Final = 0.5
LAG_MAX: Final = 100
"""Members lagging by more entries than this are left out of the visibility wait."""
PENDING_MAX: Final = 10_000

IndexCallback = Callable[[int | None], None]


class RaftState(Protocol):
    """The Raft state that peer tracking reads."""

    @property
    def leading(self) -> bool:
        """Whether this member is the leader."""

    @property
    def ready(self) -> bool:
        """Whether this member leads and its first entry of this term is applied."""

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
    def leader(self) -> str | None:
        """The ID of the leader, or None if it is unknown."""

    @property
    def others(self) -> frozenset[str]:
        """The IDs of the other voters. Only they count toward a majority."""

    @property
    def replicas(self) -> frozenset[str]:
        """The IDs of the other replicas."""

    @property
    def neighbors(self) -> frozenset[str]:
        """The members that this one connects to."""

    def replicates_to(self, member: str) -> bool:
        """Whether this leader may grant a member leases, and send it entries if it is a replica."""

    @property
    def known(self) -> frozenset[str]:
        """All current members, and former ones whose entries are still in the log."""

    def unseat(self, member: str, term: int) -> None:
        """Another member has seen a later term: step down, without voting in it."""


@dataclass(slots=True)
class _PendingRequest:
    """A pending request. `at` is its start time, or its deadline if it was sent to the leader."""

    at: float
    index: int
    callback: IndexCallback


class Peers:
    """Tracks the other members and serves read index and revocation requests."""

    def __init__(
        self, raft: RaftState, send: Callable[[str, Message], bool], clock: Callable[[], float]
    ) -> None:
        self._raft = raft
        self._send = send
        self._clock = clock
        self.applied: dict[str, int] = {}
        self.reports = Reports(clock)
        self._last_contact: dict[str, float] = {}
        self._last_response: dict[str, float] = {}  # the send time of the last acknowledged ping
        # when the leader last reported its reachable peers, and their applied indexes
        self._leader_report: tuple[float, dict[str, int]] = (-9.0, {})
        self._voters_pinged_at = self._replicas_pinged_at = -1.0
        self._followers_pinged_at = -1.0
        self._response_wanted_since = -1.0
        self._announced_applied = 0
        # responses to requests of an earlier process must not match (C12)
        self._seq = random.getrandbits(48)
        self._term = -1  # the term of `_acked_at`; -1 while another member leads
        self._acked_at: dict[str, float] = {}
        self._lease_expiry: dict[str, float] = {}  # until when a member may hold a lease
        self._last_lease_expiry = -1.0
        self._leases: deque[tuple[float, int]] = deque(maxlen=32)
        self._heartbeat_at = -1.0
        self._leaderless_at: dict[
            str, float
        ] = {}  # when each member last reported having no leader
        self._pending_reads: list[_PendingRequest] = []  # of all members, while leading
        self._pending_revocations: list[_PendingRequest] = []
        self._forwarded: dict[int, _PendingRequest] = {}  # our own, sent to another leader
        self._awaiting_apply: list[_PendingRequest] = []

    # Requests of this member

    def read(self, callback: IndexCallback) -> None:
        """Call `callback` once all committed entries are applied here, or with None on failure."""
        if self._raft.leading:
            self._begin_read(self._await_applied(callback))
        else:
            self._send_to_leader("read", self._await_applied(callback))

    def settle(self, index: int, callback: IndexCallback) -> None:
        """Call `callback` once every member has applied `index` or has lost its lease."""
        if self._raft.leading:
            self._begin_revocation(index, callback)
        else:
            self._send_to_leader("settle", callback, index=index)

    def lease_until(self) -> float:
        """The expiry of this member's lease, on the local clock."""
        raft = self._raft
        if raft.leading:
            return self._quorum_confirmed_at() + EVIDENCE_SECONDS if raft.ready else -1.0
        applied = raft.applied
        sent = max((sent for sent, commit in self._leases if commit <= applied), default=-9.0)
        return sent + LEASE_SECONDS

    def leases_outstanding(self) -> bool:
        """On the leader, whether another node may hold a lease, even if it is no longer a member."""
        return self._clock() <= self._last_lease_expiry

    def reachable(self) -> frozenset[str]:
        """The peers that sent a message within REACHABLE_SECONDS."""
        since = self._clock() - REACHABLE_SECONDS
        return frozenset(
            m for m in self._raft.neighbors if self._last_contact.get(m, -9.0) >= since
        )

    def live_peers(self) -> frozenset[str]:
        """The peers that this member or its leader can reach."""
        at, reported = self._leader_report
        if self._raft.leading or self._clock() - at >= REACHABLE_SECONDS:
            return self.reachable()
        return self.reachable() | (self._raft.others | self._raft.replicas).intersection(reported)

    def responded_since(self, since: float) -> frozenset[str]:
        """The peers that responded to a ping sent after `since`. The next ping goes to all."""
        self._response_wanted_since = max(since, self._response_wanted_since)
        return frozenset(
            member for member, sent in list(self._last_response.items()) if sent >= since
        )

    def quorum(self) -> bool:
        """Whether a write would find a leader and a majority, as far as this member knows."""
        raft = self._raft
        if raft.leading:
            return raft.ready and self._clock() - self._quorum_confirmed_at() < REACHABLE_SECONDS
        return raft.leader is not None and self._clock() - self._heartbeat_at < REACHABLE_SECONDS

    def slowest_applied(self) -> int | None:
        """The lowest applied index among the other healthy voters; None if there are none.

        A healthy voter lags by at most LAG_MAX and is reachable from here or from the leader.
        """
        raft = self._raft
        behind = raft.commit - LAG_MAX
        found = {m: self.applied.get(m, 0) for m in self.reachable() & raft.others}
        at, reported = self._leader_report
        if not raft.leading and self._clock() - at < REACHABLE_SECONDS:
            for m in raft.others.intersection(reported).difference(found):
                found[m] = max(reported[m], self.applied.get(m, 0))
        return min((index for index in found.values() if index >= behind), default=None)

    def may_campaign(self) -> bool:
        """Pre-vote: whether a majority has no leader. Otherwise an election would only disrupt."""
        since = self._clock() - PRE_VOTE_SECONDS
        others = self._raft.others
        pre_votes = 1 + sum(self._leaderless_at.get(member, -9.0) >= since for member in others)
        return 2 * pre_votes > len(others) + 1

    # Called by the tick thread

    def record_heartbeat(self) -> None:
        """Record a heartbeat from the leader."""
        self._heartbeat_at = self._clock()

    def has_requests(self) -> bool:
        """Whether a read index or a revocation is pending."""
        return bool(
            self._pending_reads
            or self._pending_revocations
            or self._forwarded
            or self._awaiting_apply
        )

    def seconds_until_heartbeat_is_late(self) -> float:
        """On a follower. It is negative while the leader is silent."""
        return self._heartbeat_at + HEARTBEAT_LATE_SECONDS - self._clock()

    def tick(self, *, idle: bool = False) -> None:
        """Send pings and the applied index, and complete or expire pending requests."""
        now, raft = self._clock(), self._raft
        self._track_leadership(now)
        interval = PING_SECONDS - PING_EARLY_SECONDS if idle else PING_SECONDS
        if now - self._voters_pinged_at >= interval:
            self._voters_pinged_at = now
            self._ping(self._voters_to_ping(now, idle=idle), now)
        if now - self._replicas_pinged_at >= interval:  # a read index triggers no ping to them
            self._replicas_pinged_at = now
            self._ping(raft.neighbors - raft.others, now)
        if raft.applied != self._announced_applied:
            self._announced_applied = raft.applied
            for member in sorted(raft.neighbors):
                self._send(member, {"type": "applied", "index": self._announced_applied})
        self._complete_pending(now)

    def receive(self, member: str, message: Message) -> bool:
        """Handle one of our own messages. Returns False for a message of PySyncObj."""
        self._last_contact[member] = self._clock()
        match message["type"]:
            case "ping":
                self._record_applied(member, message["applied"])
                self.reports.receive(member, message)
                self._pong(member, message["sent"])
            case "pong":
                self._record_applied(member, message["applied"])
                self._on_pong(member, message)
            case "applied":
                self._record_applied(member, message["index"])
            case "read":
                seq = message["seq"]
                reply = {"type": "reading", "seq": seq}
                self._begin_read(lambda index: self._reply(member, reply | {"index": index}))
            case "settle":
                seq = message["seq"]
                self._begin_revocation(
                    message["index"], lambda index: self._reply_confirmed(member, seq, index)
                )
            case "reading" | "settled":
                self._record_relayed(message)
                if (forwarded := self._forwarded.pop(message["seq"], None)) is not None:
                    forwarded.callback(message.get("index", forwarded.index))
            case _:
                return False
        return True

    def connected(self, member: str) -> None:
        """Ping a member that has connected. After a rollback, its applied index is lower."""
        self.applied.pop(member, None)
        self.reports.reset(member)
        self.ping(member)

    def ping(self, member: str) -> None:
        """Ping one member now."""
        self._ping(frozenset((member,)), self._clock())

    def forget(self, member: str) -> None:
        """Discard the state of a former member, except for a lease that it may still hold."""
        for table in (
            self.applied,
            self._last_contact,
            self._last_response,
            self._acked_at,
            self._leaderless_at,
        ):
            table.pop(member, None)
        self.reports.reset(member)
        now = self._clock()
        self._lease_expiry = {
            peer: until for peer, until in self._lease_expiry.items() if until >= now
        }

    def _applied_by_peer(self) -> dict[str, int]:
        return {member: self.applied.get(member, 0) for member in self.reachable()}

    def _record_relayed(self, message: Message) -> None:
        """Record the replicas' progress from the leader. Replicas do not connect to each other."""
        relayed = message.get("hears", {})
        for member in self._raft.replicas.intersection(relayed):
            self._record_applied(member, relayed[member])

    def _record_applied(self, member: str, index: int) -> None:
        self.applied[member] = max(index, self.applied.get(member, 0))

    def _send_to_leader(self, kind: str, callback: IndexCallback, **fields: int) -> None:
        leader = self._raft.leader
        self._seq += 1
        message = {"type": kind, "seq": self._seq, **fields}
        if leader is None or len(self._forwarded) > PENDING_MAX or not self._send(leader, message):
            callback(None)
            return
        until = self._clock() + (SETTLE_SECONDS if kind == "settle" else REQUEST_SECONDS)
        self._forwarded[self._seq] = _PendingRequest(until, fields.get("index", 0), callback)

    def _reply(self, member: str, message: Message) -> None:
        self._send(member, message)

    def _reply_confirmed(self, member: str, seq: int, index: int | None) -> None:
        if index is not None:  # otherwise the sender times out and retries with the next leader
            self._reply(member, {"type": "settled", "seq": seq, "hears": self._applied_by_peer()})

    def _begin_read(self, callback: IndexCallback) -> None:
        raft = self._raft
        if not raft.ready or len(self._pending_reads) > PENDING_MAX:
            callback(None)
        elif not raft.others:
            callback(raft.commit)
        else:
            now = self._clock()
            self._pending_reads.append(_PendingRequest(now, raft.commit, callback))
            if self._voters_pinged_at < now:
                self._voters_pinged_at = -1.0  # ping in this tick

    def _begin_revocation(self, index: int, callback: IndexCallback) -> None:
        if self._raft.ready and len(self._pending_revocations) <= PENDING_MAX:
            self._pending_revocations.append(_PendingRequest(self._clock(), index, callback))
        else:
            callback(None)

    def _await_applied(self, callback: IndexCallback) -> IndexCallback:
        def at(index: int | None) -> None:
            if index is None or index <= self._raft.applied:
                callback(index)
            else:
                self._awaiting_apply.append(_PendingRequest(self._clock(), index, callback))

        return at

    def _track_leadership(self, now: float) -> None:
        raft = self._raft
        term = raft.term if raft.leading else -1
        if term == self._term:
            return
        self._term = term
        self._acked_at.clear()
        failed, self._pending_reads, self._pending_revocations = (
            [*self._pending_reads, *self._pending_revocations],
            [],
            [],
        )
        for request in failed:
            request.callback(None)
        if raft.leading:  # the previous leader may have granted leases, and holds one itself
            until = now + (EVIDENCE_SECONDS + LEASE_SECONDS) * CLOCK_MARGIN
            self._lease_expiry = dict.fromkeys(raft.known, until)
            self._last_lease_expiry = until if self._lease_expiry else -1.0

    def _voters_to_ping(self, now: float, *, idle: bool) -> frozenset[str]:
        raft, last = self._raft, self._followers_pinged_at
        can_skip = idle and not raft.leading and last > self._response_wanted_since
        if can_skip and now - last < FOLLOWER_PING_SECONDS - PING_EARLY_SECONDS:
            return raft.others & {raft.leader}
        self._followers_pinged_at = now
        return raft.others

    def _ping(self, members: frozenset[str], now: float) -> None:
        for member in sorted(members):
            ping = {"type": "ping", "sent": now, "applied": self._raft.applied}
            self.reports.attach(member, ping, now)
            self._send(member, ping)

    def _pong(self, member: str, sent: float) -> None:
        raft, now = self._raft, self._clock()
        behind = any(
            request.index > self.applied.get(member, 0) for request in self._pending_revocations
        )
        eligible = raft.replicates_to(member) and not behind
        lease = raft.ready and eligible and now - self._quorum_confirmed_at() < EVIDENCE_SECONDS
        if lease:
            self._lease_expiry[member] = now + LEASE_SECONDS * CLOCK_MARGIN
            self._last_lease_expiry = max(self._last_lease_expiry, self._lease_expiry[member])
        has_leader = raft.leading or now - self._heartbeat_at < LEADER_TIMEOUT_SECONDS
        progress = self._applied_by_peer() if raft.leading else {}
        self._send(
            member,
            {
                "type": "pong",
                "sent": sent,
                "term": raft.term,
                "applied": raft.applied,
                "commit": raft.commit,
                "lease": lease,
                "led": has_leader,
                "hears": progress,
            },
        )

    def _on_pong(self, member: str, message: Message) -> None:
        raft, now = self._raft, self._clock()
        self._last_response[member] = message["sent"]
        if message["led"]:
            self._leaderless_at.pop(member, None)
        else:
            self._leaderless_at[member] = now
        if message["term"] > raft.term and raft.leading and member in raft.neighbors:
            raft.unseat(member, message["term"])  # the peer ignores leaders of older terms
        if message["term"] != raft.term or message["sent"] > now:
            return
        if raft.leading and self._term == raft.term:
            self._acked_at[member] = max(message["sent"], self._acked_at.get(member, -9.0))
            self._serve_reads()
        elif member == raft.leader:
            self._leader_report = now, message.get("hears", {})
            self._record_relayed(message)
            if message["lease"]:
                self._leases.append((message["sent"], message["commit"]))

    def _quorum_confirmed_at(self) -> float:
        """The latest time at which a quorum still followed this leader."""
        raft = self._raft
        if not raft.leading or self._term != raft.term:
            return -9.0
        others = raft.others
        if not others:
            return self._clock()
        acked = sorted((self._acked_at.get(member, -9.0) for member in others), reverse=True)
        return acked[(len(others) + 1) // 2 - 1]

    def _serve_reads(self) -> None:
        confirmed_at = self._quorum_confirmed_at()
        served = [request for request in self._pending_reads if request.at <= confirmed_at]
        if served:
            self._pending_reads = [
                request for request in self._pending_reads if request.at > confirmed_at
            ]
            for request in served:
                request.callback(request.index)

    def _complete_pending(self, now: float) -> None:
        applied = self._raft.applied
        if self._awaiting_apply:
            done = [request for request in self._awaiting_apply if request.index <= applied]
            self._awaiting_apply = [
                request for request in self._awaiting_apply if request.index > applied
            ]
            for request in done:
                request.callback(request.index)
        if self._pending_revocations:
            done = [
                request
                for request in self._pending_revocations
                if self._revocation_confirmed(request.index, now)
            ]
            self._pending_revocations = [
                request for request in self._pending_revocations if request not in done
            ]
            for request in done:
                request.callback(request.index)
        for expired in _pop_expired(self._forwarded, now):
            expired.callback(None)
        if self._pending_reads and now - self._pending_reads[0].at > REQUEST_SECONDS:
            failed = [
                request for request in self._pending_reads if now - request.at > REQUEST_SECONDS
            ]
            self._pending_reads = [
                request for request in self._pending_reads if now - request.at <= REQUEST_SECONDS
            ]
            for request in failed:
                request.callback(None)

    def _revocation_confirmed(self, index: int, now: float) -> bool:
        return self._raft.applied >= index and all(
            until < now or self.applied.get(member, 0) >= index
            for member, until in self._lease_expiry.items()
        )


def _pop_expired(forwarded: dict[int, _PendingRequest], before: float) -> list[_PendingRequest]:
    expired = [seq for seq, request in forwarded.items() if request.at < before]
    return [forwarded.pop(seq) for seq in expired]
