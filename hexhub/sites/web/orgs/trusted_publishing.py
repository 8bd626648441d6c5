"""An organization's pending trusted publishers, and other accounts' publishers that fetch from it."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import TYPE_CHECKING

from aiohttp.web import Response, StreamResponse

from hexhub.derived import table_scans
from hexhub.domain.accounts import publisher_authority
from hexhub.domain.catalog import packages
from hexhub.domain.trusted_publishing import publishers, reassignment
from hexhub.errors import Invalid
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Organization, Publisher
from hexhub.sites.shared.urls import package_paths
from hexhub.sites.web.common import form_errors, forms, lockouts, pages, trusted_publishing_form
from hexhub.sites.web.common.form_pipelines import (
    RECENTLY_AUTHENTICATED,
    SIGNED_IN,
    form_pipeline,
    form_text,
)
from hexhub.sites.web.common.paging import paginate
from hexhub.sites.web.orgs import organization_header
from hexhub.sites.web.orgs.organization_webhooks import require_organization_admin

if TYPE_CHECKING:
    from cluster import View

routes = Routes(form_pipeline)


def _list_grants(view: View, organization: str, now: datetime) -> list[tuple[Publisher, bool]]:
    """Return each publisher, and whether its jobs can fetch now."""
    return [
        (
            row,
            not publisher_authority.owner_problem(view, row, now)
            and not publisher_authority.fetch_problem(view, row, organization, now),
        )
        for row in reassignment.list_grants(view, organization)
    ]


async def _page(
    call: Call, found: Organization, errors: Mapping[str, str] | None = None, *, status: int = 200
) -> Response:
    granted = await table_scans.read_in_thread(call.hub.store, _list_grants, found.name, call.now)
    with call.hub.store.view() as view:
        rows, pager = paginate(
            call, publishers.pending(view, found.name), f"/orgs/{found.name}/publishers?"
        )
        issuers = trusted_publishing_form.selectable_issuers(view)
    return pages.page(
        "orgs/trusted_publishing.html",
        status=status,
        **await organization_header.template_context(call, found),
        rows=rows,
        pager_of=pager,
        issuers=issuers,
        granted=granted,
        errors=errors or {},
    )


@routes.get("/orgs/{name}/publishers", allow=SIGNED_IN)
async def index(call: Call) -> StreamResponse:
    """List the pending publishers, with the form to add one."""
    return await _page(call, require_organization_admin(call))


@routes.post("/orgs/{name}/publishers", allow=RECENTLY_AUTHENTICATED)
@forms.Form("Remove publisher", "Trusted publisher removed.", "package, id=", when="act=remove")
@forms.Form("Revoke access", "Fetch access revoked.", "repository, package, id=", when="act=revoke")
@forms.Form(*trusted_publishing_form.ADD)
async def change(call: Call) -> StreamResponse:
    """Add a publisher, remove one (`act` is `remove`), or revoke its fetch access (`revoke`)."""
    found, package = require_organization_admin(call), form_text(call, "package")
    here = f"/orgs/{found.name}/publishers"
    if form_text(call, "act") == "remove":
        id = form_text(call, "id")
        await lockouts.transact(
            call, publishers.remove, call.origin, found.name, package, id, call.now
        )
        return pages.redirect(here)
    if form_text(call, "act") == "revoke":
        where = (form_text(call, "repository"), package, form_text(call, "id"))
        await call.hub.store.transact(
            reassignment.revoke_fetch, call.origin, *where, found.name, call.now
        )
        return pages.redirect(here)
    package = package.removeprefix(f"{found.name}/")  # the spelling of the CLI and of notices
    try:
        publisher = await trusted_publishing_form.add(call, found.name, package)
    except Invalid as error:
        errors = form_errors.field_messages(
            error.errors, name="package", **trusted_publishing_form.NAMES
        )
        return await _page(call, found, errors, status=422)
    with call.hub.store.view() as view:
        exists = packages.get(view, call.viewer, found.name, publisher.package) is not None
    if exists:
        return pages.redirect(
            f"{package_paths.package_path(found.name, publisher.package)}?show=manage"
        )
    return pages.redirect(here)
