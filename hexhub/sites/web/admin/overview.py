"""The administration overview: node and cluster status with live metrics."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import TypeAlias

import msgspec
from aiohttp.web import StreamResponse

from cluster import Member
from hexhub.domain.accounts import users
from hexhub.domain.operations import jobs
from hexhub.domain.rules import upstream_names
from hexhub.http.blobs import Streamed
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.metrics.history import History, Sample, rates_between, sample
from hexhub.metrics.page import Metrics
from hexhub.mirror.operations import trust_report
from hexhub.schema import Organization, Package, User
from hexhub.sites.shared.membership import cluster_members
from hexhub.sites.web.admin import (
    first_day,
    pipeline,
    quotas,
    sparklines,
    status_indicators,
    upstream,
    usage,
)
from hexhub.sites.web.common.formatting import ago, short, size
from hexhub.storage.backends import cache_usage
from hexhub.tasks import missing_administrators

TICKS = 5
"""Streams are short so that the browser reconnects and its session is validated again."""

SAMPLE_AGE_MIN_S = 5.0

Value: TypeAlias = "str | tuple[str, str]"
"""Display text, optionally paired with the CSS class of its badge."""


routes = Routes(pipeline.administration)


@routes.get("", allow=pipeline.READ_ACCESS)
async def show(call: Call) -> StreamResponse:
    """Show status indicators, warnings, totals and cluster members."""
    hub, metrics, sums = call.hub, call.metrics, await usage.sums(call.hub)
    with hub.store.view() as view:
        counts = {
            "users": view.count(User),
            "organizations": view.count(Organization),
            "packages": view.count(Package),
            "releases": sums.releases.count,
        }
        alone = len(users.administrators(view)) == 1
        working = [job for job in jobs.newest(view) if jobs.is_running(job, call.now)]
        clashes = len(upstream_names.list_conflicts(view))
    return pipeline.page(
        "overview.html",
        counts=counts,
        alone=alone,
        first_day=first_day.remaining_steps(call),
        accepts_public_packages=quotas.accepts_public_packages(call),
        working=len(working),
        clashes=clashes,
        unattended=await missing_administrators.find(hub.store),
        removed=hub.mirror.cached.removed_count if hub.mirror else 0,
        cluster=cluster_members.state(
            hub.node, hub.state.current, hub.storage.behind, insider=True
        ),
        numbers=format_live_metrics(hub, sums, metrics.history, *_recent_samples(metrics, hub))
        | await _missing_objects(hub),
        width=sparklines.WIDTH,
        height=sparklines.HEIGHT,
        upstream=upstream.state(hub),
        trust=[await trust_report.build(each) for each in hub.upstreams.mirrors()],
        damaged=hub.storage.damaged,
    )


@routes.get("/live", allow=pipeline.READ_ACCESS)
async def live(call: Call) -> StreamResponse:
    """Stream the live metrics as server-sent events."""

    async def ticks() -> AsyncIterator[bytes]:
        yield b"retry: 1000\n\n"
        hub, metrics = call.hub, call.metrics
        before = sample(metrics.tallies, hub)
        for _ in range(TICKS):
            await asyncio.sleep(hub.timings.live_metrics_interval_s)
            now = sample(metrics.tallies, hub)
            found = format_live_metrics(hub, usage.cached_sums(hub), metrics.history, before, now)
            body = msgspec.json.encode(found | await _missing_objects(hub))
            before = now
            yield b"data: " + body + b"\n\n"

    return Streamed(200, pipeline.EVENT_STREAM_HEADERS, ticks())


def _recent_samples(metrics: Metrics, hub: Hub) -> tuple[Sample, Sample]:
    """Return a sample from a few seconds ago and a current one."""
    now = sample(metrics.tallies, hub)
    older = [each for each in metrics.history.samples if now.at - each.at > SAMPLE_AGE_MIN_S]
    return (older[-1] if older else Sample(now.at)), now


def format_live_metrics(
    hub: Hub, sums: usage.Sums, history: History, before: Sample, now: Sample
) -> dict[str, Value]:
    """Format the live metrics. Rate and latency are computed between the two samples."""
    status, lately = hub.node.status(), rates_between(before, now)
    elapsed, latency = now.at - before.at, lately.latency_ms
    found: dict[str, Value] = {
        "requests": short(int(now.requests)),
        "rate": f"{lately.rate:.1f}" if elapsed > 0.5 else "–",
        "errors": short(int(now.errors)),
        "latency": f"{latency:.1f} ms" if latency is not None else "–",
        "applied": f"{status.applied:,}",
        "role": status.role,
        "disk": size(status.disk_free),
        "stored": size(sums.size),
        "term": f"{status.term:,}",
    }
    if cache := cache_usage(hub.storage):
        reads = cache.hits + cache.misses
        found["copies"] = f"{cache.hits / reads:.0%}" if reads else "–"
    for member in status.members:
        found |= _member(member)
    return (
        found
        | _mirror(hub)
        | status_indicators.collect_indicators(hub)
        | sparklines.points(history, now)
    )


def _member(member: Member) -> dict[str, Value]:
    reachable = ("reachable", "badge good") if member.reachable else ("unreachable", "badge bad")
    return {
        f"{member.name}:state": reachable,
        f"{member.name}:role": member.role,
        f"{member.name}:applied": f"{member.applied:,}",
        f"{member.name}:lag": f"{member.lag:,}",
    }


async def _missing_objects(hub: Hub) -> dict[str, Value]:
    found: dict[str, Value] = {}
    for name, backlog in (await hub.backlogs.of_members()).items():
        count = "unknown" if backlog.missing is None else f"{backlog.missing:,}"
        found[f"{name}:objects"] = "on demand" if backlog.on_demand else count
    return found


def _mirror(hub: Hub) -> dict[str, Value]:
    state = upstream.state(hub)
    if state is None or hub.mirror is None:
        return {}
    answers = hub.mirror.cache.answers
    mirror_requests = sum(answers.values())
    hits = mirror_requests - answers.get("miss", 0)
    last = state["last_answer"]
    return {
        "hits": f"{hits / mirror_requests:.0%}" if mirror_requests else "–",
        "upstream": (state["words"], f"badge {state['mark']}"),
        "answered": ago(last, hub.now()) if last else "none since startup",
        "trouble": state["last_error"] or "none",
        "under_way": short(state["under_way"]),
    }
