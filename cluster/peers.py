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

from cluster.messages import Message

PING_SECONDS: Final = 0.1
REACHABLE_SECONDS: Final = 1.0
LEASE_SECONDS: Final = 1.0
EVIDENCE_SECONDS: Final = 0.5
CLOCK_MARGIN: Final = 1.1
"""The rates of two clocks differ by at most this much."""
REQUEST_SECONDS: Final = 1.0
SETTLE_SECONDS: Final = 2.5
PRE_VOTE_SECONDS: Final = 0.35
LED_SECONDS: Final = 0.5
LAG_MAX: Final = 100
"""Members lagging by more entries than this are left out of the visibility wait."""
PENDING_MAX: Final = 10_000

AtIndex = Callable[[int | None], None]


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
        """Whether a member may receive entries and leases from this leader."""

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
    answer: AtIndex


class Peers:
    """Tracks the other members and serves read index and revocation requests."""

    def __init__(
        self, facts: RaftState, send: Callable[[str, Message], bool], clock: Callable[[], float]
    ) -> None:
        self._facts = facts
        self._send = send
        self._clock = clock
        self.applied: dict[str, int] = {}
        self._heard: dict[str, float] = {}
        self._ponged: dict[str, float] = {}
        self._led_hears: tuple[float, dict[str, int]] = (-9.0, {})
        self._pinged = self._pinged_replicas = -1.0
        self._told = 0
        # answers to requests of an earlier process must not match (C12)
        self._seq = random.getrandbits(48)
        self._term = -1  # the term that `_acked` is about; -1 while another member leads
        self._acked: dict[str, float] = {}
        self._granted: dict[str, float] = {}  # until when a member may hold a lease
        self._granted_until = -1.0
        self._leases: deque[tuple[float, int]] = deque(maxlen=32)
        self._led_at = -1.0
        self._unled: dict[str, float] = {}  # when each member last reported having no leader
        self._reads: list[_PendingRequest] = []  # of all members, while leading
        self._settles: list[_PendingRequest] = []
        self._asked: dict[int, _PendingRequest] = {}  # our own, sent to another leader
        self._waiting: list[_PendingRequest] = []  # wait until they are applied here

    # Requests of this member

    def read(self, answer: AtIndex) -> None:
        """Call `answer` once all committed entries are applied here, or with None on failure."""
        if self._facts.leading:
            self._begin_read(self._await_applied(answer))
        else:
            self._send_to_leader("read", self._await_applied(answer))

    def settle(self, index: int, answer: AtIndex) -> None:
        """Call `answer` once every member has applied `index` or has lost its lease."""
        if self._facts.leading:
            self._begin_settle(index, answer)
        else:
            self._send_to_leader("settle", answer, index=index)

    def lease_until(self) -> float:
        """The expiry of this member's lease, on the local clock."""
        facts = self._facts
        if facts.leading:
            return self._quorum_confirmed_at() + EVIDENCE_SECONDS if facts.ready else -1.0
        applied = facts.applied
        sent = max((sent for sent, commit in self._leases if commit <= applied), default=-9.0)
        return sent + LEASE_SECONDS

    def leases_outstanding(self) -> bool:
        """On the leader, whether another node may hold a lease, even if it is no longer a member."""
        return self._clock() <= self._granted_until

    def reachable(self) -> frozenset[str]:
        """The peers that sent a message within REACHABLE_SECONDS."""
        since = self._clock() - REACHABLE_SECONDS
        return frozenset(m for m in self._facts.neighbors if self._heard.get(m, -9.0) >= since)

    def live_peers(self) -> frozenset[str]:
        """The peers that this member or its leader can reach."""
        at, heard = self._led_hears
        if self._facts.leading or self._clock() - at >= REACHABLE_SECONDS:
            return self.reachable()
        return self.reachable() | (self._facts.others | self._facts.replicas).intersection(heard)

    def responded_since(self, since: float) -> frozenset[str]:
        """The peers that responded to a ping sent after `since`."""
        return frozenset(member for member, sent in list(self._ponged.items()) if sent >= since)

    def quorum(self) -> bool:
        """Whether a write would find a leader and a majority, as far as this member knows."""
        facts = self._facts
        if facts.leading:
            return facts.ready and self._clock() - self._quorum_confirmed_at() < REACHABLE_SECONDS
        return facts.leader is not None and self._clock() - self._led_at < REACHABLE_SECONDS

    def slowest_applied(self) -> int | None:
        """The lowest applied index among the other healthy voters; None if there are none.

        A healthy voter lags by at most LAG_MAX and is reachable from here or from the leader.
        """
        facts = self._facts
        behind = facts.commit - LAG_MAX
        found = {m: self.applied.get(m, 0) for m in self.reachable() & facts.others}
        at, heard = self._led_hears
        if not facts.leading and self._clock() - at < REACHABLE_SECONDS:
            for m in facts.others.intersection(heard).difference(found):
                found[m] = max(heard[m], self.applied.get(m, 0))
        return min((index for index in found.values() if index >= behind), default=None)

    def may_campaign(self) -> bool:
        """Pre-vote: whether a majority has no leader. Otherwise an election would only disrupt."""
        since = self._clock() - PRE_VOTE_SECONDS
        others = self._facts.others
        unled = 1 + sum(self._unled.get(member, -9.0) >= since for member in others)
        return 2 * unled > len(others) + 1

    # Called by the tick thread

    def record_heartbeat(self) -> None:
        """Record a heartbeat from the leader."""
        self._led_at = self._clock()

    def tick(self) -> None:
        """Send pings and the applied index, and complete or expire pending requests."""
        now, facts = self._clock(), self._facts
        self._follow_leadership(now)
        if now - self._pinged >= PING_SECONDS:
            self._pinged = now
            self._ping(facts.others, now)
        if now - self._pinged_replicas >= PING_SECONDS:  # a read index triggers no ping to them
            self._pinged_replicas = now
            self._ping(facts.neighbors - facts.others, now)
        if facts.applied != self._told:
            self._told = facts.applied
            for member in sorted(facts.neighbors):
                self._send(member, {"type": "applied", "index": self._told})
        self._answer_waiting(now)

    def receive(self, member: str, message: Message) -> bool:
        """Handle one of our own messages. Returns False for a message of PySyncObj."""
        self._heard[member] = self._clock()
        match message["type"]:
            case "ping":
                self._applied(member, message["applied"])
                self._pong(member, message["sent"])
            case "pong":
                self._applied(member, message["applied"])
                self._on_pong(member, message)
            case "applied":
                self._applied(member, message["index"])
            case "read":
                seq = message["seq"]
                reply = {"type": "reading", "seq": seq}
                self._begin_read(lambda index: self._tell(member, reply | {"index": index}))
            case "settle":
                seq = message["seq"]
                self._begin_settle(
                    message["index"], lambda index: self._settled_at(member, seq, index)
                )
            case "reading" | "settled":
                self._record_relayed(message)
                if (asked := self._asked.pop(message["seq"], None)) is not None:
                    asked.answer(message.get("index", asked.index))
            case _:
                return False
        return True

    def connected(self, member: str) -> None:
        """Ping a member that has connected. After a rollback, its applied index is lower."""
        self.applied.pop(member, None)
        self.ping(member)

    def ping(self, member: str) -> None:
        """Ping one member now."""
        self._ping(frozenset((member,)), self._clock())

    def forget(self, member: str) -> None:
        """Discard the state of a former member, except for a lease that it may still hold."""
        for table in (self.applied, self._heard, self._ponged, self._acked, self._unled):
            table.pop(member, None)
        now = self._clock()
        self._granted = {one: until for one, until in self._granted.items() if until >= now}

    def _progress(self) -> dict[str, int]:
        return {member: self.applied.get(member, 0) for member in self.reachable()}

    def _record_relayed(self, message: Message) -> None:
        """Record the replicas' progress from the leader. Replicas do not connect to each other."""
        relayed = message.get("hears", {})
        for member in self._facts.replicas.intersection(relayed):
            self._applied(member, relayed[member])

    def _applied(self, member: str, index: int) -> None:
        self.applied[member] = max(index, self.applied.get(member, 0))

    def _send_to_leader(self, kind: str, answer: AtIndex, **fields: int) -> None:
        leader = self._facts.leader
        self._seq += 1
        message = {"type": kind, "seq": self._seq, **fields}
        if leader is None or len(self._asked) > PENDING_MAX or not self._send(leader, message):
            answer(None)
            return
        until = self._clock() + (SETTLE_SECONDS if kind == "settle" else REQUEST_SECONDS)
        self._asked[self._seq] = _PendingRequest(until, fields.get("index", 0), answer)

    def _tell(self, member: str, message: Message) -> None:
        self._send(member, message)

    def _settled_at(self, member: str, seq: int, index: int | None) -> None:
        if index is not None:  # otherwise the sender times out and retries with the next leader
            self._tell(member, {"type": "settled", "seq": seq, "hears": self._progress()})

    def _begin_read(self, answer: AtIndex) -> None:
        facts = self._facts
        if not facts.ready or len(self._reads) > PENDING_MAX:
            answer(None)
        elif not facts.others:
            answer(facts.commit)
        else:
            now = self._clock()
            self._reads.append(_PendingRequest(now, facts.commit, answer))
            if self._pinged < now:
                self._pinged = -1.0  # ping in this tick

    def _begin_settle(self, index: int, answer: AtIndex) -> None:
        if self._facts.ready and len(self._settles) <= PENDING_MAX:
            self._settles.append(_PendingRequest(self._clock(), index, answer))
        else:
            answer(None)

    def _await_applied(self, answer: AtIndex) -> AtIndex:
        def at(index: int | None) -> None:
            if index is None or index <= self._facts.applied:
                answer(index)
            else:
                self._waiting.append(_PendingRequest(self._clock(), index, answer))

        return at

    def _follow_leadership(self, now: float) -> None:
        facts = self._facts
        term = facts.term if facts.leading else -1
        if term == self._term:
            return
        self._term = term
        self._acked.clear()
        given_up, self._reads, self._settles = [*self._reads, *self._settles], [], []
        for one in given_up:
            one.answer(None)
        if facts.leading:  # the previous leader may have granted leases, and holds one itself
            until = now + (EVIDENCE_SECONDS + LEASE_SECONDS) * CLOCK_MARGIN
            self._granted = dict.fromkeys(facts.known, until)
            self._granted_until = until if self._granted else -1.0

    def _ping(self, members: frozenset[str], now: float) -> None:
        for member in sorted(members):
            self._send(member, {"type": "ping", "sent": now, "applied": self._facts.applied})

    def _pong(self, member: str, sent: float) -> None:
        facts, now = self._facts, self._clock()
        behind = any(one.index > self.applied.get(member, 0) for one in self._settles)
        follows = facts.replicates_to(member) and not behind
        lease = facts.ready and follows and now - self._quorum_confirmed_at() < EVIDENCE_SECONDS
        if lease:
            self._granted[member] = now + LEASE_SECONDS * CLOCK_MARGIN
            self._granted_until = max(self._granted_until, self._granted[member])
        led = facts.leading or now - self._led_at < LED_SECONDS
        hears = self._progress() if facts.leading else {}
        self._send(
            member,
            {
                "type": "pong",
                "sent": sent,
                "term": facts.term,
                "applied": facts.applied,
                "commit": facts.commit,
                "lease": lease,
                "led": led,
                "hears": hears,
            },
        )

    def _on_pong(self, member: str, message: Message) -> None:
        facts, now = self._facts, self._clock()
        self._ponged[member] = message["sent"]
        if message["led"]:
            self._unled.pop(member, None)
        else:
            self._unled[member] = now
        if message["term"] > facts.term and facts.leading and member in facts.neighbors:
            facts.unseat(member, message["term"])  # the peer ignores leaders of older terms
        if message["term"] != facts.term or message["sent"] > now:
            return
        if facts.leading and self._term == facts.term:
            self._acked[member] = max(message["sent"], self._acked.get(member, -9.0))
            self._serve_reads()
        elif member == facts.leader:
            self._led_hears = now, message.get("hears", {})
            self._record_relayed(message)
            if message["lease"]:
                self._leases.append((message["sent"], message["commit"]))

    def _quorum_confirmed_at(self) -> float:
        """The latest moment at which a quorum still followed this leader."""
        facts = self._facts
        if not facts.leading or self._term != facts.term:
            return -9.0
        others = facts.others
        if not others:
            return self._clock()
        acked = sorted((self._acked.get(member, -9.0) for member in others), reverse=True)
        return acked[(len(others) + 1) // 2 - 1]

    def _serve_reads(self) -> None:
        evidence = self._quorum_confirmed_at()
        served = [one for one in self._reads if one.at <= evidence]
        if served:
            self._reads = [one for one in self._reads if one.at > evidence]
            for one in served:
                one.answer(one.index)

    def _answer_waiting(self, now: float) -> None:
        applied = self._facts.applied
        if self._waiting:
            done = [one for one in self._waiting if one.index <= applied]
            self._waiting = [one for one in self._waiting if one.index > applied]
            for one in done:
                one.answer(one.index)
        if self._settles:
            done = [one for one in self._settles if self._settled(one.index, now)]
            self._settles = [one for one in self._settles if one not in done]
            for one in done:
                one.answer(one.index)
        for late in _expired(self._asked, now):
            late.answer(None)
        if self._reads and now - self._reads[0].at > REQUEST_SECONDS:
            given_up = [one for one in self._reads if now - one.at > REQUEST_SECONDS]
            self._reads = [one for one in self._reads if now - one.at <= REQUEST_SECONDS]
            for one in given_up:
                one.answer(None)

    def _settled(self, index: int, now: float) -> bool:
        return self._facts.applied >= index and all(
            until < now or self.applied.get(member, 0) >= index
            for member, until in self._granted.items()
        )


def _expired(asked: dict[int, _PendingRequest], before: float) -> list[_PendingRequest]:
    late = [seq for seq, one in asked.items() if one.at < before]
    return [asked.pop(seq) for seq in late]
