"""Repositories: the public one, and one for each organization."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import permissions
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, Organization
from hexhub.sites.api import access, render, user_details
from hexhub.sites.api.pipeline import api, repository

routes = Routes(api)


@routes.get("/repos", allow=access.READER)
async def index(call: Call) -> StreamResponse:
    """The public repository, then the caller's by name."""
    value = [render.repository(PUBLIC, None, show=False)]
    value += [
        render.repository(row.name, row, show=False)
        for row, _ in await user_details.organizations(call)
    ]
    cache = "public" if call.actor.anonymous else "private"
    return await responses.large_resource(call, value, cache=cache, conditional=True)


@routes.get("/repos/{repository}", allow=access.READER)
async def show(call: Call) -> StreamResponse:
    """Return a repository."""
    name = repository(call)
    with call.hub.store.view() as view:
        permissions.require_access(view, call.actor, name)
        row = view.get(Organization, name)
    public = name == PUBLIC and call.actor.anonymous
    return responses.resource(
        call,
        render.repository(name, row, show=True),
        cache="public" if public else "private",
        conditional=True,
        modified=row.updated_at if row else None,
    )
