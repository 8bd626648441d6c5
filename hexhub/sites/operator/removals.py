"""Operator routes that list and move packages, and remove packages, releases and organizations."""

from __future__ import annotations

from dataclasses import asdict

from aiohttp.web import StreamResponse

from cluster import View
from hexhub.derived import table_scans, time_slices
from hexhub.domain.catalog import downloads, owners
from hexhub.domain.lifecycle import organization_removal, package_moves, removals
from hexhub.errors import NotFound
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

    def read(view: View) -> dict[str, object]:
        package = view.get(Package, call.path["repository"], call.path["name"])
        if package is None:
            raise NotFound
        return _shown(view, package, call)

    return json_response(await time_slices.read_one(call.hub.store, read))


@routes.get(f"{PACKAGE}/versions", allow=READ)
@Spec(paginated=True)
async def versions(call: Call) -> StreamResponse:
    """The published, staged and expired versions of a package, newest first."""
    key = call.path["repository"], call.path["name"]

    def read(view: View) -> list[str]:
        found = {row.version for row in removals.stored_releases(view, *key)}
        return sorted(found, key=sort_key, reverse=True)

    if not (found := await table_scans.read_in_thread(call.hub.store, read)):
        raise NotFound
    return list_response(call, found)


def _shown(view: View, package: Package, call: Call) -> dict[str, object]:
    repository, name = package.repository, package.name
    releases = call.hub.releases.get_in_slice(view, repository, name)
    return {
        "repository": repository,
        "name": name,
        "versions": [each.version for each in releases.all],
        "owners": [owner.username for owner in owners.all_of(view, package)],
        "downloads": downloads.of_package(view, repository, name, call.now.date()).get("all", 0),
        "updated_at": package.updated_at,
    }


@routes.post(f"{PACKAGE}/remove", allow=WRITE)
@Spec(body={"reason": str})
async def remove_package(call: Call) -> StreamResponse:
    """Remove a package."""
    repository, name = call.path["repository"], call.path["name"]
    await call.hub.jobs.operations.run(
        removals.remove_package,
        operator_origin(call),
        repository,
        name,
        call.body.get("reason"),
        call.now,
    )
    return json_response({"repository": repository, "name": name} | _erasure(call))


@routes.delete(f"{PACKAGE}/owners/{{who}}", allow=WRITE)
async def remove_owner(call: Call) -> StreamResponse:
    """Remove an owner of a package."""
    repository, name, who = call.path["repository"], call.path["name"], call.path["who"]
    await call.hub.store.transact(
        owners.remove, operator_origin(call), repository, name, who, call.now
    )
    return json_response({"repository": repository, "name": name, "username": who})


@routes.post(f"{PACKAGE}/move", allow=WRITE)
@Spec(body={"to": str})
async def move(call: Call) -> StreamResponse:
    """Move a package to another repository."""
    target = str(call.body.get("to"))
    moved = await call.hub.jobs.operations.run(
        package_moves.move,
        operator_origin(call),
        call.path["repository"],
        call.path["name"],
        target,
        call.now,
    )
    return json_response({"repository": target, "name": call.path["name"]} | moved)


@routes.post(f"{PACKAGE}/releases/{{version}}/remove", allow=WRITE)
@Spec(body={"reason": str})
async def remove_release(call: Call) -> StreamResponse:
    """Remove a release."""
    path = call.path
    await call.hub.jobs.operations.run(
        removals.remove_release,
        operator_origin(call),
        path["repository"],
        path["name"],
        path["version"],
        call.body.get("reason"),
        call.now,
    )
    return json_response(dict(path) | _erasure(call))


def _erasure(call: Call) -> dict[str, str]:
    """Report why the removed files remain in the storage, because they may hold a secret."""
    problem = call.hub.files.collector.ownership.status.problem
    return {"erasure_problem": problem} if problem else {}


@routes.get("/orgs/{organization}/extent", allow=READ)
async def preview_organization_removal(call: Call) -> StreamResponse:
    """What would be removed with an organization."""
    return json_response(await _preview(call))


async def _preview(call: Call) -> dict[str, object]:
    name = call.path["organization"]
    return asdict(
        await table_scans.read_in_thread(call.hub.store, organization_removal.preview, name)
    )


@routes.post("/orgs/{organization}/remove", allow=WRITE)
@Spec(body={"reason": str})
async def remove_organization(call: Call) -> StreamResponse:
    """Remove an organization with its packages, members and keys."""
    removed = await _preview(call)
    await call.hub.jobs.operations.run(
        organization_removal.remove,
        operator_origin(call),
        call.path["organization"],
        call.body.get("reason"),
        call.now,
    )
    return json_response(removed)
