"""Operator routes that list and move packages, and remove packages, releases and organizations."""

from __future__ import annotations

from dataclasses import asdict

from aiohttp.web import StreamResponse

from cluster import View
from hexhub.domain.catalog import downloads, owners, packages
from hexhub.domain.lifecycle import package_moves, removals
from hexhub.errors import Invalid, NotFound
from hexhub.formats.version import sort_key
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, Organization, Package
from hexhub.sites.operator.paging import list_response, table_response
from hexhub.sites.operator.pipeline import (
    READ,
    WRITE,
    json_response,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec

routes = Routes(operator_pipeline)

PACKAGE = "/repos/{repository}/packages/{name}"


@routes.get("/packages", allow=READ)
@Spec(query={"repository": str | None, "after": str | None}, paginated=True)
async def list_packages(call: Call) -> StreamResponse:
    """Every package, or those of one `repository`, with versions, owners and downloads."""
    store, wanted = call.hub.store, call.query.get("repository")
    with store.view() as view:
        if wanted not in (None, PUBLIC) and view.get(Organization, str(wanted)) is None:
            raise NotFound(f"there is no repository {wanted}")
    prefix = (wanted,) if wanted else ()
    return await table_response(call, Package, lambda view, row: _shown(view, row, call), *prefix)


@routes.get(PACKAGE, allow=READ)
async def show_package(call: Call) -> StreamResponse:
    """A package with its versions, owners and downloads."""
    with call.hub.store.view() as view:
        package = view.get(Package, call.path["repository"], call.path["name"])
        if package is None:
            raise NotFound
        return json_response(_shown(view, package, call))


@routes.get(f"{PACKAGE}/versions", allow=READ)
@Spec(paginated=True)
async def versions(call: Call) -> StreamResponse:
    """The published, staged and expired versions of a package, newest first."""
    with call.hub.store.view() as view:
        rows = removals.stored_releases(view, call.path["repository"], call.path["name"])
    if not rows:
        raise NotFound
    return list_response(call, sorted({row.version for row in rows}, key=sort_key, reverse=True))


def _shown(view: View, package: Package, call: Call) -> dict[str, object]:
    repository, name = package.repository, package.name
    return {
        "repository": repository,
        "name": name,
        "versions": [str(each.version) for each in packages.releases(view, package)],
        "owners": [owner.username for owner in owners.all_of(view, package)],
        "downloads": downloads.of_package(view, repository, name, call.now.date()).get("all", 0),
        "updated_at": package.updated_at,
    }


@routes.post(f"{PACKAGE}/remove", allow=WRITE)
@Spec(body={"reason": str})
async def remove_package(call: Call) -> StreamResponse:
    """Remove a package."""
    repository, name = call.path["repository"], call.path["name"]
    await call.hub.store.transact(
        removals.remove_package,
        operator_origin(call),
        repository,
        name,
        call.body.get("reason"),
        call.now,
    )
    return json_response({"repository": repository, "name": name})


@routes.post(f"{PACKAGE}/move", allow=WRITE)
@Spec(body={"to": str})
async def move(call: Call) -> StreamResponse:
    """Move a package to another repository."""
    target = str(call.body.get("to"))
    moved = await call.hub.store.transact(
        package_moves.move,
        operator_origin(call),
        call.path["repository"],
        call.path["name"],
        target,
        call.now,
    )
    return json_response({"repository": target, "name": call.path["name"]} | asdict(moved))


@routes.post(f"{PACKAGE}/releases/{{version}}/remove", allow=WRITE)
@Spec(body={"reason": str})
async def remove_release(call: Call) -> StreamResponse:
    """Remove a release."""
    path = call.path
    await call.hub.store.transact(
        removals.remove_release,
        operator_origin(call),
        path["repository"],
        path["name"],
        path["version"],
        call.body.get("reason"),
        call.now,
    )
    return json_response(dict(path))


@routes.get("/orgs/{organization}/extent", allow=READ)
async def preview_organization_removal(call: Call) -> StreamResponse:
    """What would be removed with an organization."""
    with call.hub.store.view() as view:
        return json_response(asdict(removals.preview_removal(view, call.path["organization"])))


@routes.post("/orgs/{organization}/remove", allow=WRITE)
@Spec(body={"reason": str})
async def remove_organization(call: Call) -> StreamResponse:
    """Remove an organization: its packages one by one, then the organization itself."""
    store, name, reason = call.hub.store, call.path["organization"], call.body.get("reason")
    with store.view() as view:
        there = removals.preview_removal(view, name)
    if there.left_without_owner:
        listed = ", ".join(there.left_without_owner[:10])
        raise Invalid({"organization": f"is the only owner of public packages: {listed}"})
    for each in there.packages:
        await store.transact(
            removals.remove_package, operator_origin(call), name, each, reason, call.now
        )
    await store.transact(
        removals.remove_organization, operator_origin(call), name, reason, call.now
    )
    return json_response(asdict(there))
