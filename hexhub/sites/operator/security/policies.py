"""The operator's routes for dependency policies."""

from __future__ import annotations

from hexhub.domain.accounts import organizations
from hexhub.domain.rules import policies
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.framework.paging import list_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Spec

routes = Routes(operator_pipeline)

POLICY = "{name: str, description: str|null, visibility: str, repositories: [object]}"


@routes.get("/orgs/{organization}/policies", allow=READ)
@Spec(returns=[POLICY], paginated=True)
async def index(call: Call) -> object:
    """The policies of an organization."""
    with call.hub.store.view() as view:
        name = organizations.find(view, call.path["organization"]).name
        return list_page(call, policies.all_of(view, name), policies.serialize)


@routes.put("/orgs/{organization}/policies/{policy}", allow=WRITE)
@Spec(
    returns=POLICY,
    body={
        "description": str | None,
        "visibility": str | None,
        "repositories": list[dict[str, object]] | None,
    },
    checks_unknown_fields=True,
)
async def put(call: Call) -> object:
    """Create or change a policy."""
    row = await call.hub.store.transact(
        policies.put,
        operator_origin(call),
        call.path["organization"],
        call.path["policy"],
        dict(call.body),
        call.now,
    )
    return policies.serialize(row)


@routes.delete("/orgs/{organization}/policies/{policy}", allow=WRITE)
@Spec(returns="{name: str}")
async def delete(call: Call) -> object:
    """Delete a policy."""
    await call.hub.store.transact(
        policies.delete,
        operator_origin(call),
        call.path["organization"],
        call.path["policy"],
        call.now,
    )
    return {"name": call.path["policy"]}
