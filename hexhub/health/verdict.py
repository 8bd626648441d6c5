"""Decides from the members' reports which members to avoid, and which probes are due.

A member is avoided only for work that it fails while a serving voter succeeds. If all members fail
alike, the dependency is down, and moving the work would gain nothing.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from hexhub.health.reports import CLUSTER_PORT, ESSENTIAL, NEVER, STORAGE, Report, Result

CONFIRMATION_S = 4.0
"""A busy member can miss one probe's deadline, so a shorter failure is not blamed on it."""
PROBE_MIN_S = 2.0
PROBE_MAX_S = 30.0
PROBE_BACKOFF = 0.1
"""The pause between probes as a share of the failure's age, which spares a failing service."""
REJECTED_PAUSE_S = 900.0
"""Mail servers ban an IP address after a few failed logins."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Failure:
    """One kind of work that a member fails."""

    member: str
    work: str
    problem: str
    is_isolated: bool
    """Whether the failure is confirmed, and a serving voter's latest attempt succeeded."""
    substitutes: frozenset[str] = frozenset()
    """The voters that are proven to do the work instead. If there are any, the member is avoided."""
    blocks_readiness: bool = False


@dataclass(frozen=True, slots=True)
class Verdict:
    """One node's conclusion. Members without a report are unknown, and appear nowhere."""

    failures: tuple[Failure, ...] = ()
    probes: frozenset[str] = frozenset()
    """The work that this node should probe now."""
    unchecked: frozenset[str] = frozenset()
    """The members that have yet to complete a requested check, or to confirm a failure."""

    def avoided(self, *works: str) -> set[str]:
        """The members to avoid for any of these kinds of work."""
        return {each.member for each in self.failures if each.work in works and each.substitutes}

    def substitutes(self, member: str, *works: str) -> frozenset[str]:
        """The voters to use instead of a member for these kinds of work; none unless it is avoided."""
        failures = [each for each in self.failures if each.member == member and each.work in works]
        found = frozenset[str]().union(*(each.substitutes for each in failures))
        return found - self.avoided(*works)

    def unready_reason(self, member: str) -> str | None:
        """Why load balancers should not use a member, or None. The text is public."""
        for each in self.failures:
            if each.member == member and each.blocks_readiness:
                return f"{each.work} check fails on this member"
        return None


def decide(reports: Mapping[str, Report], me: str, now: float, damping_s: float) -> Verdict:
    """Evaluate the reports of the reachable members, including that of `me`."""
    failures = tuple(
        _evaluate(reports, name, work, damping_s)
        for name in sorted(reports)
        for work, result in reports[name].results.items()
        if result.problem
    )
    requested_at = max(each.check_requested_at for each in reports.values())
    probes = frozenset(
        work
        for work, own in reports[me].results.items()
        if own.attempted_at < requested_at
        or (failures and _is_due(reports, work, own, now, damping_s))
    )
    unchecked = frozenset(
        name
        for name, report in reports.items()
        if any(
            each.attempted_at < requested_at or _is_unconfirmed(each)
            for each in report.results.values()
        )
    )
    return Verdict(failures, probes, unchecked)


def _evaluate(reports: Mapping[str, Report], name: str, work: str, damping_s: float) -> Failure:
    own = reports[name].results[work]
    kind, _, target = work.partition("/")
    if kind == CLUSTER_PORT:  # the target is running, or it would not have been probed
        return Failure(
            member=target, work=kind, problem=own.problem, is_isolated=not _is_unconfirmed(own)
        )
    witnesses = _find_witnesses(reports, name, work)
    # A rollout must stop at its first member, which has never succeeded with its new settings.
    is_new = work in ESSENTIAL and own.succeeded_at == NEVER

    def shared_the_outage(witness: Result) -> bool:
        return witness.recovered_at > own.failing_since

    def has_outperformed(witness: Result) -> bool:
        if own.is_rejected:  # one attempt is conclusive, and the next is far off
            return witness.succeeded_at > own.failing_since and own.failed_at > witness.recovered_at
        if is_new and not shared_the_outage(witness):
            return witness.succeeded_at > own.failing_since
        # Members notice the start and the end of a common outage at different times.
        since = max(own.failing_since, witness.recovered_at)
        return min(own.failed_at, witness.succeeded_at) >= since + damping_s

    substitutes = frozenset(voter for voter, each in witnesses.items() if has_outperformed(each))
    awaits_confirmation = is_new and not all(map(shared_the_outage, witnesses.values()))
    return Failure(
        member=name,
        work=work,
        problem=own.problem,
        is_isolated=bool(witnesses) and not _is_unconfirmed(own),
        substitutes=substitutes,
        blocks_readiness=work in ESSENTIAL and (bool(substitutes) or awaits_confirmation),
    )


def _is_unconfirmed(result: Result) -> bool:
    is_brief = result.failed_at - result.failing_since < CONFIRMATION_S
    return bool(result.problem) and is_brief and not result.is_rejected


def _find_witnesses(reports: Mapping[str, Report], name: str, work: str) -> dict[str, Result]:
    """The serving voters whose latest attempt succeeded.

    One with an essential failure that `name` lacks is excluded, or each could displace the other.
    """
    own = _essential_failures(reports[name])
    return {
        voter: result
        for voter, report in reports.items()
        if report.is_serving_voter
        and (result := report.results.get(work)) is not None
        and result.succeeded_at > NEVER
        and not result.problem
        and _essential_failures(report) <= own
    }


def _essential_failures(report: Report) -> set[str]:
    return {work for work, each in report.results.items() if each.problem and work in ESSENTIAL}


def _is_due(
    reports: Mapping[str, Report], work: str, own: Result, now: float, damping_s: float
) -> bool:
    """The schedule of the probes that no operator has requested."""
    results = [each.results[work] for each in reports.values() if work in each.results]
    failing, idle_s = [each for each in results if each.problem], now - own.attempted_at
    if not failing or idle_s < PROBE_MIN_S:
        return False
    recovered_at = max(each.recovered_at for each in results)
    if own.is_rejected:  # another member's recovery suggests a repair at the service
        return idle_s >= REJECTED_PAUSE_S or recovered_at > own.failed_at
    failing_since = max(each.failing_since for each in failing)
    # A success must be late enough for every member, whose times differ by the network's delay.
    proven_at = own.succeeded_at - PROBE_MIN_S
    if all(each.is_rejected for each in failing):
        return idle_s >= REJECTED_PAUSE_S or proven_at < failing_since
    if work == STORAGE and not own.problem:  # it writes, so it stops once the member is avoided
        return proven_at < max(failing_since, own.recovered_at) + damping_s
    backoff_s = min((now - max(failing_since, recovered_at)) * PROBE_BACKOFF, PROBE_MAX_S)
    return work in ESSENTIAL or idle_s >= backoff_s
