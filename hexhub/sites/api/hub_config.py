"""Exports and applies the hub configuration (hub.yaml). A HexHub extension."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from functools import partial

from aiohttp.web import StreamResponse

from cluster import View
from hexhub.actions.hub_config.hub_config import apply, export_config
from hexhub.domain.accounts import permissions
from hexhub.domain.core import change_notices
from hexhub.domain.hub_config import config_items, hub_config
from hexhub.domain.hub_config.rule_validation import rule_problem
from hexhub.errors import Invalid, Malformed, Outdated
from hexhub.formats.configuration import hub_config_file
from hexhub.formats.configuration.hub_config_file import HubFile
from hexhub.formats.text import text_file
from hexhub.http import bodies, otp, parameters, responses
from hexhub.http.call import Call
from hexhub.http.response_cache.cache import etag_matches
from hexhub.http.routes import Routes
from hexhub.sites.api import access
from hexhub.sites.api.pipeline import api
from hexhub.sites.shared.accounts import admin_networks, request_notices

routes = Routes(api)
SIZE_MAX = 2_000_000


@routes.get("/admin/configuration", allow=access.HUB_CONFIG)
async def show(call: Call) -> StreamResponse:
    """Export the configuration. The ETag does not depend on the response format."""
    admin_networks.require_allowed(call)
    permissions.require_hub_config(call.actor)
    await request_notices.warn_of_exclusions(call)
    file = await export_config(call.hub)
    response = await asyncio.to_thread(
        lambda: responses.plain(call, config_items.to_builtins(file))
    )
    response.headers["ETag"] = f'"{hub_config.version(file)}"'
    return response


@routes.put("/admin/configuration", allow=access.HUB_CONFIG)
@parameters.supports_dry_run
async def put(call: Call) -> StreamResponse:
    """Apply a file; with `plan` or `dry_run` only preview the changes."""
    admin_networks.require_allowed(call)
    permissions.require_hub_config(call.actor)
    otp.check_write(call)
    parameters.reject_near_misses(call, "prune")
    prune, plan = parameters.flag(call, "prune"), parameters.dry_run(call)
    warnings: list[str] = []
    file = await asyncio.to_thread(_file, await bodies.read_file(call, SIZE_MAX), warnings.append)
    change_notices.warn(change_notices.NoticeKind.AMBIGUOUS_NUMBER, *warnings)
    changes, version = await apply(
        call.hub,
        replace(call.origin, operator=True),
        [file],
        call.now,
        prune=prune,
        plan=plan,
        first=partial(_require_unchanged, call.request.headers.get("If-Match", "")),
    )
    notices: dict[str, object] = {}
    request_notices.add_to_body(notices, await request_notices.take(call, operator=True))
    response = await asyncio.to_thread(
        lambda: responses.plain(
            call, {"changes": list(map(hub_config.serialize_change, changes)), **notices}
        )
    )
    response.headers["ETag"] = f'"{version}"'
    return response


def _require_unchanged(tags: str, view: View) -> None:
    if tags and not etag_matches(tags, f'"{hub_config.version(hub_config.export_config(view))}"'):
        raise Outdated("the configuration has changed since the plan was created; plan again")


def _file(data: bytes, warn: hub_config_file.Warn) -> HubFile:
    """Parse a configuration file in YAML or JSON."""
    try:
        return hub_config_file.read(
            text_file.decode(data), secrets=True, check_rule=rule_problem, warn=warn
        )
    except Malformed as error:
        raise Invalid({"file": str(error)}) from None
