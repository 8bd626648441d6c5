"""Operator routes for configuration as code."""

from __future__ import annotations

import re

from aiohttp.web import StreamResponse
from msgspec.structs import replace

from hexhub.domain.hub_config import config_items, hub_config
from hexhub.errors import Invalid
from hexhub.formats.hub_config_file import HubFile
from hexhub.http import parameters, responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.pipeline import (
    READ,
    WRITE,
    json_response,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec
from hexhub.sites.shared.hub_config import apply as apply_files, export_config, warn_of_exclusions

routes = Routes(operator_pipeline)

EARLIER_CLI = re.compile(r"HexHub/0\.[0-4]\.\S* \(cli\)")


@routes.get("/setup", allow=WRITE)
async def export(call: Call) -> StreamResponse:
    """Export the hub's configuration, which can contain full webhook URLs."""
    await warn_of_exclusions(call)
    file = await export_config(call.hub)
    if EARLIER_CLI.match(call.user_agent) and (reduced := _for_earlier_cli(file)) != file:
        omitted = "warning: this export omits allowed names or a removed issuer: upgrade the CLI"
        responses.prepend_message(call, omitted)
        file = reduced
    return json_response(file)


def _for_earlier_cli(file: HubFile) -> HubFile:
    """A CLI before 0.5.0 fails on the keys that it does not know."""
    organizations = file.organizations and {
        name: each and replace(each, allowed_names=None)
        for name, each in file.organizations.items()
    }
    return replace(file, organizations=organizations, allowed_names=None, removed_issuers=None)


@routes.put("/setup", allow=WRITE)
@Spec(body={"files": list[dict[str, object]], "prune": bool, "dry_run": bool})
async def apply(call: Call) -> StreamResponse:
    """Apply `files`, or only list the changes if `dry_run` (or `plan`) is set."""
    given = call.body.get("files")
    if not isinstance(given, list):
        raise Invalid({"files": "must be a list"})
    changes, _ = await apply_files(
        call.hub,
        operator_origin(call),
        map(config_items.to_hub_file, given),
        call.now,
        prune=parameters.flag(call, "prune"),
        plan=parameters.dry_run(call),
    )
    return json_response(list(map(hub_config.serialize_change, changes)))


@routes.get("/setup/file", allow=READ)
async def file_status(call: Call) -> StreamResponse:
    """Return the status of the HEXHUB_APPLY file, or null if none is configured."""
    of = call.hub.config_file
    value = {"path": str(of.path), "state": of.state, "level": of.level}
    return json_response(value if of.path else None)
