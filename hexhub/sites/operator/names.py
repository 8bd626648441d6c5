"""Operator routes for upstream name conflicts and name reservations."""

from __future__ import annotations

from dataclasses import asdict

from aiohttp.web import StreamResponse

from hexhub.domain.rules import upstream_names
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import AllowedName, ReservedName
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


def _allowed(row: AllowedName) -> dict[str, object]:
    return {
        "repository": row.repository,
        "name": row.name,
        "wins": row.wins,
        "created_at": row.created_at,
    }


@routes.get("/names/allowed", allow=READ)
@Spec(paginated=True)
async def list_allowed(call: Call) -> StreamResponse:
    """Names that may be published here although the upstream has them."""
    with call.hub.store.view() as view:
        return list_response(call, view.scan(AllowedName), _allowed)


@routes.post("/names/allowed", allow=WRITE)
@Spec(body={"repository": str, "name": str, "wins": str | None}, status=201)
async def allow(call: Call) -> StreamResponse:
    """Allow a name that also exists upstream. `wins` selects the package to serve."""
    body = call.body
    row = await call.hub.store.transact(
        upstream_names.allow,
        operator_origin(call),
        str(body.get("repository")),
        str(body.get("name")),
        str(body.get("wins", "own")),
        call.now,
    )
    return json_response(_allowed(row), 201)


@routes.delete("/names/allowed/{repository}/{name}", allow=WRITE)
async def disallow(call: Call) -> StreamResponse:
    """Revoke the exception for a name that also exists upstream."""
    repository, name = call.path["repository"], call.path["name"]
    await call.hub.store.transact(
        upstream_names.disallow, operator_origin(call), repository, name, call.now
    )
    return json_response({"repository": repository, "name": name})


@routes.get("/names/clashes", allow=READ)
@Spec(paginated=True)
async def clashes(call: Call) -> StreamResponse:
    """Hosted and former package names that exist at the upstream, or could not be checked yet."""
    with call.hub.store.view() as view:
        return list_response(
            call,
            [asdict(each) for each in upstream_names.list_conflicts(view)],
        )


@routes.get("/names/reserved", allow=READ)
@Spec(paginated=True)
async def list_reserved(call: Call) -> StreamResponse:
    """List the name patterns that are never fetched from the upstream."""
    with call.hub.store.view() as view:
        return list_response(
            call,
            [
                {"pattern": row.pattern, "created_at": row.created_at}
                for row in view.scan(ReservedName)
            ],
        )


@routes.post("/names/reserved", allow=WRITE)
@Spec(body={"pattern": str}, status=201)
async def reserve(call: Call) -> StreamResponse:
    """Reserve names by a pattern."""
    row = await call.hub.store.transact(
        upstream_names.reserve, operator_origin(call), call.body.get("pattern"), call.now
    )
    return json_response({"pattern": row.pattern}, 201)


@routes.delete("/names/reserved/{pattern}", allow=WRITE)
async def release(call: Call) -> StreamResponse:
    """Remove a reservation."""
    pattern = call.path["pattern"]
    await call.hub.store.transact(upstream_names.release, operator_origin(call), pattern, call.now)
    return json_response({"pattern": pattern})
