"""The operator's routes for trusted publishing: issuers, and publishers of packages."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain import issuers, publishers
from hexhub.domain.audit import OPERATOR as BY_OPERATOR
from hexhub.http import parameters
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.openid import IssuerAway
from hexhub.schema import Publisher
from hexhub.sites.operator.pipeline import OPERATOR, answer, control
from hexhub.sites.shared import publishers as shared

routes = Routes(control)


def _shown(row: Publisher) -> dict[str, object]:
    return shared.shown(row) | {"created_at": row.created_at}


@routes.get("/issuers", allow=OPERATOR)
async def list_issuers(call: Call) -> StreamResponse:
    """Every issuer whose jobs may publish."""
    with call.hub.store.view() as view:
        return answer([issuers.params(row) for row in issuers.everyone(view)])


@routes.post("/issuers", allow=OPERATOR)
async def add_issuer(call: Call) -> StreamResponse:
    """Create or change an issuer."""
    body = call.body
    row = await call.hub.store.transact(
        issuers.add, BY_OPERATOR, body.get("name"), body.get("url"), body.get("kind"), call.now
    )
    return answer(issuers.params(row), 201)


@routes.delete("/issuers/{name}", allow=OPERATOR)
async def remove_issuer(call: Call) -> StreamResponse:
    """Remove an issuer and its trusted publishers."""
    name = call.path["name"]
    count = await call.hub.store.revoke(issuers.remove, BY_OPERATOR, name, call.now)
    return answer({"name": name, "publishers": count})


@routes.post("/issuers/{name}/test", allow=OPERATOR)
async def test_issuer(call: Call) -> StreamResponse:
    """Fetch an issuer's discovery document and signing keys."""
    with call.hub.store.view() as view:
        row = issuers.find(view, call.path["name"])
    try:
        found = await call.hub.issuers.get(row.url).check()
    except IssuerAway as error:
        return answer({"name": row.name, "url": row.url, "problem": str(error)})
    return answer({"name": row.name, "url": row.url, "problem": None, "keys": found})


@routes.get("/publishers/{repository}/{package}", allow=OPERATOR)
async def list_publishers(call: Call) -> StreamResponse:
    """The publishers of a package."""
    with call.hub.store.view() as view:
        rows = publishers.of_package(view, call.path["repository"], call.path["package"])
    return answer([_shown(row) for row in rows])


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
    return answer(_shown(row), 201)


@routes.delete("/publishers/{repository}/{package}/{id}", allow=OPERATOR)
async def remove_publisher(call: Call) -> StreamResponse:
    """Remove a publisher."""
    path = call.path
    await call.hub.store.revoke(
        publishers.remove, BY_OPERATOR, path["repository"], path["package"], path["id"], call.now
    )
    return answer({"id": path["id"]})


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
    return answer({"only": only})
