"""Operator routes for named upstreams: vendor repositories and hex.pm organizations."""

from __future__ import annotations

import msgspec
from aiohttp.web import StreamResponse

from hexhub.errors import Invalid
from hexhub.http import parameters
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.mirror.repository_check import Outcome
from hexhub.schema import NamedUpstream
from hexhub.sites.operator.pipeline import (
    READ,
    WRITE,
    json_response,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec
from hexhub.sites.shared import upstreams

routes = Routes(operator_pipeline)

OPTIONAL = {
    "public_key": str | None,
    "fingerprint": str | None,
    "key": str | None,
    "packages": list[str] | None,
    "skip_test": bool,
}


@routes.get("/upstreams", allow=READ)
async def list_upstreams(call: Call) -> StreamResponse:
    """List the named upstreams."""
    with call.hub.store.view() as view:
        rows = list(view.scan(NamedUpstream))
    return json_response([upstreams.serialize(call.hub, row) for row in rows])


@routes.post("/upstreams", allow=WRITE)
@Spec(body={"name": str, "url": str, "org": str} | OPTIONAL, status=201)
async def add(call: Call) -> StreamResponse:
    """Test the connection to an upstream, and add it. `key` is its Authorization header."""
    name = str(call.body.get("name") or "")
    outcome = await upstreams.add(call.hub, operator_origin(call), name, _request(call))
    return json_response(_with_outcome(call, name, outcome), 201)


@routes.get("/upstreams/{name}", allow=READ)
async def show(call: Call) -> StreamResponse:
    """Return an upstream."""
    row = upstreams.require(call.hub, call.path["name"]).row
    return json_response(upstreams.serialize(call.hub, row))


@routes.put("/upstreams/{name}", allow=WRITE)
@Spec(body={"url": str | None, "org": str | None} | OPTIONAL)
async def change(call: Call) -> StreamResponse:
    """Change the given fields of an upstream. A new URL discards its key."""
    name = call.path["name"]
    outcome = await upstreams.change(call.hub, operator_origin(call), name, _request(call))
    return json_response(_with_outcome(call, name, outcome))


@routes.delete("/upstreams/{name}", allow=WRITE)
async def remove(call: Call) -> StreamResponse:
    """Remove an upstream and its cached files."""
    await upstreams.remove(call.hub, operator_origin(call), call.path["name"])
    return json_response({"name": call.path["name"]})


@routes.get("/upstreams/{name}/test", allow=READ)
async def test(call: Call) -> StreamResponse:
    """Download and verify a release from this node, bypassing the cache."""
    found = upstreams.require(call.hub, call.path["name"])
    outcome = await call.hub.upstreams.check(found.row, found.key)
    return json_response(_with_outcome(call, found.row.name, outcome))


def _request(call: Call) -> upstreams.Request:
    given = {name: call.body.get(name) for name in ("url", *OPTIONAL)}
    given |= {"organization": call.body.get("org"), "skip_test": parameters.flag(call, "skip_test")}
    try:
        return msgspec.convert(given, upstreams.Request)
    except msgspec.ValidationError as error:
        raise Invalid({"body": str(error)}) from None


def _with_outcome(call: Call, name: str, outcome: Outcome) -> dict[str, object]:
    row = upstreams.require(call.hub, name).row
    return upstreams.serialize(call.hub, row) | {"test": outcome}
