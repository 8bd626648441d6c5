"""Lists, polls, approves and rejects releases that are awaiting approval."""

from __future__ import annotations

from urllib.parse import quote

from aiohttp.web import StreamResponse

from cluster import View
from hexhub.domain.accounts import permissions
from hexhub.domain.core import provenance
from hexhub.domain.publishing import approvals, approvals_results, releases, reviewers, secret_scans
from hexhub.errors import Forbidden, NotFound
from hexhub.http import otp, responses
from hexhub.http.call import Call
from hexhub.http.client_url import client_url
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, StagedRelease, StagedResult
from hexhub.sites.api import access, render
from hexhub.sites.api.pipeline import api, repository
from hexhub.sites.shared.publishing.publishing import approve_release

routes = Routes(api)

PATH = "/packages/{name}/releases/{version}"


def publish_response(call: Call, staged: approvals.Staged, found: str | None) -> StreamResponse:
    """Return the publish response for a staged release, with its status and review URL."""
    row = staged.row
    message = f"{row.package} {row.version} is awaiting approval"
    call.message = responses.quoted_message("; ".join(filter(None, (message, found))))
    with call.hub.store.view() as view:
        value = render.release_published(call.hub, view, row.release)
    # Gleam accepts only 200 and 201.
    return responses.resource(
        call,
        value | _render_pending(call, row),
        status=200 if staged.replaced else 201,
    )


def docs_response(call: Call, row: StagedRelease) -> StreamResponse:
    """Return the response for docs that were staged, alone or with their release."""
    if row.docs_only:
        call.message = responses.quoted_message(
            f"the documentation of {row.package} {row.version} is awaiting approval"
        )
    location = render.docs_archive_url(call.hub, row.release)
    return responses.resource(call, _render_pending(call, row), status=201, location=location)


def _render_pending(call: Call, row: StagedRelease) -> dict[str, object]:
    return _render_status(call, approvals_results.describe(row, approvals_results.STAGED, call.now))


def _render_status(call: Call, result: StagedResult) -> dict[str, object]:
    """Render the fields of hex.pm's staged publishing protocol."""
    prefix = "" if result.repository == PUBLIC else f"/repos/{result.repository}"
    release = PATH.format(name=result.package, version=quote(result.version, safe=""))
    docs = "/docs" if result.kind == approvals_results.DOCS else ""
    return {
        "status": result.status,
        "has_docs": result.has_docs,  # the manual's release loop expects it after `status`
        "name": result.package,
        "version": result.version,
        "kind": result.kind,
        "checksum": result.checksum.hex(),
        "approval_checksum": result.approval_checksum.hex(),
        "expires_at": result.staged_at + approvals.LIFETIME,
        "html_url": review_url(call.hub, result),
        # Hex sends its credential only to a URL below its own API URL.
        "url": f"{client_url(call)}/api{prefix}{release}{docs}/staged",
    }


def review_url(hub: Hub, row: StagedRelease | StagedResult) -> str:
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


@routes.get(PATH + "/staged", allow=access.POLLER)
@routes.get("/repos/{repository}" + PATH + "/staged", allow=access.POLLER)
async def release_status(call: Call) -> StreamResponse:
    """Return the status of a staged release, including the docs that were staged with it."""
    return await _status_response(call, approvals_results.RELEASE)


@routes.get(PATH + "/docs/staged", allow=access.POLLER)
@routes.get("/repos/{repository}" + PATH + "/docs/staged", allow=access.POLLER)
async def docs_status(call: Call) -> StreamResponse:
    """Return the status of the staged docs of a published release."""
    return await _status_response(call, approvals_results.DOCS)


async def _status_response(call: Call, kind: str) -> StreamResponse:
    if call.actor.anonymous:
        raise NotFound
    # The first poll follows the upload immediately, and may reach another member.
    await call.hub.store.barrier()
    version = str(releases.parse_version(call.path["version"]))
    with call.hub.store.view() as view:
        result = approvals_results.find(
            view, call.actor, repository(call), call.path["name"], version, kind, call.now
        )
    response = responses.resource(call, _render_status(call, result))
    response.headers["Cache-Control"] = "private, no-store"
    return response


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
                raise Forbidden(reviewers.BY_OWNERS) from None
            raise
        approvals.find(view, where, path["name"], path["version"])
    otp.require(call)
