"""The live view of the cluster. hub.js requests the page again, so one template renders it."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.actions.cluster_membership import cluster_members, member_problems
from hexhub.domain.operations.problem_alerts import OUTAGE
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.monitoring.findings import conditions
from hexhub.monitoring.findings.cluster import describe_cluster
from hexhub.sites.web.admin import pipeline

routes = Routes(pipeline.administration)


def summarize_service(hub: Hub) -> tuple[str, str]:
    """Return whether clients can download and publish, and the CSS class of that banner."""
    state = hub.findings.service()
    is_known = state.can_download and state.can_publish
    return (
        state.describe(),
        f"banner {'bad' if state.failing() else 'good' if is_known else 'warn'}",
    )


def summarize(hub: Hub) -> str:
    """Describe the cluster in one line."""
    state = cluster_members.state(hub.node, hub.state.current, 0, insider=False)
    state["tolerated_failures"] = member_problems.count_tolerated_failures(hub)
    return describe_cluster(state)


@routes.get("/cluster", allow=pipeline.READ_ACCESS)
async def show(call: Call) -> StreamResponse:
    """Show each member's role, figures, problems and differing settings."""
    hub = call.hub
    backlogs = await hub.backlogs.of_members()
    found = conditions.group(hub.findings.current(hide_names=call.unconfirmed))
    return pipeline.page(
        "cluster.html",
        cluster=hub.node.status(),
        service=summarize_service(hub),
        summary=summarize(hub),
        tolerated=member_problems.count_tolerated_failures(hub),
        vitals=hub.findings.vitals(),
        contacts=hub.health.contacts,
        backlogs=backlogs,
        failing={each.member for each in hub.health.verdict.failures if each.is_isolated},
        conditions=[
            each
            for each in found
            if (each.members or each.cause == OUTAGE) and each.impact != "note"
        ],
        differences=hub.settings.differences(),
        started_stale=hub.state.started_stale,
    )
