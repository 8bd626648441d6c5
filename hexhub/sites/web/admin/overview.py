"""The administration overview: the findings, 30 days of use, and live figures of the node."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import TypeAlias

import msgspec
from aiohttp.web import StreamResponse

from hexhub.derived import table_scans
from hexhub.domain.accounts import users
from hexhub.domain.operations import jobs
from hexhub.domain.rules import upstream_names
from hexhub.formats.text.plurals import pluralize
from hexhub.http.blobs import Streamed
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.monitoring.findings import backups, conditions
from hexhub.monitoring.metrics.page import Metrics
from hexhub.schema import Organization, Package, User
from hexhub.sites.web.admin import (
    cluster,
    first_day,
    pipeline,
    upstream,
    usage,
    usage_charts,
)
from hexhub.sites.web.common import pages
from hexhub.sites.web.common.formatting import ago, short, size
from hexhub.storage.backends import cache_usage

TICKS = 5
"""Streams are short so that the browser reconnects and its session is validated again."""

CHECKS_WAIT_S = 10.0
BADGES = {
    "problem": "badge bad",
    "degraded": "badge warn",
    "unchecked": "badge warn",
    "maintenance": "badge",
    "note": "badge good",
}

Value: TypeAlias = "str | tuple[str, str]"
"""Display text, optionally paired with the CSS class of its badge."""


routes = Routes(pipeline.administration)


@routes.get("", allow=pipeline.READ_ACCESS)
async def show(call: Call) -> StreamResponse:
    """Show the stored findings, totals, charts and a summary of the cluster."""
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
    results = hub.findings.current(hide_names=call.unconfirmed)
    findings = conditions.group(results)
    return pipeline.page(
        "overview.html",
        conditions=findings,
        summary=_summarize(findings),
        checked=hub.findings.period(),
        can_check=not call.unconfirmed,
        backup=next((r for r in results if (r.about, r.level) == (backups.ABOUT, "ok")), None),
        usage=await table_scans.read_in_thread(
            hub.store, usage_charts.build, call.now.date(), sums.by_origin
        ),
        counts=counts,
        alone=alone,
        first_day=first_day.remaining_steps(call),
        organization=first_day.own_organization(call),
        working=len(working),
        clashes=clashes,
        removed=hub.mirror.cached.removed_count if hub.mirror else 0,
        numbers=format_live_metrics(hub, sums, metrics),
        upstream=upstream.state(hub),
    )


@routes.post("/checks", allow=pipeline.READ_ACCESS)
@pipeline.form("Run checks")
async def run_checks(call: Call) -> StreamResponse:
    """Run the checks again on all members. They change nothing, so any session will do."""
    await call.hub.checks.renew(CHECKS_WAIT_S)
    if call.hub.checks.is_renewing:
        return pages.redirect("/admin", message="Checks started. Reload this page in a minute.")
    return pages.redirect("/admin", message="Checks completed.")


@routes.get("/live", allow=pipeline.READ_ACCESS)
async def live(call: Call) -> StreamResponse:
    """Stream the live metrics as server-sent events. `shown` is the summary of the page's list."""

    async def ticks() -> AsyncIterator[bytes]:
        yield b"retry: 1000\n\n"
        hub = call.hub
        for _ in range(TICKS):
            await asyncio.sleep(hub.timings.live_metrics_interval_s)
            found = format_live_metrics(hub, usage.cached_sums(hub), call.metrics)
            found["findings"] = summary = _summarize(conditions.group(hub.findings.current()))
            is_shown = summary[0] == call.query.get("shown")
            found["reload"] = "" if is_shown else "Reload this page for the current list."
            yield b"data: " + msgspec.json.encode(found) + b"\n\n"

    return Streamed(200, pipeline.EVENT_STREAM_HEADERS, ticks())


def _summarize(found: list[conditions.Condition]) -> tuple[str, str]:
    return conditions.summarize(found), BADGES[found[0].impact if found else "note"]


def format_live_metrics(hub: Hub, sums: usage.Sums, metrics: Metrics) -> dict[str, Value]:
    """Format this node's current figures, and its counts since startup."""
    status = hub.node.status()
    found: dict[str, Value] = {
        "service": cluster.summarize_service(hub),
        "requests": short(metrics.count_requests()),
        "errors": short(metrics.count_requests(500)),
        "cluster": cluster.summarize(hub),
        "disk": size(status.disk_free),
        "stored": size(sums.size),
    }
    if cache := cache_usage(hub.storage):
        reads = cache.hits + cache.misses
        found["copies"] = f"{cache.hits / reads:.0%}" if reads else "–"
    return found | _mirror(hub)


def _mirror(hub: Hub) -> dict[str, Value]:
    state = upstream.state(hub)
    if state is None or hub.mirror is None:
        return {}
    answers = hub.mirror.statistics().answers
    mirror_requests = answers.total() - answers["refused"]  # those are responses of the upstream
    hits = mirror_requests - answers.get("miss", 0)
    last = state["last_answer"]
    return {
        "hits": f"{hits / mirror_requests:.0%}" if mirror_requests else "–",
        "upstream": (state["words"], f"badge {state['mark']}"),
        "answered": ago(last, hub.now()) if last else "none since startup",
        "trouble": state["last_error"] or "none",
        "under_way": pluralize(state["under_way"], "file"),
    }
