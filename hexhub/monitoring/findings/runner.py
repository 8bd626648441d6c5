"""Runs a node's checks: on their schedule, for an operator, and for another member."""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager, nullcontext, suppress
from functools import partial
from typing import Any, Protocol

import structlog

from cluster import ClusterError
from hexhub.clock import Clock
from hexhub.errors import HubError, NotFound
from hexhub.health.member_health import MemberHealth
from hexhub.health.service_state import Readiness
from hexhub.monitoring.findings.catalog import (
    CLUSTER,
    HEALTH,
    SOURCES,
    TRANSFER,
    Check,
    Cost,
    Source,
)
from hexhub.monitoring.findings.cluster import PROBES_S
from hexhub.monitoring.findings.finding import Finding
from hexhub.monitoring.findings.results import Findings
from hexhub.monitoring.findings.schedule import Run, is_due
from hexhub.runtime.task_runner import Task, describe

INTERVAL_S = 20.0
DEBOUNCE_S = 1.0
POLL_S = 0.1
ANNOUNCE_S = 5.0
TIMEOUTS_S = {Cost.MEMORY: 30.0, Cost.IO: 30.0, Cost.TABLES: 90.0, Cost.VENDOR: 90.0}
FOR_OPERATOR, FOR_MEMBERS = "operator", "members"


class Inputs(Protocol):
    """The node's side of the checks."""

    @property
    def is_active(self) -> bool:
        """Whether the node is part of the live hub."""

    async def read(self, route: str, *, verify: bool) -> Any:
        """Return a route's JSON. Without `verify`, use the state that other tasks maintain."""

    async def readiness(self) -> Readiness:
        """Run the health checks that load balancers request."""

    def signal(self, source: Source) -> object:
        """Return a cheap value that changes when the route's response may have changed."""


class CheckRunner:
    """Set `inputs` before the first run."""

    inputs: Inputs

    def __init__(self, findings: Findings, health: MemberHealth, clock: Clock) -> None:
        self._findings = findings
        self._health = health
        self._clock = clock
        self._runs: dict[Source, Run] = {}
        self._running: dict[str, asyncio.Task[None]] = {}
        self._scanning = asyncio.Lock()
        self._wake = asyncio.Event()
        self._is_serving = False
        self._is_requested = False
        self._request = ""
        self._completed: dict[str, str] = {}
        health.on_change = self._handle_reports

    def task(self) -> Task:
        """Return the task. Slow checks run beside it, so one that hangs delays no other."""
        return Task(
            "findings",
            self._step,
            INTERVAL_S,
            initial_delay_s=0,
            while_inactive=True,
            wake=self._wake,
            debounce_s=DEBOUNCE_S,
            resources=self._serving,
        )

    @property
    def is_renewing(self) -> bool:
        """Whether a run that `renew` started is in progress."""
        return FOR_OPERATOR in self._running and not self._running[FOR_OPERATOR].done()

    async def renew(self, wait_s: float) -> None:
        """Run every check and probe on all members. The run continues after `wait_s`."""
        self._is_requested = True
        await asyncio.wait([self._start(FOR_OPERATOR, self._run_for_operator)], timeout=wait_s)

    async def renew_transfer(self) -> None:
        """Update the stored result of the last transfer, which operators read after an import."""
        for source in [each for each in self._runs if each.route == TRANSFER]:
            await self._run(source)

    async def measure_readiness(self) -> None:
        """Renew this node's part of the service state. A failure or timeout leaves it unknown."""
        readiness, meter = None, self._findings.meter
        with suppress(OSError, HubError, ClusterError):
            async with asyncio.timeout(TIMEOUTS_S[Cost.MEMORY]):
                readiness = await self.inputs.readiness()
        if readiness != meter.readiness:
            meter.readiness = readiness
            self.share_now()
            self._wake.set()  # for the cause

    def share_now(self) -> None:
        """Send this node's findings without waiting for the next report."""
        self._share()
        self._health.changed.set()

    async def announce_drain(self) -> None:
        """Wait until the members know whether this node is drained, because it may stop next."""
        await self.measure_readiness()
        self.share_now()
        self._wake.set()
        with suppress(TimeoutError):
            async with asyncio.timeout(ANNOUNCE_S):
                while self._is_serving and any(  # noqa: ASYNC110
                    (self._health.name in each.drain_ages) != self._health.node.drained
                    for each in self._findings.received().values()
                    if each.vitals
                ):
                    await asyncio.sleep(POLL_S)

    async def close(self) -> None:
        """Cancel the running checks."""
        for task in self._running.values():
            task.cancel()
        await asyncio.gather(*self._running.values(), return_exceptions=True)

    @asynccontextmanager
    async def _serving(self) -> AsyncIterator[None]:
        self._is_serving = True
        try:
            yield
        finally:
            self._is_serving = False
            self._health.share_findings(b"")

    def _start(self, name: str, run: Callable[[], Coroutine[Any, Any, None]]) -> asyncio.Task[None]:
        if name not in self._running or self._running[name].done():
            self._running[name] = asyncio.create_task(run())
        return self._running[name]

    async def _step(self) -> None:
        is_active = self.inputs.is_active
        for source in SOURCES:
            if source.cost is Cost.MEMORY:
                await self._run(source)
            elif (is_active or source.cost is Cost.TABLES) and self._is_due(source):
                self._start(source.route, partial(self._run_and_share, source))
        self._share()

    def _is_due(self, source: Source) -> bool:
        signal, now = self.inputs.signal(source), self._clock.monotonic()
        if source.cost is Cost.VENDOR:  # a start is no reason for a download
            self._runs.setdefault(source, Run(now, 0, signal))
        if (last := self._runs.get(source)) is None:
            return True
        severities = {each.severity for each in self._findings.of_source(source)}
        return is_due(source.cost, last, severities, signal, now)

    async def _run_and_share(self, source: Source) -> None:
        await self._run(source)
        self._share()

    async def _run(self, source: Source, *, verify: bool = False) -> None:
        async with self._scanning if source.cost is Cost.TABLES else nullcontext():
            started_at, began, signal = self._clock.monotonic(), time.perf_counter(), None
            try:
                signal = self.inputs.signal(source)
                if source.route == HEALTH:
                    await self.measure_readiness()
                async with asyncio.timeout(TIMEOUTS_S[source.cost]):
                    value = await self.inputs.read(source.route, verify=verify)
                found = {each: each.evaluate(value, self._clock.now()) for each in source.checks}
            except Exception as error:
                found = {each: _report_error(each, error) for each in source.checks}
                is_repeated = any(each.is_unchecked for each in self._findings.of_source(source))
                if not (is_repeated or isinstance(error, HubError | ClusterError | OSError)):
                    structlog.get_logger().exception("check failed", route=source.route)
        self._runs[source] = Run(started_at, time.perf_counter() - began, signal)
        self._findings.store(source, found, started_at)

    async def _run_all(self, *, for_operator: bool) -> None:
        """The health and the cluster state come last, because the other checks update them."""
        last = [each for each in SOURCES if each.route in (HEALTH, CLUSTER)]
        async with asyncio.TaskGroup() as group:
            for source in SOURCES:
                if source not in last:
                    group.create_task(self._run(source, verify=for_operator))
            if for_operator:
                await self._wait_for_members()
        for source in last:
            await self._run(source, verify=for_operator)

    async def _run_for_operator(self) -> None:
        # A request during a run may follow a repair, so it gets another run.
        while self._is_requested:
            self._is_requested, self._request = False, secrets.token_hex(8)
            self._share()
            self._health.request_check()
            await self._run_all(for_operator=True)
            self._findings.record_overdue(self._pending_members())
            self._request = ""
            self._share()

    async def _wait_for_members(self) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(PROBES_S):
                # The arrival of a report sets no event.
                while self._health.verdict.unchecked or self._pending_members():  # noqa: ASYNC110
                    await asyncio.sleep(POLL_S)

    def _pending_members(self) -> list[str]:
        return [
            name
            for name, each in self._findings.received().items()
            if each.completed.get(self._health.name) != self._request
        ]

    def _handle_reports(self, has_health_changed: bool) -> None:
        if has_health_changed:
            self._wake.set()
        if self._findings.note_drains():
            self.share_now()
        if self._is_serving and self._open_requests():
            self._start(FOR_MEMBERS, self._run_for_members)

    def _open_requests(self) -> dict[str, str]:
        """Return all members' requests if one of them is new."""
        received = self._findings.received()
        requests = {name: each.request for name, each in received.items() if each.request}
        return requests if requests.items() - self._completed.items() else {}

    async def _run_for_members(self) -> None:
        while requests := self._open_requests():
            await self._run_all(for_operator=False)
            self._completed = requests
            self.share_now()

    def _share(self) -> None:
        if self._is_serving:
            self._findings.observe()
            self._health.share_findings(self._findings.encode(self._request, self._completed))


def _report_error(check: Check, error: Exception) -> list[Finding]:
    reason = describe(error).encode(errors="replace").decode()  # a path need not be UTF-8
    if isinstance(error, HubError | ClusterError):
        is_missing = isinstance(error, NotFound)
        if (found := check.evaluate_error(reason, is_missing=is_missing)) is not None:
            return found
    return [check.report_failure("timed out" if isinstance(error, TimeoutError) else reason)]
