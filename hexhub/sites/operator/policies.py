"""The operator's routes for dependency policies."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import organizations
from hexhub.domain.core import audit
from hexhub.domain.rules import policies
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.pipeline import OPERATOR, json_response, operator_pipeline

routes = Routes(operator_pipeline)


@routes.get("/orgs/{organization}/policies", allow=OPERATOR)
async def index(call: Call) -> StreamResponse:
    """The policies of an organization."""
    with call.hub.store.view() as view:
        name = organizations.find(view, call.path["organization"]).name
        return json_response([policies.serialize(row) for row in policies.all_of(view, name)])


@routes.put("/orgs/{organization}/policies/{policy}", allow=OPERATOR)
async def put(call: Call) -> StreamResponse:
    """Create or change a policy."""
    row = await call.hub.store.transact(
        policies.put,
        audit.OPERATOR,
        call.path["organization"],
        call.path["policy"],
        dict(call.body),
        call.now,
    )
    return json_response(policies.serialize(row))


@routes.delete("/orgs/{organization}/policies/{policy}", allow=OPERATOR)
async def delete(call: Call) -> StreamResponse:
    """Delete a policy."""
    await call.hub.store.transact(
        policies.delete,
        audit.OPERATOR,
        call.path["organization"],
        call.path["policy"],
        call.now,
    )
    return json_response({"name": call.path["policy"]})
