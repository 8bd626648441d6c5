"""A member's latest results. The field names and the kinds of work are part of the wire format.

In memory, times are on this node's monotonic clock. On the wire, they are relative to the report.
"""

from __future__ import annotations

import math

import msgspec
from msgspec.structs import replace

from cluster.consensus.reports import REPORT_BYTES_MAX
from hexhub.errors import HubError
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.schema import PUBLIC

REPLICATION, WRITE, STORAGE = "replication", "write", "storage"
UPSTREAM, BACKUP, EMAIL, SSO, CLUSTER_PORT = "upstream", "backup", "email", "sso", "cluster_port"
ESSENTIAL = (REPLICATION, WRITE, STORAGE)
"""Only these affect readiness and leadership."""
KINDS = (*ESSENTIAL, UPSTREAM, BACKUP, EMAIL, SSO, CLUSTER_PORT)
NEVER = -math.inf
PROBLEM_BYTES_MAX = 240
RESULTS_MAX = 100
"""With `PROBLEM_BYTES_MAX`, this keeps a report below the cluster's limit."""


def upstream_work(name: str) -> str:
    """The work of fetching from the public upstream or a vendor repository."""
    return UPSTREAM if name == PUBLIC else f"{UPSTREAM}/{name}"


def connection_work(member: str) -> str:
    """The work of connecting to a member's cluster port, which only the others can test."""
    return f"{CLUSTER_PORT}/{member}"


class CredentialRejected(HubError):
    """A service rejected this node's password or secret. Repeating the attempt risks a ban."""


class Result(msgspec.Struct, frozen=True, kw_only=True):
    """The history of one kind of work since the member started."""

    problem: str = ""
    """Why the last attempt failed; empty if it did not. It contains no secret."""
    failing_since: float = NEVER
    failed_at: float = NEVER
    succeeded_at: float = NEVER
    """The start of the last successful attempt. Its end could follow the start of an outage."""
    recovered_at: float = NEVER
    is_rejected: bool = False
    """Whether `problem` is a rejected credential."""

    @property
    def attempted_at(self) -> float:
        """The time of the latest result."""
        return max(self.failed_at, self.succeeded_at)

    def after(
        self, problem: str, started_at: float, now: float, *, is_rejected: bool = False
    ) -> Result:
        """Add an attempt, which succeeded if `problem` is empty."""
        if problem:
            text = problem.encode(errors="replace")[:PROBLEM_BYTES_MAX].decode(errors="ignore")
            since = self.failing_since if self.problem else now
            return replace(
                self, problem=text, failing_since=since, failed_at=now, is_rejected=is_rejected
            )
        return Result(
            succeeded_at=started_at, recovered_at=now if self.problem else self.recovered_at
        )


class Report(msgspec.Struct, frozen=True, kw_only=True):
    """`results` has each kind of work that the member is configured for."""

    results: dict[str, Result] = {}
    is_serving_voter: bool = False
    """False for a replica, and for a voter that is drained, inactive or stopping."""
    check_requested_at: float = NEVER
    """When an operator last requested that every member probes its dependencies."""
    claims: frozenset[str] = frozenset()
    """The exclusive work that the member is doing, or is about to start."""
    findings: bytes = b""
    """The member's own findings, which `monitoring/findings/results.py` encodes. Since 0.8.0."""
    findings_at: float = NEVER


def encode(report: Report, now: float) -> bytes:
    """Encode a report for the other members. Its findings are omitted if they do not fit."""
    shifted = _shift(report, -now)
    if len(content := msgspec.msgpack.encode(shifted)) <= REPORT_BYTES_MAX:
        return content
    return msgspec.msgpack.encode(replace(shifted, findings=b""))


def decode(content: bytes, created_at: float) -> Report | None:
    """Decode a member's report; None if it is unreadable, which counts as unknown."""
    try:
        return _shift(msgspec.msgpack.decode(content, type=Report), created_at)
    except DECODE_ERRORS:
        return None


def _shift(report: Report, seconds: float) -> Report:
    results = {
        work: Result(
            problem=each.problem,
            failing_since=each.failing_since + seconds,
            failed_at=each.failed_at + seconds,
            succeeded_at=each.succeeded_at + seconds,
            recovered_at=each.recovered_at + seconds,
            is_rejected=each.is_rejected,
        )
        for work, each in report.results.items()
    }
    return replace(
        report,
        results=results,
        check_requested_at=report.check_requested_at + seconds,
        findings_at=report.findings_at + seconds,
    )
