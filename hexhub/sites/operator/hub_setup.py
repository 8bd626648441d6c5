"""Operator routes for configuration as code."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain import hub_parts, hub_setup
from hexhub.domain.audit import OPERATOR as BY_OPERATOR
from hexhub.errors import Invalid
from hexhub.http import parameters
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.pipeline import OPERATOR, answer, control
from hexhub.sites.shared.hub_setup import apply as apply_files, exported

routes = Routes(control)


@routes.get("/setup", allow=OPERATOR)
async def export(call: Call) -> StreamResponse:
    """Export the hub's configuration."""
    return answer(await exported(call.hub))


@routes.put("/setup", allow=OPERATOR)
async def apply(call: Call) -> StreamResponse:
    """Apply `files`, or only list the changes if `plan` is set."""
    given = call.body.get("files")
    if not isinstance(given, list):
        raise Invalid({"files": "must be a list"})
    changes, _ = await apply_files(
        call.hub,
        BY_OPERATOR,
        map(hub_parts.typed, given),
        call.now,
        prune=parameters.flag(call, "prune"),
        plan=parameters.dry_run(call),
    )
    return answer(list(map(hub_setup.shown, changes)))


@routes.get("/setup/file", allow=OPERATOR)
async def file(call: Call) -> StreamResponse:
    """Return the status of the HEXHUB_APPLY file, or null if none is configured."""
    of = call.hub.set_up_file
    value = {"path": str(of.path), "state": of.state, "level": of.level}
    return answer(value if of.path else None)
