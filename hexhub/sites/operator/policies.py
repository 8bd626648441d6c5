"""The operator's routes for dependency policies."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import organizations
from hexhub.domain.rules import policies
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.paging import list_response
from hexhub.sites.operator.pipeline import (
    READ,
    WRITE,
    json_response,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec

routes = Routes(operator_pipeline)


@routes.get("/orgs/{organization}/policies", allow=READ)
@Spec(paginated=True)
async def index(call: Call) -> StreamResponse:
    """The policies of an organization."""
    with call.hub.store.view() as view:
        name = organizations.find(view, call.path["organization"]).name
        return list_response(call, policies.all_of(view, name), policies.serialize)


@routes.put("/orgs/{organization}/policies/{policy}", allow=WRITE)
@Spec(
    body={
        "description": str | None,
        "visibility": str | None,
        "repositories": list[dict[str, object]] | None,
    },
    checks_unknown_fields=True,
)
async def put(call: Call) -> StreamResponse:
    """Create or change a policy."""
    row = await call.hub.store.transact(
        policies.put,
        operator_origin(call),
        call.path["organization"],
        call.path["policy"],
        dict(call.body),
        call.now,
    )
    return json_response(policies.serialize(row))


@routes.delete("/orgs/{organization}/policies/{policy}", allow=WRITE)
async def delete(call: Call) -> StreamResponse:
    """Delete a policy."""
    await call.hub.store.transact(
        policies.delete,
        operator_origin(call),
        call.path["organization"],
        call.path["policy"],
        call.now,
    )
    return json_response({"name": call.path["policy"]})
