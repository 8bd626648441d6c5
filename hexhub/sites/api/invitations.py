"""Invitations to an organization, for its administrators."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import invitations
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.api import access
from hexhub.sites.api.pipeline import api, organization
from hexhub.sites.shared.accounts import invitations as shared

routes = Routes(api)

PATH = "/orgs/{organization}/invitations"


@routes.get(PATH, allow=access.ORGANIZATION_ADMIN)
async def index(call: Call) -> StreamResponse:
    """List pending invitations by email address."""
    with call.hub.store.view() as view:
        rows = invitations.pending(view, organization(view, call, "admin").name, call.now)
    return responses.resource(call, [shared.serialize(row) for row in rows])


@routes.post(PATH, allow=access.ORGANIZATION_ADMIN)
async def invite(call: Call) -> StreamResponse:
    """Create an invitation, revoking any earlier link for the same email address."""
    with call.hub.store.view() as view:
        name = organization(view, call, "admin").name
    email, role = call.body.get("email"), call.body.get("role")
    row, link = await shared.invite(call, call.origin, name, email, role)
    return responses.resource(call, shared.serialize(row, link), status=201)


@routes.delete(PATH + "/{email}", allow=access.ORGANIZATION_ADMIN)
async def withdraw(call: Call) -> StreamResponse:
    """Revoke an invitation."""
    with call.hub.store.view() as view:
        name = organization(view, call, "admin").name
    email = call.path["email"]
    await call.hub.store.transact(invitations.withdraw, call.origin, name, email, call.now)
    return responses.empty()
