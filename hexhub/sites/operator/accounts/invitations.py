"""Operator routes for organization invitations."""

from __future__ import annotations

from hexhub.domain.accounts import invitations, organizations
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Invitation
from hexhub.sites.operator.framework.paging import list_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Spec, rename
from hexhub.sites.shared.accounts import invitations as shared

routes = Routes(operator_pipeline)

INVITATION = """{email: str, role: str, email_sent: bool, created_by: str,
    inserted_at: time, expires_at: time}"""

PATH = "/orgs/{organization}/invitations"


@routes.get(PATH, allow=READ)
@Spec(returns=[INVITATION], paginated=True)
async def index(call: Call) -> object:
    """List pending invitations, sorted by email address."""
    with call.hub.store.view() as view:
        name = organizations.find(view, call.path["organization"]).name
        return list_page(call, invitations.pending(view, name, call.now), _serialize)


@routes.post(PATH, allow=WRITE)
@Spec(returns=(INVITATION, "{link~: str|null}"), status=201)
async def invite(call: Call, *, email: str, role: str | None) -> object:
    """Send or resend an invitation."""
    where = call.path["organization"]
    row, link = await shared.invite(call, operator_origin(call), where, email, role)
    return _serialize(row, link)


@routes.delete(PATH + "/{email}", allow=WRITE)
@Spec(returns="{email: str}")
async def withdraw(call: Call) -> object:
    """Cancel an invitation."""
    where, email = call.path["organization"], call.path["email"]
    await call.hub.store.transact(
        invitations.withdraw, operator_origin(call), where, email, call.now
    )
    return {"email": email}


def _serialize(row: Invitation, link: str | None = None) -> dict[str, object]:
    return rename(shared.serialize(row, link), mailed="email_sent")
