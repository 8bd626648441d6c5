"""The administration page for secret scanning."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain import secret_scans
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Release
from hexhub.sites.web.admin import gate, jobs
from hexhub.tasks.secret_scans import scanning

routes = Routes(gate.administration)


@routes.get("/secrets", allow=gate.LOOKS)
async def show(call: Call) -> StreamResponse:
    """List releases with findings or an incomplete scan."""
    with call.hub.store.view() as view:
        marked = list(secret_scans.marked(view))
    part, pager = gate.paged(call, marked, "/admin/secrets")
    return gate.page(
        "secrets.html", marked=part, pager_of=pager, mode=call.hub.access_settings.secret_scan
    )


@routes.post("/secrets/scan", allow=gate.CHANGES)
async def scan(call: Call) -> StreamResponse:
    """Start a job that scans all releases."""
    hub = call.hub
    with hub.store.view() as view:
        total = view.count(Release)
    work = scanning(hub.store, hub.storage, hub.secrets, hub.secret_hash, hub.now, None, None)
    return jobs.to(
        await hub.jobs.begin(
            call.origin, "release.scan", "all releases", work, total=total, unit="release"
        )
    )
