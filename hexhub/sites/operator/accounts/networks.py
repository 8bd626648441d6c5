"""The operator's routes that block networks, or exempt them from rate limits."""

from __future__ import annotations

from hexhub.domain.operations import networks
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import KnownNetwork
from hexhub.sites.operator.framework.paging import list_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Spec

routes = Routes(operator_pipeline)

NETWORK = "{network: str, rule: str, reason: str, created_at: time}"


def _shown(row: KnownNetwork) -> dict[str, object]:
    return {
        "network": row.network,
        "rule": row.rule,
        "reason": row.reason,
        "created_at": row.created_at,
    }


@routes.get("/networks", allow=READ)
@Spec(returns=[NETWORK], paginated=True)
async def index(call: Call) -> object:
    """Every network with a rule."""
    with call.hub.store.view() as view:
        return list_page(call, networks.list_all(view), _shown)


@routes.post("/networks", allow=WRITE)
@Spec(returns=NETWORK, status=201)
async def put(call: Call, *, network: str, rule: str, reason: str | None) -> object:
    """Block a network, or exempt it from rate limits."""
    row = await call.hub.store.transact(
        networks.put, operator_origin(call), network, rule, reason, call.now
    )
    return _shown(row)


@routes.post("/networks/forget", allow=WRITE)
@Spec(returns="{network: str}")
async def forget(call: Call, *, network: str) -> object:
    """Remove the rule for a network."""
    await call.hub.store.transact(networks.remove, operator_origin(call), network, call.now)
    return {"network": network}
