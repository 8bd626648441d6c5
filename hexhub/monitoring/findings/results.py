"""Holds this node's latest findings, and combines them with those in the members' reports.

Reports need no write, so the list remains available with a full disk or without a quorum.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import islice

import msgspec

from hexhub.clock import Clock
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.formats.text.plurals import pluralize
from hexhub.health import service_state
from hexhub.health.member_health import MemberHealth
from hexhub.health.reports import NEVER, STORAGE, WRITE
from hexhub.health.service_state import DRAINED, Readiness, ServiceState
from hexhub.monitoring.findings import conditions
from hexhub.monitoring.findings.backups import NOT_SCHEDULED
from hexhub.monitoring.findings.catalog import SOURCES, Check, Cost, Source
from hexhub.monitoring.findings.cluster import REACH
from hexhub.monitoring.findings.finding import Finding, by_severity, merge_identical, unchecked
from hexhub.monitoring.findings.history import History
from hexhub.monitoring.findings.service import check_service
from hexhub.monitoring.findings.vitals import Vitals, VitalsMeter

SHARED_BYTES_MAX = 16 * 1024
SHARED_AGES_MAX = 50
OUTDATED_S = 120.0
"""A member whose event loop hangs keeps sending its last report."""
DRAIN_ALLOWANCE_S = 7200.0
"""As in the alert HexHubNodeOutOfService."""
SCANNED = {each.about for source in SOURCES if source.cost is Cost.TABLES for each in source.checks}


class SharedFindings(msgspec.Struct, frozen=True, kw_only=True):
    """A member's own findings. The field names are part of the wire format."""

    findings: list[Finding]
    sent_at: datetime
    """On the sender's clock, like the findings' times."""
    request: str = ""
    """The token of this member's request that all members run their checks."""
    completed: dict[str, str] = {}
    """The last token of each member that this one has completed."""
    vitals: Vitals | None = None
    """Since 0.9.0, like the following."""
    drain_ages: dict[str, float] = {}
    """The seconds since each member was drained."""
    problem_ages: dict[str, float] = {}
    reported_outages: set[str] = set()
    """The failing actions about which a member has sent an email. Since 0.10.0."""


@dataclass(frozen=True, slots=True)
class _Result:
    findings: dict[Check, list[Finding]]
    started_at: float
    checked_at: datetime


class Findings:
    """Reading the list runs no check and sends no request. `runner.py` stores the results."""

    def __init__(self, health: MemberHealth, clock: Clock) -> None:
        self._health = health
        self._clock = clock
        self._results: dict[Source, _Result] = {}
        self._overdue_at: dict[str, float] = {}
        self._drained_at: dict[str, float] = {}
        self.history = History(clock)
        self.meter = VitalsMeter(health.node, clock)
        self.reported_outages: set[str] = set()
        self.replicates_objects: Callable[[], bool] = bool
        """Whether a publish stores its tarball on a majority of the voters. The node sets it."""

    def observe(self) -> None:
        """Update the history."""
        self.note_drains()
        self.history.update(conditions.group(self.current()))

    def note_drains(self) -> bool:
        """Return whether the drained members changed. One that stops remains in maintenance."""
        before = set(self._drained_at)
        for shared in self.received().values():  # for a drain before this node started
            for name, age_s in shared.drain_ages.items():
                self._drained_at.setdefault(name, self._clock.monotonic() - age_s)
        for name, each in self.vitals().items():
            if each.is_drained:
                self._drained_at.setdefault(name, self._clock.monotonic())
            else:
                self._drained_at.pop(name, None)
        return before != set(self._drained_at)

    def lasting_problems(self, lasting_s: float) -> list[conditions.Condition]:
        """Return the current problems that any member has observed for this long."""
        ages = [self.history.ages(), *(each.problem_ages for each in self.received().values())]
        return [
            c for c in self.history.problems() if max(a.get(c.id, 0) for a in ages) >= lasting_s
        ]

    def vitals(self) -> dict[str, Vitals]:
        """Return the figures of this node and the reachable members."""
        found = {name: each.vitals for name, each in self.received().items() if each.vitals}
        return found | {self._health.name: self.meter.read()}

    def readiness(self) -> dict[str, Readiness | None]:
        """Return the health checks of this node and the reachable members; None if unknown."""
        found = dict.fromkeys(each.name for each in self._health.node.members() if each.reachable)
        drained = Readiness(download=DRAINED, publish=DRAINED)
        return found | {
            n: drained if v.is_drained else v.readiness for n, v in self.vitals().items()
        }

    def service(self) -> ServiceState:
        """Return whether clients can download and publish, as this node sees it."""
        node, failures = self._health.node, self._health.verdict.failures
        voters, broken = node.voters(), {f.member for f in failures if f.work in (WRITE, STORAGE)}
        # A load balancer's pool has the voters. The clients of a replica use its own URL.
        pool = {self._health.name, *(() if node.replica else (each.name for each in voters))}
        return service_state.decide(
            {name: each for name, each in self.readiness().items() if name in pool},
            has_quorum=node.status().quorum,
            writers=sum(each.reachable and each.name not in broken for each in voters),
            writers_min=len(voters) // 2 + 1 if self.replicates_objects() else 1,
        )

    def _apply_allowance(self, finding: Finding) -> Finding:
        name = finding.members[0] if finding.members else ""
        if name not in self._drained_at:
            return finding
        is_allowed = self._clock.monotonic() - self._drained_at[name] < DRAIN_ALLOWANCE_S
        if is_allowed and finding.cause.endswith("unreachable"):
            return replace(finding, cause=f"drained:{name}")
        if not is_allowed and finding.cause.startswith("drained:"):
            return replace(finding, cause=f"drain_overdue:{name}")
        return finding

    def store(self, source: Source, found: dict[Check, list[Finding]], started_at: float) -> None:
        """Store the results of a route's checks, unless a later run has finished first."""
        if source not in self._results or self._results[source].started_at <= started_at:
            self._results[source] = _Result(found, started_at, self._clock.now())

    def of_source(self, source: Source) -> list[Finding]:
        """Return the stored results of a route's checks."""
        result = self._results.get(source)
        return [each for found in result.findings.values() for each in found] if result else []

    def record_overdue(self, members: list[str]) -> None:
        """Record the members that did not complete a requested run in time."""
        self._overdue_at = dict.fromkeys(members, self._clock.monotonic())

    def period(self) -> tuple[datetime, datetime] | None:
        """The times of this node's oldest and newest result of a scheduled check."""
        times = [r.checked_at for each, r in self._results.items() if each.cost is not Cost.VENDOR]
        return (min(times), max(times)) if times else None

    def current(self, *, hide_names: bool = False) -> list[Finding]:
        """Return this node's results, followed by the other members' problems and notes.

        `hide_names` is for a caller whose permissions cannot be confirmed.
        """
        found = [*check_service(self.service()), *self._own()]
        failed = {each.about for each in found if each.level == "bad"}
        has_quorum = self._health.node.status().quorum
        for each in self._of_other_members(failed):
            # A member that has just reconnected still reports the time of its isolation.
            cause = "replication" if has_quorum and each.cause == "no_quorum" else each.cause
            found.append(replace(each, is_local=False, cause=cause))
        if hide_names:
            hidden = "the details are hidden until this node reaches a leader"
            found = [
                replace(each, message=hidden, fix="") if each.about in SCANNED else each
                for each in found
            ]
        return merge_identical(map(self._apply_allowance, found))

    def _own(self, *, to_share: bool = False) -> Iterator[Finding]:
        name, now, is_complete = self._health.name, self._clock.monotonic(), True
        for source in SOURCES:
            if (result := self._results.get(source)) is None:
                is_complete &= source.cost is Cost.VENDOR
                continue
            is_complete &= source.cost is not Cost.MEMORY or now - result.started_at < OUTDATED_S
            for check, found in result.findings.items():
                for each in found:
                    if not to_share or _concerns_others(check, each):
                        members = (name,) if check.is_per_member else each.members
                        yield replace(each, members=members, checked_at=result.checked_at)
        if not is_complete:
            yield _unchecked_member(name, "some of its checks have no current result")

    def _of_other_members(self, failed: set[str]) -> Iterator[Finding]:
        node, received, now = self._health.node, self.received(), self._clock.monotonic()
        for member in node.members():
            # Replicas do not connect to each other.
            if (name := member.name) == self._health.name or (node.replica and member.replica):
                continue
            if name in received:
                yield from received[name].findings
                if now - self._overdue_at.get(name, NEVER) < OUTDATED_S:
                    yield _unchecked_member(name, "it did not finish the requested checks in time")
            elif member.reachable:
                version = member.version or "unknown"
                yield _unchecked_member(name, f"it has sent no results (version {version})")
            elif node.status().disk_read_only:
                yield _unchecked_member(name, f"{self._health.name} is paused")
            elif f"member {name}" not in failed:
                cause = "replica_unreachable" if member.replica else "unreachable"
                yield replace(_unchecked_member(name, "it is unreachable"), fix=REACH, cause=cause)

    def received(self) -> dict[str, SharedFindings]:
        """Return the other members' current reports, with the findings' times on this clock."""
        found = {}
        for name, report in self._health.received().items():
            if (age_s := self._clock.monotonic() - report.findings_at) >= OUTDATED_S:
                continue
            try:
                shared = msgspec.msgpack.decode(report.findings, type=SharedFindings)
            except DECODE_ERRORS:
                continue
            offset = self._clock.now() - timedelta(seconds=age_s) - shared.sent_at
            findings = [
                replace(each, checked_at=each.checked_at and each.checked_at + offset)
                for each in shared.findings
            ]
            found[name] = msgspec.structs.replace(shared, findings=findings)
        return found

    def encode(self, request: str, completed: dict[str, str]) -> bytes:
        """Encode this member's findings for its report. If they do not fit, problems come first."""
        findings, size = by_severity(self._own(to_share=True)), 0
        for position, each in enumerate(findings):
            size += len(msgspec.msgpack.encode(each))
            if size > SHARED_BYTES_MAX:
                reason = f"{pluralize(len(findings) - position, 'more finding does', 'more findings do')} not fit into its report"
                rest = replace(_unchecked_member(self._health.name, reason), level=each.level)
                findings = [*findings[:position], rest]
                break
        return msgspec.msgpack.encode(
            SharedFindings(
                findings=findings,
                sent_at=self._clock.now(),
                request=request,
                completed=completed,
                vitals=self.meter.read(),
                drain_ages={n: self._clock.monotonic() - at for n, at in self._drained_at.items()},
                problem_ages=dict(islice(self.history.ages().items(), SHARED_AGES_MAX)),
                reported_outages=self.reported_outages,
            )
        )


def _concerns_others(check: Check, finding: Finding) -> bool:
    """A member needs no backup settings while a voter has them, which `check_cluster` verifies."""
    return check.is_per_member and finding.level != "ok" and finding != NOT_SCHEDULED


def _unchecked_member(name: str, reason: str) -> Finding:
    finding = unchecked(f"member {name}", reason, f"run `hexhub doctor` on {name}")
    return replace(finding, members=(name,))
