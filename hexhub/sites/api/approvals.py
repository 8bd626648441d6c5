"""Lists, approves and rejects releases that are awaiting approval."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from cluster import View
from hexhub.domain.accounts import permissions
from hexhub.domain.core import provenance
from hexhub.domain.publishing import approvals, secret_scans
from hexhub.errors import Forbidden, NotFound
from hexhub.http import otp, responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.schema import StagedRelease
from hexhub.sites.api import access, render
from hexhub.sites.api.pipeline import api, repository
from hexhub.sites.shared.releases.publishing import approve_release

routes = Routes(api)

PATH = "/packages/{name}/releases/{version}"


def publish_response(call: Call, staged: approvals.Staged, found: str | None) -> StreamResponse:
    """Return the publish response for a staged release, with its review URL."""
    row = staged.row
    message = f"{row.package} {row.version} is awaiting approval"
    call.message = responses.quoted_message("; ".join(filter(None, (message, found))))
    with call.hub.store.view() as view:
        value = render.release_published(call.hub, view, row.release)
    # Gleam accepts only 200 and 201.
    return responses.resource(
        call,
        value | {"html_url": review_url(call.hub, row)},
        status=200 if staged.replaced else 201,
    )


def review_url(hub: Hub, row: StagedRelease) -> str:
    """Return the URL of a staged release's review page."""
    return f"{hub.url}{approvals.path_of(row)}"


def render_staged(hub: Hub, view: View, row: StagedRelease) -> dict[str, object]:
    """Render a staged release."""
    build_provenance = row.docs_provenance if row.docs_only else row.release.provenance
    return {
        "repository": row.repository,
        "package": row.package,
        "version": row.version,
        "checksum": row.release.outer_checksum.hex(),
        "has_docs": row.release.has_docs,
        "docs_checksum": approvals.docs_checksum(row),
        "docs_only": row.docs_only,
        "publisher": approvals.submitter(row),
        "provenance": provenance.serialize(build_provenance)
        if build_provenance is not None
        else None,
        "approvals": list(row.approvals),
        "needed": row.needed,
        "secrets": secret_scans.serialize(row.secrets),
        "html_url": review_url(hub, row),
        "staged_at": row.staged_at,
        "expires_at": row.staged_at + approvals.LIFETIME,
    }


@routes.get("/repos/{repository}/staged", allow=access.READER)
async def index(call: Call) -> StreamResponse:
    """List staged releases of the packages that the caller may publish."""
    where = repository(call)
    with call.hub.store.view() as view:
        permissions.require_credentials(call.actor)
        permissions.require_access(view, call.actor, where, "read")
        rows = approvals.list_visible(view, call.actor, where)
        value = [render_staged(call.hub, view, row) for row in rows]
    return responses.resource(call, value)


@routes.post(PATH + "/approve", allow=access.FULL_OWNER)
@routes.post("/repos/{repository}" + PATH + "/approve", allow=access.FULL_OWNER)
async def approve(call: Call) -> StreamResponse:
    """Approve a release. `checksum` and `docs_checksum` identify the reviewed content."""
    _require(call)
    done = await approve_release(call, call.origin, repository(call))
    with call.hub.store.view() as view:
        if isinstance(done, StagedRelease):
            return responses.resource(call, render_staged(call.hub, view, done), status=202)
        return responses.resource(call, render.release_published(call.hub, view, done))


@routes.post(PATH + "/reject", allow=access.FULL_OWNER)
@routes.post("/repos/{repository}" + PATH + "/reject", allow=access.FULL_OWNER)
async def reject(call: Call) -> StreamResponse:
    """Reject a release, with a `reason` for its publisher."""
    path, where = call.path, repository(call)
    _require(call)
    await call.hub.store.transact(
        approvals.reject,
        call.origin,
        where,
        path["name"],
        path["version"],
        call.parameter("reason"),
        call.now,
    )
    return responses.empty()


def _require(call: Call) -> None:
    """Require a full owner with a valid two-factor code."""
    path, where = call.path, repository(call)
    with call.hub.store.view() as view:
        permissions.require_credentials(call.actor)
        try:
            permissions.require_owner(view, call.actor, where, path["name"], "full")
        except NotFound:
            # A maintainer can already see the release, so explain the refusal.
            if approvals.is_staged(view, call.actor, where, path["name"], path["version"]):
                raise Forbidden(approvals.BY_OWNERS) from None
            raise
        approvals.find(view, where, path["name"], path["version"])
    otp.require(call)
