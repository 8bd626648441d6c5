"""Records this node's results, exchanges them with the members, and holds the current verdict.

A failed request may concern only itself, such as one package or one recipient. It therefore only
raises a suspicion, and a probe that is the same on every member produces the result.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import AbstractContextManager, asynccontextmanager, contextmanager, nullcontext
from datetime import datetime
from functools import partial
from itertools import islice
from typing import TypeAlias

from cluster import Node
from hexhub.clock import Clock
from hexhub.health import reports
from hexhub.health.reports import NEVER, Report, Result
from hexhub.health.verdict import Verdict, decide

Watch: TypeAlias = Callable[[], AbstractContextManager[Callable[[], None]]]
"""`MemberHealth.watch` for one kind of work."""

CHECK_S = 30.0
"""How long an operator's request for probes remains in the report."""


class MemberHealth:
    """`node/background/health_monitor.py` updates it. Until then, and on a single node, nothing is avoided."""

    def __init__(self, node: Node, clock: Clock) -> None:
        self.node = node
        self.name = node.member_name
        self.verdict = Verdict()
        self.results: dict[str, Result] = {}
        self.suspected: set[str] = set()
        self.is_serving_voter = False
        self.contacts: dict[str, datetime] = {}
        """When each other member was last reachable."""
        self.read_only: list[str] = []
        """The unreachable members that name a read-only disk as the cause."""
        self.changed = asyncio.Event()
        """Set to update the verdict early."""
        self.on_change: Callable[[bool], None] = lambda _: None
        """Called for a member's new findings, or with True if the failures or members changed."""
        self._clock = clock
        self._findings, self._findings_at = b"", NEVER
        self._received_findings: dict[str, bytes] = {}
        self._serving: dict[str, bool] = {self.name: False}
        self._claims: frozenset[str] = frozenset()
        self._check_requested_at = NEVER
        self._reloaded_at = NEVER
        self._published: object = None

    def suspect(self, work: str) -> None:
        """Request a probe, after an attempt at some work has failed or stalled."""
        self.suspected.add(work)

    @contextmanager
    def watch(self, work: str) -> Iterator[Callable[[], None]]:
        """Suspect some work if the block stalls, or calls the yielded function."""
        suspect = partial(self.suspect, work)
        timer = asyncio.get_running_loop().call_later(self._clock.timings.health_stall_s, suspect)
        try:
            yield suspect
        finally:
            timer.cancel()

    def request_check(self) -> None:
        """Have every member probe all its dependencies once."""
        self._check_requested_at = self._clock.monotonic()
        self.update()
        self.changed.set()

    def share_findings(self, findings: bytes) -> None:
        """Set the findings that the next update sends."""
        self._findings, self._findings_at = findings, self._clock.monotonic()

    def track(self, works: Iterable[str]) -> None:
        """Set the work that this node is configured for, and discard the other results."""
        known = self.results
        self.results = {
            work: known.get(work) or Result() for work in islice(works, reports.RESULTS_MAX)
        }
        self.suspected.intersection_update(self.results)

    def record(
        self, work: str, problem: str, started_at: float, *, is_rejected: bool = False
    ) -> None:
        """Record an attempt at tracked work, which succeeded if `problem` is empty."""
        if is_rejected and started_at < self._reloaded_at:
            self.suspect(work)  # the attempt used the previous credential
        elif (result := self.results.get(work)) is not None:
            now = self._clock.monotonic()
            self.results[work] = result.after(problem, started_at, now, is_rejected=is_rejected)

    def record_login(self, work: str) -> None:
        """Clear a rejection, because the service has accepted a real request's credential."""
        if work in self.results and self.results[work].is_rejected:
            self.record(work, "", self._clock.monotonic())

    def retry_rejected(self) -> None:
        """Probe the rejected credentials again, after a reload.

        Their history is discarded, because a recovery would make the other members try theirs.
        """
        self._reloaded_at = self._clock.monotonic()
        for work, result in self.results.items():
            if result.is_rejected:
                self.results[work] = Result()
                self.suspect(work)
        self.changed.set()

    def is_failing(self, work: str) -> bool:
        """Whether this node's latest probe of some work failed."""
        return work in self.results and bool(self.results[work].problem)

    def substitutes(self, *works: str) -> frozenset[str]:
        """The voters that do this work instead of this node; none unless it is avoided."""
        return self.verdict.substitutes(self.name, *works)

    def update(self) -> None:
        """Renew the verdict, and send this node's report if the members need it."""
        now = self._clock.monotonic()
        if now - self._check_requested_at > CHECK_S:
            self._check_requested_at = NEVER
        own = Report(
            results=self.results,
            is_serving_voter=self.is_serving_voter,
            check_requested_at=self._check_requested_at,
            claims=self._claims,
            findings=self._findings,
            findings_at=self._findings_at,
        )
        received, failures = self.received(), self.verdict.failures
        self.contacts |= dict.fromkeys(received, self._clock.now())
        known = received | {self.name: own}
        self.verdict = decide(known, self.name, now, self._clock.timings.health_damping_s)
        outcomes = [(work, r.problem, r.attempted_at > NEVER) for work, r in own.results.items()]
        summary = outcomes, own.is_serving_voter, own.check_requested_at, own.claims, own.findings
        is_checking = any(each.check_requested_at > NEVER for each in known.values())
        # The times of successes matter only beside a failure or a check.
        if self.verdict.failures or is_checking or summary != self._published:
            self._published = summary
            self.node.set_member_report(reports.encode(own, now))
        before = self._received_findings
        self._received_findings = {name: each.findings for name, each in received.items()}
        serving = {name: each.is_serving_voter for name, each in known.items()}
        has_changed = failures != self.verdict.failures or self._serving != serving
        self._serving = serving
        if has_changed or before != self._received_findings:
            self.on_change(has_changed)

    def received(self) -> dict[str, Report]:
        """Return the reports of the other reachable members."""
        now = self._clock.monotonic()
        return {
            name: report
            for name, each in self.node.member_reports().items()
            if (report := reports.decode(each.content, now - each.age)) is not None
        }

    @asynccontextmanager
    async def claim(self, work: str, is_assigned: Callable[[], bool]) -> AsyncIterator[bool]:
        """Wait until no other member is doing some work. Yields False if the assignment ends first.

        Members reach a new verdict at different moments, so two can briefly both be assigned.
        """
        self._claims |= {work}
        try:
            self.update()
            is_contested = len(self.node.voters()) > 1
            while is_contested and is_assigned():
                await asyncio.sleep(self._clock.timings.health_claim_s)
                is_contested = any(work in each.claims for each in self.received().values())
            yield not is_contested
        finally:
            self._claims -= {work}
            self.update()


def unwatched() -> AbstractContextManager[Callable[[], None]]:
    """The `Watch` of a client that reports to no hub."""
    return nullcontext(lambda: None)
