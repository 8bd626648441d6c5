"""Operator routes for configuration as code."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.core.audit import OPERATOR as BY_OPERATOR
from hexhub.domain.hub_config import config_items, hub_config
from hexhub.errors import Invalid
from hexhub.http import parameters
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.pipeline import OPERATOR, json_response, operator_pipeline
from hexhub.sites.shared.hub_config import apply as apply_files, export_config

routes = Routes(operator_pipeline)


@routes.get("/setup", allow=OPERATOR)
async def export(call: Call) -> StreamResponse:
    """Export the hub's configuration."""
    return json_response(await export_config(call.hub))


@routes.put("/setup", allow=OPERATOR)
async def apply(call: Call) -> StreamResponse:
    """Apply `files`, or only list the changes if `plan` is set."""
    given = call.body.get("files")
    if not isinstance(given, list):
        raise Invalid({"files": "must be a list"})
    changes, _ = await apply_files(
        call.hub,
        BY_OPERATOR,
        map(config_items.to_hub_file, given),
        call.now,
        prune=parameters.flag(call, "prune"),
        plan=parameters.dry_run(call),
    )
    return json_response(list(map(hub_config.serialize_change, changes)))


@routes.get("/setup/file", allow=OPERATOR)
async def file_status(call: Call) -> StreamResponse:
    """Return the status of the HEXHUB_APPLY file, or null if none is configured."""
    of = call.hub.config_file
    value = {"path": str(of.path), "state": of.state, "level": of.level}
    return json_response(value if of.path else None)
