"""Owners of packages."""

from __future__ import annotations

from urllib.parse import unquote_plus

from aiohttp.web import StreamResponse

from cluster import View
from hexhub.derived import table_scans, time_slices
from hexhub.domain.accounts import users, viewers
from hexhub.domain.catalog import owners, packages
from hexhub.errors import NotFound
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Organization, Owner
from hexhub.sites.api import access, render
from hexhub.sites.api.pipeline import api, repository

routes = Routes(api)


@routes.get("/packages/{name}/owners", allow=access.READER)
@routes.get("/repos/{repository}/packages/{name}/owners", allow=access.READER)
async def index(call: Call) -> StreamResponse:
    """All owners with their levels, by name."""
    hub = call.hub
    with hub.store.view() as view:
        package = packages.find(view, call.viewer, repository(call), call.path["name"])
    found = await table_scans.collect_rows(hub.store, Owner, package.repository, package.name)
    value = await time_slices.read(
        hub.store, found, lambda view, owner: render.owner_full(hub, view, call.viewer, owner)
    )
    return await responses.large_resource(call, value)


@routes.get("/packages/{name}/owners/{who}", allow=access.READER)
@routes.get("/repos/{repository}/packages/{name}/owners/{who}", allow=access.READER)
async def show(call: Call) -> StreamResponse:
    """Return an owner."""
    with call.hub.store.view() as view:
        who = _resolve_owner(view, call.path["who"])
        owner = owners.find(view, call.viewer, repository(call), call.path["name"], who)
        if "@" in who and not viewers.may_see_addresses(call.viewer):
            raise NotFound
        value = render.owner_full(call.hub, view, call.viewer, owner)
    return responses.resource(call, value)


@routes.put("/packages/{name}/owners/{who}", allow=access.FULL_OWNER)
@routes.put("/repos/{repository}/packages/{name}/owners/{who}", allow=access.FULL_OWNER)
async def put(call: Call) -> StreamResponse:
    """Add an owner or change a level."""
    with call.hub.store.view() as view:
        who = _resolve_owner(view, call.path["who"])
    await call.hub.store.transact(
        owners.put,
        call.origin,
        repository(call),
        call.path["name"],
        who,
        call.parameter("level"),
        transfer=call.body.get("transfer") is True,
        now=call.now,
    )
    return responses.empty()


@routes.delete("/packages/{name}/owners/{who}", allow=access.FULL_OWNER)
@routes.delete("/repos/{repository}/packages/{name}/owners/{who}", allow=access.FULL_OWNER)
async def delete(call: Call) -> StreamResponse:
    """Remove an owner."""
    with call.hub.store.view() as view:
        who = _resolve_owner(view, call.path["who"])
    await call.hub.store.transact(
        owners.remove, call.origin, repository(call), call.path["name"], who, call.now
    )
    return responses.empty()


def _resolve_owner(view: View, once_decoded: str) -> str:
    """Resolve an owner name, decoding it again if needed: clients escape email addresses twice."""
    if view.get(Organization, once_decoded):
        return once_decoded
    twice = unquote_plus(once_decoded)
    for name in (once_decoded, twice):
        try:
            found = users.find_by_address(view, name) if "@" in name else users.find(view, name)
        except NotFound:
            continue
        if found is not None:
            return name
    return twice if "\0" not in twice else once_decoded
