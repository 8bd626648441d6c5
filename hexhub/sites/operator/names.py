"""Operator routes for upstream name conflicts and name reservations."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.core.audit import OPERATOR as BY_OPERATOR
from hexhub.domain.rules import upstream_names
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import AllowedName, ReservedName
from hexhub.sites.operator.pipeline import OPERATOR, json_response, operator_pipeline

routes = Routes(operator_pipeline)


def _allowed(row: AllowedName) -> dict[str, object]:
    return {
        "repository": row.repository,
        "name": row.name,
        "wins": row.wins,
        "created_at": row.created_at,
    }


@routes.get("/names/allowed", allow=OPERATOR)
async def list_allowed(call: Call) -> StreamResponse:
    """Names that may be published here although the upstream has them."""
    with call.hub.store.view() as view:
        return json_response([_allowed(row) for row in view.scan(AllowedName)])


@routes.post("/names/allowed", allow=OPERATOR)
async def allow(call: Call) -> StreamResponse:
    """Allow a name that also exists upstream. `wins` selects the package to serve."""
    body = call.body
    row = await call.hub.store.transact(
        upstream_names.allow,
        BY_OPERATOR,
        str(body.get("repository")),
        str(body.get("name")),
        str(body.get("wins", "own")),
        call.now,
    )
    return json_response(_allowed(row), 201)


@routes.delete("/names/allowed/{repository}/{name}", allow=OPERATOR)
async def disallow(call: Call) -> StreamResponse:
    """Revoke the exception for a name that also exists upstream."""
    repository, name = call.path["repository"], call.path["name"]
    await call.hub.store.transact(upstream_names.disallow, BY_OPERATOR, repository, name, call.now)
    return json_response({"repository": repository, "name": name})


@routes.get("/names/clashes", allow=OPERATOR)
async def clashes(call: Call) -> StreamResponse:
    """Packages published here whose name exists at the upstream, or could not be checked yet."""
    with call.hub.store.view() as view:
        return json_response(
            [
                {"repository": each.repository, "name": each.name, "clash": each.clash}
                for each in upstream_names.list_conflicts(view)
            ]
        )


@routes.get("/names/reserved", allow=OPERATOR)
async def list_reserved(call: Call) -> StreamResponse:
    """List the name patterns that are never fetched from the upstream."""
    with call.hub.store.view() as view:
        return json_response(
            [
                {"pattern": row.pattern, "created_at": row.created_at}
                for row in view.scan(ReservedName)
            ]
        )


@routes.post("/names/reserved", allow=OPERATOR)
async def reserve(call: Call) -> StreamResponse:
    """Reserve names by a pattern."""
    row = await call.hub.store.transact(
        upstream_names.reserve, BY_OPERATOR, call.body.get("pattern"), call.now
    )
    return json_response({"pattern": row.pattern}, 201)


@routes.delete("/names/reserved/{pattern}", allow=OPERATOR)
async def release(call: Call) -> StreamResponse:
    """Remove a reservation."""
    pattern = call.path["pattern"]
    await call.hub.store.transact(upstream_names.release, BY_OPERATOR, pattern, call.now)
    return json_response({"pattern": pattern})
