"""Organization dependency policies. A HexHub extension: hex.pm edits them only in its UI."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from cluster import Transaction
from hexhub.domain.accounts import permissions
from hexhub.domain.core.audit import Origin
from hexhub.domain.rules import policies
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Policy
from hexhub.sites.api import access, render
from hexhub.sites.api.pipeline import api, organization

routes = Routes(api)


@routes.get("/orgs/{organization}/policies", allow=access.READER)
async def index(call: Call) -> StreamResponse:
    """The policies of an organization, by name."""
    with call.hub.store.view() as view:
        name = organization(view, call).name
        value = [render.policy(call.hub, row) for row in policies.all_of(view, name)]
    return responses.resource(call, value)


@routes.get("/orgs/{organization}/policies/{policy}", allow=access.READER)
async def show(call: Call) -> StreamResponse:
    """Return a policy."""
    with call.hub.store.view() as view:
        row = policies.find(view, organization(view, call).name, call.path["policy"])
    return responses.resource(
        call, render.policy(call.hub, row), conditional=True, modified=row.updated_at
    )


@routes.put("/orgs/{organization}/policies/{policy}", allow=access.ORGANIZATION_ADMIN)
async def put(call: Call) -> StreamResponse:
    """Create a policy, or replace the one of this name."""
    name, policy, given = call.path["organization"], call.path["policy"], dict(call.body)

    def change(tx: Transaction, origin: Origin) -> tuple[Policy, bool]:
        permissions.require_access(tx, origin.actor, name, "admin")
        new = tx.get(Policy, name, policy) is None
        return policies.put(tx, origin, name, policy, given, call.now), new

    row, new = await call.hub.store.transact(change, call.origin)
    location = f"/api/orgs/{name}/policies/{policy}" if new else None
    value = render.policy(call.hub, row)
    return responses.resource(call, value, status=201 if new else 200, location=location)


@routes.delete("/orgs/{organization}/policies/{policy}", allow=access.ORGANIZATION_ADMIN)
async def delete(call: Call) -> StreamResponse:
    """Delete a policy."""
    name = call.path["organization"]

    def change(tx: Transaction, origin: Origin) -> None:
        permissions.require_access(tx, origin.actor, name, "admin")
        policies.delete(tx, origin, name, call.path["policy"], call.now)

    await call.hub.store.transact(change, call.origin)
    return responses.empty()
