"""The administration page for secret scanning."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import viewers
from hexhub.domain.publishing import secret_scans
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Release
from hexhub.services.security_checks.secret_scans import rescan_job
from hexhub.sites.web.admin import jobs, pipeline

routes = Routes(pipeline.administration)


@routes.get("/secrets", allow=pipeline.READ_ACCESS)
async def show(call: Call) -> StreamResponse:
    """List releases with findings or an incomplete scan."""
    with call.hub.store.view() as view:
        marked = list(secret_scans.flagged_scans(view))
    part, pager = pipeline.paged(call, marked, "/admin/secrets")
    with call.hub.store.view() as view:
        repositories = {row.repository for row in part}
        hidden = {
            name for name in repositories if not viewers.may_see(view, call.viewer, name, None)
        }
    mode = call.hub.access_settings.secret_scan
    return pipeline.page("secrets.html", marked=part, hidden=hidden, pager_of=pager, mode=mode)


@routes.post("/secrets/scan", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Scan releases")
async def scan(call: Call) -> StreamResponse:
    """Start a job that scans all releases."""
    hub = call.hub
    with hub.store.view() as view:
        total = view.count(Release)
    work = rescan_job(
        hub.store, hub.storage, hub.sandbox.secret_scan, hub.secret_hash, hub.now, None, None
    )
    return jobs.redirect_to_job(
        await hub.jobs.begin(
            call.origin, "release.scan", "all releases", work, total=total, unit="release"
        )
    )
