"""Retention policies, and restoring expired releases."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from cluster import View
from hexhub.derived import table_scans
from hexhub.domain.accounts import permissions, viewers
from hexhub.domain.core.audit import Origin
from hexhub.domain.lifecycle import retention
from hexhub.errors import NotFound
from hexhub.http import parameters, responses
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.api import access, render
from hexhub.sites.api.pipeline import api, repository
from hexhub.sites.shared.publishing.retention import put_policy

routes = Routes(api)

OF_ORGANIZATION = "/orgs/{organization}/retention"
OF_PACKAGE = "/packages/{name}/retention"


def _place(call: Call) -> tuple[str, str]:
    """The repository, and the package where the path names one."""
    if "organization" in call.path:
        return call.path["organization"], ""
    return repository(call), call.path["name"]


def _require(call: Call) -> None:
    permissions.require_credentials(call.actor)
    with call.hub.store.view() as view:
        retention.require_manager(view, Origin(actor=call.actor), *_place(call))


@routes.get(OF_ORGANIZATION, allow=access.ORGANIZATION_ADMIN)
@routes.get(OF_PACKAGE, allow=access.FULL_OWNER)
@routes.get("/repos/{repository}" + OF_PACKAGE, allow=access.FULL_OWNER)
async def show(call: Call) -> StreamResponse:
    """Return the policy set here, the effective policy and the restorable releases."""
    _require(call)

    def read(view: View) -> dict[str, object]:
        row = retention.get_policy(view, *_place(call))
        return {
            "rules": retention.serialize(row) if row is not None else None,
            "effective": retention.describe(view, *_place(call)),
            "restorable": [
                {
                    "package": each.package,
                    "version": each.version,
                    "until": each.expired_at + retention.RESTORABLE_FOR,
                }
                for each in retention.restorable(view, *_place(call))
            ],
        }

    return responses.resource(call, await table_scans.read_in_thread(call.hub.store, read))


@routes.put(OF_ORGANIZATION, allow=access.ORGANIZATION_ADMIN)
@routes.put(OF_PACKAGE, allow=access.FULL_OWNER)
@routes.put("/repos/{repository}" + OF_PACKAGE, allow=access.FULL_OWNER)
@parameters.supports_dry_run
async def put(call: Call) -> StreamResponse:
    """Set the policy, or with `dry_run` only preview it."""
    _require(call)
    result = await put_policy(call, call.origin, *_place(call))
    return responses.resource(call, result | {"dry_run": parameters.dry_run(call)})


@routes.delete(OF_ORGANIZATION, allow=access.ORGANIZATION_ADMIN)
@routes.delete(OF_PACKAGE, allow=access.FULL_OWNER)
@routes.delete("/repos/{repository}" + OF_PACKAGE, allow=access.FULL_OWNER)
async def remove(call: Call) -> StreamResponse:
    """Remove the policy. A package then inherits its organization's."""
    _require(call)
    await call.hub.store.transact(retention.remove, call.origin, *_place(call), call.now)
    return responses.empty()


@routes.post("/packages/{name}/releases/{version}/restore", allow=access.FULL_OWNER)
@routes.post(
    "/repos/{repository}/packages/{name}/releases/{version}/restore", allow=access.FULL_OWNER
)
async def restore(call: Call) -> StreamResponse:
    """Restore a release that a retention policy expired."""
    where, hub = repository(call), call.hub
    permissions.require_credentials(call.actor)
    with hub.store.view() as view:
        if not viewers.may_see(view, call.viewer, where, call.path["name"]):
            raise NotFound
    release = await hub.store.transact(
        retention.restore,
        call.origin,
        where,
        call.path["name"],
        call.path["version"],
        call.hub.admission_settings,
        call.now,
    )
    with hub.store.view() as view:
        return responses.resource(call, render.release_published(hub, view, release))
