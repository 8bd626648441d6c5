"""Retirement of releases."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import permissions
from hexhub.domain.catalog import packages
from hexhub.domain.publishing import releases
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.api import access
from hexhub.sites.api.pipeline import api, repository

routes = Routes(api)


@routes.post("/packages/{name}/releases/{version}/retire", allow=access.RETIRER)
@routes.post("/repos/{repository}/packages/{name}/releases/{version}/retire", allow=access.RETIRER)
async def retire(call: Call) -> StreamResponse:
    """Retire a release. It remains available, and clients print a warning."""
    name, version = call.path["name"], call.path["version"]
    # Authorize first, so that unauthorized callers get no validation errors.
    with call.hub.store.view() as view:
        permissions.require_owner(view, call.actor, repository(call), name, "maintainer")
        releases.find(view, call.viewer, repository(call), name, version)
    await call.hub.store.transact(
        releases.retire,
        call.origin,
        repository(call),
        name,
        version,
        releases.parse_retirement(call.parameter("reason"), call.parameter("message")),
        call.now,
    )
    return responses.empty()


@routes.post("/packages/{name}/retire", allow=access.RETIRER)
@routes.post("/repos/{repository}/packages/{name}/retire", allow=access.RETIRER)
async def retire_all(call: Call) -> StreamResponse:
    """Retire every release of a package; `replace` includes those that are retired already."""
    name = call.path["name"]
    with call.hub.store.view() as view:
        permissions.require_owner(view, call.actor, repository(call), name, "maintainer")
        packages.find(view, call.viewer, repository(call), name)
    await call.hub.jobs.operations.run(
        releases.retire_all,
        call.origin,
        repository(call),
        name,
        releases.parse_retirement(call.parameter("reason"), call.parameter("message")),
        replace=call.parameter("replace") in (True, "true"),
        now=call.now,
    )
    return responses.empty()


@routes.delete("/packages/{name}/releases/{version}/retire", allow=access.RETIRER)
@routes.delete(
    "/repos/{repository}/packages/{name}/releases/{version}/retire", allow=access.RETIRER
)
async def unretire(call: Call) -> StreamResponse:
    """Undo a retirement."""
    await call.hub.store.transact(
        releases.unretire,
        call.origin,
        repository(call),
        call.path["name"],
        call.path["version"],
        call.now,
    )
    return responses.empty()
