"""Operator routes for configuration as code."""

from __future__ import annotations

from msgspec.structs import replace

from hexhub.actions.hub_config.hub_config import (
    apply as apply_files,
    export_config,
)
from hexhub.domain.hub_config import config_items, hub_config
from hexhub.formats.configuration.hub_config_file import HubFile, Organization, Publisher
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Scope, Spec
from hexhub.sites.shared.accounts import request_notices

routes = Routes(operator_pipeline)

PREVIOUS_CLI = "HexHub/0.11."
"""Its user agent. It sends none to the control socket."""


@routes.get("/setup", allow=WRITE)
@Spec(job="export", returns="object")
async def export(call: Call) -> object:
    """Export the hub's configuration, which can contain full webhook URLs."""
    await request_notices.warn_of_exclusions(call)
    file = await export_config(call.hub)
    agent = (
        call.user_agent
        if call.route.is_admin_api
        else call.request.headers.get("User-Agent", PREVIOUS_CLI)
    )
    if agent.startswith(PREVIOUS_CLI) and (reduced := _for_previous_cli(file)) != file:
        omitted = (
            "warning: this export omits the owners and grantors of publishers, public_packages "
            "and immutable_releases: upgrade the CLI"
        )
        responses.prepend_message(call, omitted)
        return reduced
    return file


def _for_previous_cli(file: HubFile) -> HubFile:
    """That CLI fails on the keys that it does not know."""

    def of_publishers(
        given: dict[str, list[Publisher]] | None,
    ) -> dict[str, list[Publisher]] | None:
        return given and {
            name: [replace(job, owner=None, ignore_sso_block=None, grantors=None) for job in jobs]
            for name, jobs in given.items()
        }

    def of_organization(given: Organization) -> Organization:
        publishing = given.publishing and replace(given.publishing, immutable_releases=None)
        return replace(given, publishers=of_publishers(given.publishers), publishing=publishing)

    organizations = file.organizations and {
        name: each and of_organization(each) for name, each in file.organizations.items()
    }
    publishers = of_publishers(file.publishers)
    return replace(file, organizations=organizations, publishers=publishers, public_packages=None)


@routes.put("/setup", allow=WRITE)
@Spec(
    job="apply",
    returns="""[{sign=operation: str, part=item: str, before: any, after: any, withholds~: [str],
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
    return list(map(hub_config.serialize_change, changes))


@routes.get("/setup/file", allow=READ)
@Spec(scope=Scope.NODE_STATE, returns="object|null")
async def file_status(hub: Hub) -> object:
    """Return the status of the HEXHUB_APPLY file, or null if none is configured."""
    of = hub.config_file
    value = {"path": str(of.path), "state": of.state, "level": of.level}
    return value if of.path else None
