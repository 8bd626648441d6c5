"""Operator routes that list and move packages, and remove packages, releases and organizations."""

from __future__ import annotations

from dataclasses import asdict

from cluster import View
from hexhub.derived import table_scans, time_slices
from hexhub.domain.catalog import downloads, owners
from hexhub.domain.core import change_notices
from hexhub.domain.core.change_notices import NoticeKind
from hexhub.domain.core.typed_names import abbreviate
from hexhub.domain.lifecycle import organization_removal, package_moves, removals
from hexhub.errors import NotFound
from hexhub.formats.packages.version import sort_key
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, Organization, Package, Removed
from hexhub.sites.operator.framework.paging import list_page, table_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Query, Spec

routes = Routes(operator_pipeline)

SUMMARY = """{repository: str, name: str, versions: [str], owners: [str], downloads: int,
    downloads_today: int, updated_at: time}"""
EXTENT = """{packages: [str], members: [str], keys: int, policies: int,
    left_without_owner: [str]}"""

PACKAGE = "/repos/{repository}/packages/{name}"


@routes.get("/packages", allow=READ)
@Spec(job="package list", returns=[SUMMARY], query={"after": str | None}, paginated=True)
async def list_packages(call: Call, *, repository: Query[str | None]) -> object:
    """Every package, or those of one `repository`, with versions, owners and downloads."""
    store = call.hub.store
    with store.view() as view:
        if repository not in (None, PUBLIC) and view.get(Organization, repository or "") is None:
            raise NotFound(f"there is no repository {repository}")
    prefix = (repository,) if repository else ()
    return await table_page(call, Package, lambda view, row: _shown(view, row, call), *prefix)


@routes.get(PACKAGE, allow=READ)
@Spec(returns=(SUMMARY, "{retains_name: bool}"))
async def show_package(call: Call) -> object:
    """A package with its versions, owners and downloads.

    With `retains_name`, the removal of its last release does not reserve the name.
    """

    def read(view: View) -> dict[str, object]:
        package = view.get(Package, call.path["repository"], call.path["name"])
        if package is None:
            raise NotFound
        retains_name = removals.retains_name(view, package.repository, package.name)
        return _shown(view, package, call) | {"retains_name": retains_name}

    return await time_slices.read_one(call.hub.store, read)


@routes.get(f"{PACKAGE}/versions", allow=READ)
@Spec(returns="[str]", paginated=True)
async def versions(call: Call) -> object:
    """The published, staged and expired versions of a package, newest first."""
    key = call.path["repository"], call.path["name"]

    def read(view: View) -> list[str]:
        found = {row.version for row in removals.stored_releases(view, *key)}
        return sorted(found, key=sort_key, reverse=True)

    if not (found := await table_scans.read_in_thread(call.hub.store, read)):
        raise NotFound
    return list_page(call, found)


def _shown(view: View, package: Package, call: Call) -> dict[str, object]:
    repository, name = package.repository, package.name
    releases = call.hub.releases.get_in_slice(view, repository, name)
    counted = downloads.summarize(view, repository, name, today=call.now.date())
    return {
        "repository": repository,
        "name": name,
        "versions": [each.version for each in releases.all],
        "owners": [owner.username for owner in owners.all_of(view, package)],
        "downloads": counted.before_today,
        "downloads_today": sum(counted.today.values()),
        "updated_at": package.updated_at,
    }


@routes.post(f"{PACKAGE}/remove", allow=WRITE)
@Spec(
    job="package remove", opt_in=True, returns="{repository: str, name: str, erasure_problem~: str}"
)
async def remove_package(call: Call, *, reason: str) -> object:
    """Remove a package."""
    repository, name = call.path["repository"], call.path["name"]
    await call.hub.jobs.operations.run(
        removals.remove_package, operator_origin(call), repository, name, reason, call.now
    )
    return {"repository": repository, "name": name} | _erasure(call)


@routes.put(f"{PACKAGE}/owners/{{who}}", allow=WRITE)
@Spec(returns="{repository: str, name: str, username: str}")
async def add_owner(call: Call) -> object:
    """Add a full owner. An organization replaces the owners of an orphaned public package."""
    repository, name, who = call.path["repository"], call.path["name"], call.path["who"]
    owner = await call.hub.store.transact(
        owners.assign, operator_origin(call), repository, name, who, call.now
    )
    return {"repository": repository, "name": name, "username": owner.username}


@routes.delete(f"{PACKAGE}/owners/{{who}}", allow=WRITE)
@Spec(returns="{repository: str, name: str, username: str}")
async def remove_owner(call: Call) -> object:
    """Remove an owner of a package."""
    repository, name, who = call.path["repository"], call.path["name"], call.path["who"]
    await call.hub.store.transact(
        owners.remove, operator_origin(call), repository, name, who, call.now
    )
    return {"repository": repository, "name": name, "username": who}


@routes.post(f"{PACKAGE}/move", allow=WRITE)
@Spec(
    job="package move",
    opt_in=True,
    returns="""{repository: str, name: str, owners: [str], publishers: [str], dropped: [str],
    rules~: [str], managed~: [str], warnings: [str]}""",
)
async def move(call: Call, *, to: str) -> object:
    """Move a package to another repository, with its deny rules."""
    hub, repository, name = call.hub, call.path["repository"], call.path["name"]
    before = await hub.registry.filtered.blocked(repository, name)
    moved = await hub.jobs.operations.run(
        package_moves.move, operator_origin(call), repository, name, to, call.now
    )
    after = await hub.registry.filtered.blocked(to, name)
    if served := [version for version in before if version not in after]:
        remedy = "Remove them" if to == PUBLIC else f"Add a rule for {to}"
        change_notices.warn(
            NoticeKind.RULE_EFFECT,
            f"Versions that a rule of {repository} blocked are now served: {abbreviate(served)}. "
            f"{remedy} to stop that.",
        )
    if blocked := [version for version in after if version not in before]:
        text = f"A rule of {to} now blocks these versions: {abbreviate(blocked)}."
        change_notices.warn(NoticeKind.RULE_EFFECT, text)
    if kinds := moved.get("managed"):
        change_notices.warn(
            NoticeKind.MANAGED_ITEM,
            f"hub.yaml manages items of this package ({', '.join(kinds)}). Move their entries "
            f"from {repository} to {to}. Until then, its protections remain but are unmanaged"
            + (", and the next prune deletes its publishers." if "publisher" in kinds else "."),
        )
    return {"repository": to, "name": name, "warnings": []} | moved


@routes.post(f"{PACKAGE}/releases/{{version}}/remove", allow=WRITE)
@Spec(
    returns="{repository: str, name: str, erasure_problem~: str, version: str, package_removed: bool}"
)
async def remove_release(call: Call, *, reason: str) -> object:
    """Remove a release. The last published one takes the package and its name with it."""
    path = call.path
    await call.hub.jobs.operations.run(
        removals.remove_release,
        operator_origin(call),
        path["repository"],
        path["name"],
        path["version"],
        reason,
        call.now,
    )
    with call.hub.store.view() as view:
        is_lost = view.get(Removed, path["repository"], path["name"], "") is not None
    return {**path, "package_removed": is_lost, **_erasure(call)}


def _erasure(call: Call) -> dict[str, str]:
    """Report why the removed files remain in the storage, because they may hold a secret."""
    problem = call.hub.files.collector.ownership.status.problem
    return {"erasure_problem": problem} if problem else {}


@routes.get("/orgs/{organization}/extent", allow=READ)
@Spec(returns=EXTENT)
async def preview_organization_removal(call: Call) -> object:
    """What would be removed with an organization."""
    return await _preview(call)


async def _preview(call: Call) -> dict[str, object]:
    name = call.path["organization"]
    return asdict(
        await table_scans.read_in_thread(call.hub.store, organization_removal.preview, name)
    )


@routes.post("/orgs/{organization}/remove", allow=WRITE)
@Spec(job="org delete", returns=EXTENT)
async def remove_organization(call: Call, *, reason: str) -> object:
    """Remove an organization with its packages, members and keys."""
    removed = await _preview(call)
    await call.hub.jobs.operations.run(
        organization_removal.remove,
        operator_origin(call),
        call.path["organization"],
        reason,
        call.now,
    )
    return removed
