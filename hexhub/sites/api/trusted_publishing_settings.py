"""The trusted publishers of a package: which CI jobs may publish it."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import job_publishers, permissions
from hexhub.domain.trusted_publishing import publishers
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Publisher
from hexhub.sites.api import access
from hexhub.sites.api.pipeline import api, repository
from hexhub.sites.shared.publishing import trusted_publishing as shared

routes = Routes(api)


def _shown(row: Publisher) -> dict[str, object]:
    return shared.serialize(row) | {"pinned": row.pinned, "inserted_at": row.created_at}


@routes.get("/packages/{name}/publishers", allow=access.FULL_OWNER)
@routes.get("/repos/{repository}/packages/{name}/publishers", allow=access.FULL_OWNER)
async def index(call: Call) -> StreamResponse:
    """Every publisher of a package, including those whose pattern covers it."""
    where, name = repository(call), call.path["name"]
    with call.hub.store.view() as view:
        permissions.require_credentials(call.actor)
        permissions.require_owner(view, call.actor, where, name, "full")
        value = [_shown(row) for row in job_publishers.list_overlapping(view, where, name)]
    return responses.resource(call, value)


@routes.post("/packages/{name}/publishers", allow=access.FULL_OWNER)
@routes.post("/repos/{repository}/packages/{name}/publishers", allow=access.FULL_OWNER)
async def add(call: Call) -> StreamResponse:
    """Add a trusted publisher. In an organization, the package need not exist yet."""
    permissions.require_credentials(call.actor)
    row = await shared.add_publisher(call, call.origin, repository(call), call.path["name"])
    return responses.resource(call, _shown(row), status=201)


@routes.delete("/packages/{name}/publishers/{id}", allow=access.FULL_OWNER)
@routes.delete("/repos/{repository}/packages/{name}/publishers/{id}", allow=access.FULL_OWNER)
async def remove(call: Call) -> StreamResponse:
    """Remove a trusted publisher and immediately revoke the keys of its jobs."""
    permissions.require_credentials(call.actor)
    await call.hub.store.transact(
        publishers.remove,
        call.origin,
        repository(call),
        call.path["name"],
        call.path["id"],
        call.now,
    )
    return responses.empty()
