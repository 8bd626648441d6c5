"""Publishing rules of organizations and packages, and secret scan results."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import permissions, viewers
from hexhub.domain.catalog import packages, publishing_rules
from hexhub.domain.publishing import releases, secret_scans
from hexhub.http import otp, responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.api import access
from hexhub.sites.api.pipeline import api, repository
from hexhub.sites.shared.publishing.publishing import change_rules

routes = Routes(api)


@routes.get("/orgs/{organization}/publishing", allow=access.READER)
async def show(call: Call) -> StreamResponse:
    """Return an organization's publishing rules."""
    name = call.path["organization"]
    with call.hub.store.view() as view:
        permissions.require_access(view, call.actor, name, "read")
        return responses.resource(
            call, publishing_rules.serialize_with_votes(publishing_rules.get_rules(view, name))
        )


@routes.add("PATCH", "/orgs/{organization}/publishing", allow=access.ORGANIZATION_ADMIN)
async def change(call: Call) -> StreamResponse:
    """Update the given publishing rules of an organization."""
    name = call.path["organization"]
    with call.hub.store.view() as view:
        permissions.require_access(view, call.actor, name, "admin")
    return await _change(call, name, "")


@routes.get("/packages/{name}/publishing", allow=access.FULL_OWNER)
@routes.get("/repos/{repository}/packages/{name}/publishing", allow=access.FULL_OWNER)
async def show_of_package(call: Call) -> StreamResponse:
    """Return the rules that a package adds to its organization's."""
    where, name = repository(call), _require_full_owner(call)
    with call.hub.store.view() as view:
        rules = publishing_rules.get_rules(view, where, name)
        return responses.resource(call, publishing_rules.serialize_with_votes(rules))


@routes.add("PATCH", "/packages/{name}/publishing", allow=access.FULL_OWNER)
@routes.add("PATCH", "/repos/{repository}/packages/{name}/publishing", allow=access.FULL_OWNER)
async def change_of_package(call: Call) -> StreamResponse:
    """Update the given publishing rules of a package."""
    return await _change(call, repository(call), _require_full_owner(call))


def _require_full_owner(call: Call) -> str:
    """Return the package name. Raises NotFound or Forbidden unless the caller is a full owner."""
    where, name = repository(call), call.path["name"]
    with call.hub.store.view() as view:
        permissions.require_credentials(call.actor)
        visible = viewers.may_see(view, call.viewer, where, name)
        if not (visible and publishing_rules.has_private_rules(view, where, name)):
            packages.find(view, call.viewer, where, name)
        permissions.require_owner(view, call.actor, where, name, "full")
    return name


async def _change(call: Call, where: str, package: str) -> StreamResponse:
    if "approvals" in call.body:
        otp.require(call)  # a stolen key must not be able to disable approvals
    return responses.resource(call, await change_rules(call, call.origin, where, package))


@routes.get("/packages/{name}/releases/{version}/secrets", allow=access.MAINTAINER)
@routes.get(
    "/repos/{repository}/packages/{name}/releases/{version}/secrets", allow=access.MAINTAINER
)
async def secrets(call: Call) -> StreamResponse:
    """Return a release's secret scan findings: locations and kinds, never values."""
    path, where = call.path, repository(call)
    with call.hub.store.view() as view:
        permissions.require_credentials(call.actor)
        release = releases.find(view, call.viewer, where, path["name"], path["version"])
        permissions.require_owner(view, call.actor, where, path["name"], "maintainer")
        return responses.resource(
            call, secret_scans.serialize(secret_scans.get_result(view, release))
        )
