"""Docs archives of releases."""

from __future__ import annotations

from functools import partial

from aiohttp.web import Response, StreamResponse

from hexhub.actions import secret_scanning
from hexhub.domain.accounts import permissions
from hexhub.domain.publishing import approvals, releases
from hexhub.errors import NotFound
from hexhub.formats.configuration.rate_limits import PUBLISH
from hexhub.http import bodies, responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import StagedRelease
from hexhub.sites.api import access, approvals as api_approvals, render
from hexhub.sites.api.pipeline import api, repository
from hexhub.sites.api.uploads import parse_in_thread

routes = Routes(api)

PATH = "/packages/{name}/releases/{version}/docs"


@routes.get(PATH, allow=access.READER)
@routes.get("/repos/{repository}" + PATH, allow=access.READER)
async def show(call: Call) -> StreamResponse:
    """Redirect to the documentation archive."""
    path = call.path
    with call.hub.store.view() as view:
        release = releases.find(view, call.viewer, repository(call), path["name"], path["version"])
    if not release.has_docs:
        raise NotFound
    return Response(
        status=302,
        text="",
        content_type="text/html",
        headers={
            "Location": render.docs_archive_url(call.hub, release),
            "Cache-Control": "private, no-store",
        },
    )


@routes.post(PATH, allow=access.DOCS_PUBLISHER, group=PUBLISH)
@routes.post("/repos/{repository}" + PATH, allow=access.DOCS_PUBLISHER, group=PUBLISH)
async def publish(call: Call) -> StreamResponse:
    """Validate a release's docs archive, and publish it unmodified or stage it for approval."""
    hub, path = call.hub, call.path
    with hub.store.view() as view:
        permissions.require_owner(view, call.actor, repository(call), path["name"], "maintainer")
        approvals.find_any(view, call.viewer, repository(call), path["name"], path["version"])
    async with bodies.spool_upload(call) as spooled:
        archive, scanned = await parse_in_thread(call, spooled, secret_scanning.check_docs)
        await secret_scanning.refuse_active_keys(hub, repository(call), path["name"], scanned)
        release = await hub.store.transact_after(
            partial(hub.storage.put, spooled),
            approvals.publish_docs,
            call.origin,
            repository(call),
            path["name"],
            path["version"],
            spooled.checksum,
            call.now,
            spooled.size,
        )
    if isinstance(release, StagedRelease):
        response = api_approvals.docs_response(call, release)
    else:
        response = responses.empty(201, headers={"Location": render.docs_archive_url(hub, release)})
        response.headers["Cache-Control"] = "public, max-age=60"
    if archive.warning:
        responses.prepend_message(call, archive.warning)
    return response


@routes.delete(PATH, allow=access.MAINTAINER)
@routes.delete("/repos/{repository}" + PATH, allow=access.MAINTAINER)
async def delete(call: Call) -> StreamResponse:
    """Delete the documentation."""
    await call.hub.store.transact(
        approvals.delete_docs,
        call.origin,
        repository(call),
        call.path["name"],
        call.path["version"],
        call.now,
    )
    return responses.empty()
