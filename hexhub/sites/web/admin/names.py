"""The administration page for upstream name conflicts and reserved names."""

from __future__ import annotations

from collections.abc import Mapping

from aiohttp.web import Response, StreamResponse

from hexhub.domain import upstream_names
from hexhub.errors import Invalid, NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import AllowedName, CachedFile, ReservedName
from hexhub.sites.web import form_errors, pages
from hexhub.sites.web.account import text
from hexhub.sites.web.admin import gate, quotas

routes = Routes(gate.administration)


@routes.get("/names", allow=gate.LOOKS)
async def names(call: Call) -> StreamResponse:
    """List name conflicts, exceptions and reserved names."""
    return _names(call)


def _names(call: Call, errors: Mapping[str, str] = form_errors.NONE) -> Response:
    with call.hub.store.view() as view:
        clashes = upstream_names.clashes(view)
        return gate.page(
            "names.html",
            status=422 if errors else 200,
            clashes=clashes,
            kept={each.name for each in clashes if view.get(CachedFile, f"packages/{each.name}")},
            allowed=list(view.scan(AllowedName)),
            reserved=list(view.scan(ReservedName)),
            errors=errors,
        )


@routes.post("/names/allow", allow=gate.CHANGES)
async def allow(call: Call) -> StreamResponse:
    """Add an exception for a conflicting name and select the package to serve."""
    try:
        await call.hub.store.transact(
            upstream_names.allow,
            call.origin,
            text(call, "repository"),
            text(call, "name"),
            text(call, "wins"),
            call.now,
        )
    except Invalid as error:
        return _names(call, form_errors.sentences(error.errors))
    except NotFound:
        return _names(call, {"repository": quotas.NO_REPOSITORY})
    return pages.redirect("/admin/names")


@routes.post("/names/disallow", allow=gate.CHANGES)
async def disallow(call: Call) -> StreamResponse:
    """Remove the exception for a conflicting name."""
    await call.hub.store.transact(
        upstream_names.disallow,
        call.origin,
        text(call, "repository"),
        text(call, "name"),
        call.now,
    )
    return pages.redirect("/admin/names")


@routes.post("/names/reserve", allow=gate.CHANGES)
async def reserve(call: Call) -> StreamResponse:
    """Reserve names by a pattern."""
    try:
        await call.hub.store.transact(
            upstream_names.reserve, call.origin, text(call, "pattern"), call.now
        )
    except Invalid as error:
        return _names(call, form_errors.sentences(error.errors))
    return pages.redirect("/admin/names")


@routes.post("/names/release", allow=gate.CHANGES)
async def release(call: Call) -> StreamResponse:
    """Remove a reservation."""
    await call.hub.store.transact(
        upstream_names.release, call.origin, text(call, "pattern"), call.now
    )
    return pages.redirect("/admin/names")
