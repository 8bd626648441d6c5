"""The operator's routes for trusted publishing: issuers, and publishers of packages."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.core.audit import OPERATOR as BY_OPERATOR
from hexhub.domain.trusted_publishing import issuers, publishers
from hexhub.http import parameters
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.oidc.openid import IssuerUnavailable
from hexhub.schema import Publisher
from hexhub.sites.operator.pipeline import OPERATOR, json_response, operator_pipeline
from hexhub.sites.shared import trusted_publishing as shared

routes = Routes(operator_pipeline)


def _shown(row: Publisher) -> dict[str, object]:
    return shared.serialize(row) | {"created_at": row.created_at}


@routes.get("/issuers", allow=OPERATOR)
async def list_issuers(call: Call) -> StreamResponse:
    """Every issuer whose jobs may publish."""
    with call.hub.store.view() as view:
        return json_response([issuers.serialize(row) for row in issuers.list_all(view)])


@routes.post("/issuers", allow=OPERATOR)
async def add_issuer(call: Call) -> StreamResponse:
    """Create or change an issuer."""
    body = call.body
    row = await call.hub.store.transact(
        issuers.add, BY_OPERATOR, body.get("name"), body.get("url"), body.get("kind"), call.now
    )
    return json_response(issuers.serialize(row), 201)


@routes.delete("/issuers/{name}", allow=OPERATOR)
async def remove_issuer(call: Call) -> StreamResponse:
    """Remove an issuer and its trusted publishers."""
    name = call.path["name"]
    count = await call.hub.store.revoke(issuers.remove, BY_OPERATOR, name, call.now)
    return json_response({"name": name, "publishers": count})


@routes.post("/issuers/{name}/test", allow=OPERATOR)
async def test_issuer(call: Call) -> StreamResponse:
    """Fetch an issuer's discovery document and signing keys."""
    with call.hub.store.view() as view:
        row = issuers.find(view, call.path["name"])
    try:
        found = await call.hub.auth.issuers.get(row.url).check()
    except IssuerUnavailable as error:
        return json_response({"name": row.name, "url": row.url, "problem": str(error)})
    return json_response({"name": row.name, "url": row.url, "problem": None, "keys": found})


@routes.get("/publishers/{repository}/{package}", allow=OPERATOR)
async def list_publishers(call: Call) -> StreamResponse:
    """The publishers of a package."""
    with call.hub.store.view() as view:
        rows = publishers.of_package(view, call.path["repository"], call.path["package"])
    return json_response([_shown(row) for row in rows])


@routes.post("/publishers/{repository}/{package}", allow=OPERATOR)
async def add_publisher(call: Call) -> StreamResponse:
    """Let a CI job publish a package."""
    row = await call.hub.store.transact(
        publishers.add,
        BY_OPERATOR,
        call.path["repository"],
        call.path["package"],
        call.body.get("issuer"),
        call.body.get("claims"),
        call.body.get("workflow"),
        call.body.get("environment"),
        call.body.get("repositories"),
        call.now,
    )
    return json_response(_shown(row), 201)


@routes.delete("/publishers/{repository}/{package}/{id}", allow=OPERATOR)
async def remove_publisher(call: Call) -> StreamResponse:
    """Remove a publisher."""
    path = call.path
    await call.hub.store.revoke(
        publishers.remove, BY_OPERATOR, path["repository"], path["package"], path["id"], call.now
    )
    return json_response({"id": path["id"]})


@routes.post("/publishers/{repository}/{package}/only", allow=OPERATOR)
async def restrict(call: Call) -> StreamResponse:
    """Accept releases from trusted publishers only, or from owners too."""
    only = parameters.flag(call, "only")
    await call.hub.store.transact(
        publishers.restrict,
        BY_OPERATOR,
        call.path["repository"],
        call.path["package"],
        only,
        call.now,
    )
    return json_response({"only": only})
