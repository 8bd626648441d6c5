"""Operator routes for named upstreams: vendor repositories and hex.pm organizations."""

from __future__ import annotations

import msgspec

from hexhub.actions.hub_config import upstreams
from hexhub.errors import Invalid
from hexhub.http import parameters
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.mirror.operator_tasks.repository_check import Outcome
from hexhub.schema import NamedUpstream
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Scope, Spec

routes = Routes(operator_pipeline)

UPSTREAM = """{name: str, url: str, org: str, hub_url: str, fingerprint: str, public_key: str,
    has_key: bool, packages: [str], created_at: time, test~: {status: str, message: str,
    field: str, warning~: str}}"""

OPTIONAL = {
    "public_key": str | None,
    "fingerprint": str | None,
    "key": str | None,
    "packages": list[str] | None,
    "skip_test": bool,
}


@routes.get("/upstreams", allow=READ)
@Spec(returns=[UPSTREAM])
async def list_upstreams(hub: Hub) -> object:
    """List the named upstreams."""
    with hub.store.view() as view:
        rows = list(view.scan(NamedUpstream))
    return [upstreams.serialize(hub, row) for row in rows]


@routes.post("/upstreams", allow=WRITE)
@Spec(returns=UPSTREAM, body={"url": str, "org": str} | OPTIONAL, status=201)
async def add(call: Call, *, name: str) -> object:
    """Test the connection to an upstream, and add it. `key` is its Authorization header."""
    outcome = await upstreams.add(call.hub, operator_origin(call), name, _request(call))
    return _with_outcome(call.hub, name, outcome)


@routes.get("/upstreams/{name}", allow=READ)
@Spec(returns=UPSTREAM)
async def show(call: Call) -> object:
    """Return an upstream."""
    row = upstreams.require(call.hub, call.path["name"]).row
    return upstreams.serialize(call.hub, row)


@routes.put("/upstreams/{name}", allow=WRITE)
@Spec(
    returns=UPSTREAM, body={"url": str | None, "org": str | None} | OPTIONAL, may_be_empty=("org",)
)
async def change(call: Call) -> object:
    """Change the given fields of an upstream. A new URL discards its key."""
    name = call.path["name"]
    outcome = await upstreams.change(call.hub, operator_origin(call), name, _request(call))
    return _with_outcome(call.hub, name, outcome)


@routes.delete("/upstreams/{name}", allow=WRITE)
@Spec(job="upstream remove", returns="{name: str}")
async def remove(call: Call) -> object:
    """Remove an upstream, its rules and its cached files."""
    await upstreams.remove(call.hub, operator_origin(call), call.path["name"])
    return {"name": call.path["name"]}


@routes.get("/upstreams/{name}/test", allow=READ)
@Spec(scope=Scope.NODE_STATE, returns=UPSTREAM)
async def test(call: Call) -> object:
    """Download and verify a release from this node, bypassing the cache."""
    return await run_test(call.hub, call.path["name"])


async def run_test(hub: Hub, name: str) -> dict[str, object]:
    """Test an upstream. Raises NotFound."""
    found = upstreams.require(hub, name)
    return _with_outcome(hub, found.row.name, await hub.upstreams.check(found.row, found.key))


def _request(call: Call) -> upstreams.Request:
    given = {name: call.body.get(name) for name in ("url", *OPTIONAL)}
    given |= {"organization": call.body.get("org"), "skip_test": parameters.flag(call, "skip_test")}
    try:
        return msgspec.convert(given, upstreams.Request)
    except msgspec.ValidationError as error:
        raise Invalid({"body": str(error)}) from None


def _with_outcome(hub: Hub, name: str, outcome: Outcome) -> dict[str, object]:
    row = upstreams.require(hub, name).row
    return upstreams.serialize(hub, row) | {"test": outcome}
