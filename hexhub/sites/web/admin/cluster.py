"""The administration page for the cluster: its members, and how their settings differ."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.shared.membership import member_problems
from hexhub.sites.web.admin import pipeline

routes = Routes(pipeline.administration)


@routes.get("/cluster", allow=pipeline.READ_ACCESS)
async def show(call: Call) -> StreamResponse:
    """Show each member's state, problems, version, lag and differing settings."""
    hub = call.hub
    return pipeline.page(
        "cluster.html",
        node=hub.settings.member,
        members=hub.settings.members(),
        problems=member_problems.describe(hub),
        has_quorum=hub.node.status().quorum,
        tolerated=member_problems.count_tolerated_failures(hub),
        differences=hub.settings.differences(),
        started_stale=hub.state.started_stale,
    )
