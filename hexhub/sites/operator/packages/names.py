"""Operator routes for upstream name conflicts and name reservations."""

from __future__ import annotations

from dataclasses import asdict

from hexhub.actions.rules import name_changes
from hexhub.domain.rules import upstream_names
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, AllowedName, ReservedName
from hexhub.sites.operator.framework.paging import list_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.shapes import MATCH
from hexhub.sites.operator.framework.specs import Spec

routes = Routes(operator_pipeline)

ALLOWED_NAME = "{repository: str, name: str, wins: str, created_at: time}"


def _allowed(row: AllowedName) -> dict[str, object]:
    return {
        "repository": row.repository,
        "name": row.name,
        "wins": row.wins,
        "created_at": row.created_at,
    }


@routes.get("/names/allowed", allow=READ)
@Spec(returns=[ALLOWED_NAME], paginated=True)
async def list_allowed(call: Call) -> object:
    """Names that may be published here although the upstream has them."""
    with call.hub.store.view() as view:
        return list_page(call, view.scan(AllowedName), _allowed)


@routes.post("/names/allowed", allow=WRITE)
@Spec(
    returns=(ALLOWED_NAME, "{withholds: [str], overridden_by: [str], warnings: [str]}"), status=201
)
async def allow(call: Call, *, repository: str, name: str, wins: str | None) -> object:
    """Allow a name that also exists upstream. `wins` selects the package to serve.

    Without `wins`, an organization's exception leaves public URLs as they are. `withholds` names
    the cached upstream package that is no longer served, at the latest once the name is published.
    """
    hub = call.hub
    with hub.store.view() as view:
        upstream_names.check_exception(view, repository, name, "own" if wins is None else wins)
    wins = wins or await name_changes.default_winner(hub, repository, name)
    effects = {
        "withholds": name_changes.withheld_by_exception(hub, repository, name, wins),
        "overridden_by": name_changes.overriding(hub, repository, name) if wins == "own" else [],
        "warnings": [],
    }
    row = await hub.store.transact(
        upstream_names.allow, operator_origin(call), repository, name, wins, call.now
    )
    return _allowed(row) | effects


@routes.delete("/names/allowed/{repository}/{name}", allow=WRITE)
@Spec(returns="{repository: str, name: str, withholds: [str]}")
async def disallow(call: Call) -> object:
    """Revoke the exception for a name that also exists upstream."""
    repository, name = call.path["repository"], call.path["name"]
    withholds = name_changes.withheld_by_removal(call.hub, repository, name)
    await call.hub.store.transact(
        upstream_names.disallow, operator_origin(call), repository, name, call.now
    )
    return {"repository": repository, "name": name, "withholds": withholds}


@routes.get("/names/clashes", allow=READ)
@Spec(returns="[{repository: str, name: str, clash: str, state: str, source: str}]", paginated=True)
async def clashes(hub: Hub) -> object:
    """Hosted and former package names that exist at the upstream, or could not be checked yet."""
    with hub.store.view() as view:
        conflicts = upstream_names.list_conflicts(view)
    return [asdict(each) | {"source": hub.source_of(PUBLIC, each.name).value} for each in conflicts]


@routes.get("/names/withheld", allow=READ)
@Spec(returns="[{name: str}]", paginated=True)
async def list_withheld(hub: Hub) -> object:
    """Cached upstream packages that a local package or a reservation withholds."""
    return [{"name": name} for name in await name_changes.withheld(hub)]


@routes.get("/names/reserved", allow=READ)
@Spec(returns="[{pattern: str, created_at: time}]", paginated=True)
async def list_reserved(call: Call) -> object:
    """List the name patterns that are never fetched from the upstream."""
    with call.hub.store.view() as view:
        return list_page(
            call,
            [
                {"pattern": row.pattern, "created_at": row.created_at}
                for row in view.scan(ReservedName)
            ],
        )


@routes.post("/names/reserved", allow=WRITE)
@Spec(returns=("{pattern: str, withholds: [str]}", MATCH), status=201)
async def reserve(call: Call, *, pattern: str) -> object:
    """Reserve names by a pattern."""
    pattern = upstream_names.parse_pattern(pattern)
    withholds = await name_changes.withheld_by_reservation(call.hub, pattern)
    match = await name_changes.reserve(
        call.hub, operator_origin(call), pattern, withholds, call.now
    )
    return {"pattern": pattern, "withholds": withholds} | asdict(match)


@routes.delete("/names/reserved/{pattern}", allow=WRITE)
@Spec(returns="{pattern: str}")
async def release(call: Call) -> object:
    """Remove a reservation."""
    pattern = call.path["pattern"]
    await call.hub.store.transact(upstream_names.release, operator_origin(call), pattern, call.now)
    return {"pattern": pattern}
