"""The operator's routes for trusted publishing: issuers, and publishers of packages."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.trusted_publishing import issuers, publishers
from hexhub.http import parameters
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.oidc.openid import IssuerUnavailable
from hexhub.schema import Publisher
from hexhub.sites.operator.paging import list_response
from hexhub.sites.operator.pipeline import (
    READ,
    WRITE,
    json_response,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec
from hexhub.sites.shared import trusted_publishing as shared

routes = Routes(operator_pipeline)


def _shown(row: Publisher) -> dict[str, object]:
    return shared.serialize(row) | {"created_at": row.created_at}


@routes.get("/issuers", allow=READ)
@Spec(paginated=True)
async def list_issuers(call: Call) -> StreamResponse:
    """Every issuer whose jobs may publish."""
    with call.hub.store.view() as view:
        return list_response(call, issuers.list_all(view), issuers.serialize)


@routes.post("/issuers", allow=WRITE)
@Spec(body={"name": str, "url": str | None, "kind": str | None}, status=201)
async def add_issuer(call: Call) -> StreamResponse:
    """Create or change an issuer."""
    body = call.body
    row = await call.hub.store.transact(
        issuers.add,
        operator_origin(call),
        body.get("name"),
        body.get("url"),
        body.get("kind"),
        call.now,
    )
    return json_response(issuers.serialize(row), 201)


@routes.delete("/issuers/{name}", allow=WRITE)
async def remove_issuer(call: Call) -> StreamResponse:
    """Remove an issuer and its trusted publishers."""
    name = call.path["name"]
    count = await call.hub.store.transact(issuers.remove, operator_origin(call), name, call.now)
    return json_response({"name": name, "publishers": count})


@routes.post("/issuers/{name}/test", allow=READ)
async def test_issuer(call: Call) -> StreamResponse:
    """Fetch an issuer's discovery document and signing keys."""
    with call.hub.store.view() as view:
        row = issuers.find(view, call.path["name"])
    try:
        found = await call.hub.auth.issuers.get(row.url).check()
    except IssuerUnavailable as error:
        return json_response({"name": row.name, "url": row.url, "problem": str(error)})
    return json_response({"name": row.name, "url": row.url, "problem": None, "keys": found})


@routes.get("/publishers/{repository}/{package}", allow=READ)
@Spec(paginated=True)
async def list_publishers(call: Call) -> StreamResponse:
    """The publishers of a package."""
    with call.hub.store.view() as view:
        rows = publishers.of_package(view, call.path["repository"], call.path["package"])
    return list_response(call, rows, _shown)


@routes.post("/publishers/{repository}/{package}", allow=WRITE)
@Spec(
    body={
        "issuer": str,
        "claims": dict[str, object],
        "workflow": str | None,
        "environment": str | None,
        "repositories": list[str] | None,
    },
    status=201,
)
async def add_publisher(call: Call) -> StreamResponse:
    """Let a CI job publish a package."""
    where = (call.path["repository"], call.path["package"])
    row = await shared.add_publisher(call, operator_origin(call), *where)
    return json_response(_shown(row), 201)


@routes.delete("/publishers/{repository}/{package}/{id}", allow=WRITE)
async def remove_publisher(call: Call) -> StreamResponse:
    """Remove a publisher."""
    path = call.path
    await call.hub.store.transact(
        publishers.remove,
        operator_origin(call),
        path["repository"],
        path["package"],
        path["id"],
        call.now,
    )
    return json_response({"id": path["id"]})


@routes.post("/publishers/{repository}/{package}/only", allow=WRITE)
@Spec(body={"only": bool})
async def restrict(call: Call) -> StreamResponse:
    """Accept releases from trusted publishers only, or from owners too."""
    only = parameters.flag(call, "only")
    await call.hub.store.transact(
        publishers.restrict,
        operator_origin(call),
        call.path["repository"],
        call.path["package"],
        only,
        call.now,
    )
    return json_response({"only": only})
