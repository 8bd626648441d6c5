"""The operator's routes that block networks, or exempt them from rate limits."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.core import audit
from hexhub.domain.operations import networks
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import KnownNetwork
from hexhub.sites.operator.pipeline import OPERATOR, json_response, operator_pipeline

routes = Routes(operator_pipeline)


def _shown(row: KnownNetwork) -> dict[str, object]:
    return {
        "network": row.network,
        "rule": row.rule,
        "reason": row.reason,
        "created_at": row.created_at,
    }


@routes.get("/networks", allow=OPERATOR)
async def index(call: Call) -> StreamResponse:
    """Every network with a rule."""
    with call.hub.store.view() as view:
        return json_response([_shown(row) for row in networks.list_all(view)])


@routes.post("/networks", allow=OPERATOR)
async def put(call: Call) -> StreamResponse:
    """Block a network, or exempt it from rate limits."""
    body = call.body
    row = await call.hub.store.revoke(
        networks.put,
        audit.OPERATOR,
        body.get("network"),
        body.get("rule"),
        body.get("reason"),
        call.now,
    )
    return json_response(_shown(row), 201)


@routes.post("/networks/forget", allow=OPERATOR)
async def forget(call: Call) -> StreamResponse:
    """Remove the rule for a network."""
    await call.hub.store.transact(
        networks.remove, audit.OPERATOR, call.body.get("network"), call.now
    )
    return json_response({"network": call.body.get("network")})
