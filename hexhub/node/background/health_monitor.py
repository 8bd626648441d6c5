"""The task that runs the due probes, renews the verdict, and makes a broken leader yield."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from functools import partial
from itertools import compress
from typing import Any

import structlog

from hexhub.actions.cluster_membership import cluster_members
from hexhub.health.reports import ESSENTIAL, NEVER, STORAGE, CredentialRejected
from hexhub.health.service_state import Readiness
from hexhub.hub import Hub
from hexhub.node.background import health_probes
from hexhub.node.background.catching_up import CatchUp
from hexhub.node.background.cluster_log import ClusterLog
from hexhub.node.background.health_probes import Probe
from hexhub.runtime.task_runner import Task, describe

INTERVAL_S = 1.0
SUSPICION_PAUSE_S = 5.0
"""Clients can cause suspicions, so they lead to at most one probe in this time."""


class HealthMonitor:
    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._health = hub.health
        self._catch_up = CatchUp(hub)
        self._cluster_log = ClusterLog(hub.node, hub.clock)
        self._running: dict[str, asyncio.Task[None]] = {}
        self._avoided: set[tuple[str, str]] = set()

    def task(self) -> Task:
        """Return the task. Probes run beside it, so one that hangs delays nothing."""
        return Task(
            "member_health",
            self._step,
            INTERVAL_S,
            initial_delay_s=0,
            while_inactive=True,
            wake=self._health.changed,
            resources=self._canceling,
        )

    async def check_at_startup(self) -> None:
        """Run before the first request: one passed health check lets a rollout continue."""
        self._catch_up.update(at_startup=True)
        if probe := self._observe().get(STORAGE):
            await self._probe(STORAGE, probe)
            self._health.update()

    def _observe(self) -> dict[str, Probe]:
        """Record the local state, and return the probes."""
        hub, health = self._hub, self._health
        if hub.node.raft.alone:  # no work can move, but no other check reports these failures
            probes = health_probes.logins(hub) | health_probes.upstreams(hub)
            health.track(probes)
            return probes
        samples, probes = health_probes.sample(hub.node), health_probes.configured(hub)
        health.track((*samples, *probes))
        for work, problem in samples.items():
            health.record(work, problem, hub.clock.monotonic())
        health.is_serving_voter = not (
            hub.node.replica or hub.node.integrity.damage or cluster_members.out_of_service(hub)
        )
        if health.results[STORAGE].attempted_at == NEVER or health_probes.is_storage_in_doubt(hub):
            health.suspect(STORAGE)
        return probes

    async def _step(self) -> None:
        health, node = self._health, self._hub.node
        self._cluster_log.update()
        self._catch_up.update()
        probes = self._observe()
        health.update()
        # The verdict schedules the probes of work that is known to fail.
        health.suspected = {work for work in health.suspected if not health.is_failing(work)}
        rested_at = self._hub.clock.monotonic() - SUSPICION_PAUSE_S
        doubted = {w for w in health.suspected if health.results[w].attempted_at <= rested_at}
        for work in (health.verdict.probes | doubted) & probes.keys():
            self._start(work, partial(self._probe, work, probes[work]))
        self._log_changes()
        # The check can request the bucket, so a ready node leaves it to the slower findings task.
        if self._hub.findings.meter.readiness != Readiness() or node.cut_off:
            self._start("readiness", self._hub.checks.measure_readiness)
        absent = [each.name for each in node.members() if not each.reachable]
        if absent or health.read_only:
            self._start("absences", partial(self._query_absent, absent))
        if node.leading and (candidates := health.substitutes(*ESSENTIAL)):
            self._start("leadership", partial(node.yield_leadership, candidates))

    def _start(self, name: str, run: Callable[[], Coroutine[Any, Any, None]]) -> None:
        if name not in self._running:
            task = self._running[name] = asyncio.create_task(run())
            task.add_done_callback(lambda _: self._running.pop(name))

    async def _probe(self, work: str, probe: Probe) -> None:
        started_at, limit_s = self._hub.clock.monotonic(), self._hub.timings.health_probe_s
        self._health.suspected.discard(work)
        is_rejected = False
        try:
            async with asyncio.timeout(limit_s):
                problem = await probe()
        except TimeoutError:
            problem = f"no response within {limit_s:.0f} s"
        except Exception as error:
            problem, is_rejected = describe(error), isinstance(error, CredentialRejected)
        self._health.record(work, problem, started_at, is_rejected=is_rejected)
        self._health.changed.set()

    async def _query_absent(self, names: list[str]) -> None:
        found = await asyncio.gather(*map(self._hub.node.is_paused_by_disk, names))
        if (read_only := list(compress(names, found))) != self._health.read_only:
            self._health.read_only = read_only
            self._health.on_change(True)
        await self._hub.clock.sleep(SUSPICION_PAUSE_S)

    def _log_changes(self) -> None:
        failures = self._health.verdict.failures
        avoided = {(each.member, each.work): each.problem for each in failures if each.substitutes}
        for member, work in avoided.keys() - self._avoided:
            structlog.get_logger().warning(
                "member avoided", member=member, work=work, reason=avoided[member, work]
            )
        for member, work in self._avoided - avoided.keys():
            structlog.get_logger().info("member no longer avoided", member=member, work=work)
        self._avoided = set(avoided)

    @asynccontextmanager
    async def _canceling(self) -> AsyncIterator[None]:
        try:
            yield
        finally:
            # The node is stopping or reopening, so its successes must displace no member.
            self._health.is_serving_voter = False
            self._health.update()
            tasks = list(self._running.values())
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
