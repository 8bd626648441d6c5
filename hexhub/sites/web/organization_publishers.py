"""An organization's pending trusted publishers, for packages that do not exist yet."""

from __future__ import annotations

from collections.abc import Mapping

from aiohttp.web import Response, StreamResponse

from hexhub.domain import publishers
from hexhub.errors import Invalid
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Organization, Package
from hexhub.sites.web import form_errors, organization_head, pages, publisher_form, visibility
from hexhub.sites.web.account import CONFIRMED, PERSON, forms, text
from hexhub.sites.web.organization_hooks import administered
from hexhub.sites.web.paging import paged

routes = Routes(forms)


async def _page(
    call: Call, found: Organization, errors: Mapping[str, str] | None = None, *, status: int = 200
) -> Response:
    with call.hub.store.view() as view:
        rows, pager = paged(
            call, publishers.pending(view, found.name), f"/orgs/{found.name}/publishers?"
        )
        issuers = publisher_form.offered(view)
    return pages.page(
        "organization_publishers.html",
        status=status,
        **await organization_head.values(call, found),
        rows=rows,
        pager_of=pager,
        issuers=issuers,
        errors=errors or {},
    )


@routes.get("/orgs/{name}/publishers", allow=PERSON)
async def index(call: Call) -> StreamResponse:
    """List the pending publishers, with the form to add one."""
    return await _page(call, administered(call))


@routes.post("/orgs/{name}/publishers", allow=CONFIRMED)
async def change(call: Call) -> StreamResponse:
    """Add a publisher, or remove one (`act` is `remove`)."""
    found, package = administered(call), text(call, "package")
    here = f"/orgs/{found.name}/publishers"
    if text(call, "act") == "remove":
        await call.hub.store.revoke(
            publishers.remove, call.origin, found.name, package, text(call, "id"), call.now
        )
        return pages.redirect(here)
    try:
        made = await publisher_form.add(call, found.name, package)
    except Invalid as error:
        errors = form_errors.sentences(error.errors, name="package", **publisher_form.NAMES)
        return await _page(call, found, errors, status=422)
    with call.hub.store.view() as view:
        exists = view.get(Package, found.name, made.package) is not None
    if exists:
        return pages.redirect(f"{visibility.package_path(found.name, made.package)}?show=manage")
    return pages.redirect(here)
