"""Operator routes for configuration as code."""

from __future__ import annotations

from hexhub.actions.hub_config.hub_config import (
    apply as apply_files,
    export_config,
)
from hexhub.domain.hub_config import config_items, hub_config
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Scope, Spec, rename
from hexhub.sites.shared.accounts import request_notices

routes = Routes(operator_pipeline)


@routes.get("/setup", allow=WRITE)
@Spec(job="export", returns="object")
async def export(call: Call) -> object:
    """Export the hub's configuration, which can contain full webhook URLs."""
    await request_notices.warn_of_exclusions(call)
    return await export_config(call.hub)


@routes.put("/setup", allow=WRITE)
@Spec(
    job="apply",
    returns="""[{operation: str, item: str, before: any, after: any, withholds~: [str],
    suggestions~: [str], warnings~: [str]}]""",
)
async def apply(
    call: Call, *, files: list[dict[str, object]], prune: bool, dry_run: bool
) -> object:
    """Apply `files`, or only list the changes if `dry_run` (or `plan`) is set."""
    changes, _ = await apply_files(
        call.hub,
        operator_origin(call),
        map(config_items.to_hub_file, files),
        call.now,
        prune=prune,
        plan=dry_run,
    )
    return [rename(hub_config.serialize_change(e), sign="operation", part="item") for e in changes]


@routes.get("/setup/file", allow=READ)
@Spec(scope=Scope.NODE_STATE, returns="object|null")
async def file_status(hub: Hub) -> object:
    """Return the status of the HEXHUB_APPLY file, or null if none is configured."""
    of = hub.config_file
    value = {"path": str(of.path), "state": of.state, "level": of.level}
    return value if of.path else None
