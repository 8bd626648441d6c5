"""Operator routes for organization invitations."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import invitations, organizations
from hexhub.domain.core.audit import OPERATOR as BY_OPERATOR
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.pipeline import OPERATOR, json_response, operator_pipeline
from hexhub.sites.shared import invitations as shared

routes = Routes(operator_pipeline)

PATH = "/orgs/{organization}/invitations"


@routes.get(PATH, allow=OPERATOR)
async def index(call: Call) -> StreamResponse:
    """List pending invitations, sorted by email address."""
    with call.hub.store.view() as view:
        name = organizations.find(view, call.path["organization"]).name
        return json_response(
            [shared.serialize(row) for row in invitations.pending(view, name, call.now)]
        )


@routes.post(PATH, allow=OPERATOR)
async def invite(call: Call) -> StreamResponse:
    """Send or resend an invitation."""
    where, given = call.path["organization"], call.body
    row, link = await shared.invite(call, BY_OPERATOR, where, given.get("email"), given.get("role"))
    return json_response(shared.serialize(row, link), 201)


@routes.delete(PATH + "/{email}", allow=OPERATOR)
async def withdraw(call: Call) -> StreamResponse:
    """Cancel an invitation."""
    where, email = call.path["organization"], call.path["email"]
    await call.hub.store.transact(invitations.withdraw, BY_OPERATOR, where, email, call.now)
    return json_response({"email": email})
