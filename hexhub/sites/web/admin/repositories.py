"""The administration pages for repositories and the packages published in them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from aiohttp.web import Response, StreamResponse

from hexhub.domain.accounts import orphaned_packages
from hexhub.domain.catalog import owners, public_packages
from hexhub.domain.lifecycle import removals
from hexhub.domain.publishing import import_history
from hexhub.domain.rules import release_rules, upstream_names
from hexhub.errors import Invalid, NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, AllowedName, Membership, Organization, Package, Quota
from hexhub.schema.public_packages import ALLOW
from hexhub.services.search import Query
from hexhub.sites.shared.urls import package_paths
from hexhub.sites.web.admin import pipeline, quotas, usage
from hexhub.sites.web.common import form_errors, pages
from hexhub.sites.web.common.form_pipelines import form_text

SORTS = (("name", "Name"), ("updated_at", "Updated"), ("total_downloads", "Downloads"))


routes = Routes(pipeline.administration)


@routes.get("/repositories", allow=pipeline.READ_ACCESS)
async def list_repositories(call: Call) -> StreamResponse:
    """List the public repository and each organization's repository."""
    return await _listing(call)


@routes.post("/repositories/quota", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Set quota", fields="repository, mebibytes=Size, packages, edit=")
async def put_quota(call: Call) -> StreamResponse:
    """Set or remove the quota of a repository."""
    try:
        return pages.redirect("/admin/repositories", message=await quotas.put(call))
    except Invalid as error:
        return await _listing(call, form_errors.field_messages(error.errors, bytes="mebibytes"))


@routes.post("/repositories/public-packages", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Change public packages", fields="choice=New public packages")
async def choose_public_packages(call: Call) -> StreamResponse:
    """Allow or refuse new public packages."""
    choice = form_text(call, "choice")
    await call.hub.store.transact(public_packages.put, call.origin, choice, call.now)
    result = "accepts" if choice == ALLOW else "refuses"
    return pages.redirect("/admin/repositories", message=f"The hub {result} new public packages.")


async def _listing(call: Call, errors: Mapping[str, str] = form_errors.NONE) -> Response:
    sums = await usage.sums(call.hub)
    with call.hub.store.view() as view:
        names = [PUBLIC, *(each.name for each in view.scan(Organization))]
        accepts_public_packages = public_packages.is_allowed(view)
        public_names = public_packages.list_names(view)
        rows = [
            {
                "name": name,
                "address": f"{call.hub.url}/repos/{name}" if name != PUBLIC else call.hub.url,
                "packages": view.count(Package, name),
                "members": view.count(Membership, name),
                "rules": len(release_rules.for_repository(view, name).rules),
                "quota": view.get(Quota, name),
                "sum": sums.own.get(name, usage.Sum()),
            }
            for name in names
        ]
    part, pager = pipeline.paged(call, rows)
    edited = str(call.parameter("edit") or "")
    return pipeline.page(
        "repositories.html",
        status=422 if errors else 200,
        found=part,
        pager_of=pager,
        edited=edited,
        stored=quotas.stored_fields(call, edited or "-"),
        public=PUBLIC,
        accepts_public_packages=accepts_public_packages,
        public_names=public_names,
        errors=errors,
    )


@routes.get("/packages", allow=pipeline.READ_ACCESS)
async def list_packages(call: Call) -> StreamResponse:
    """List the packages published on this hub."""
    with call.hub.store.view() as view:
        every = [PUBLIC, *(each.name for each in view.scan(Organization))]
        clashes = {(each.repository, each.name) for each in upstream_names.list_conflicts(view)}
    chosen = str(call.query.get("repository", ""))
    sort = str(call.query.get("sort", "name"))
    catalog, order = call.hub.search.packages, sort if sort in dict(SORTS) else "name"
    listed = await catalog.find(
        [chosen] if chosen in every else every,
        Query.parse(pipeline.search_text(call)),
        order,
        call.now.date(),
    )
    listed = catalog.with_today(listed, order)
    part, pager = pipeline.paged(call, listed)
    return pipeline.page(
        "packages.html",
        found=part,
        pager_of=pager,
        wanted=pipeline.search_text(call),
        every=every,
        chosen=chosen,
        sort=sort,
        sorts=SORTS,
        clashes=clashes,
        public=PUBLIC,
    )


@routes.get("/packages/{repository}/{name}", allow=pipeline.READ_ACCESS)
async def show_package(call: Call) -> StreamResponse:
    """Show a package's releases and owners, and the deletion form."""
    return await _package(call)


async def _package(call: Call, errors: Mapping[str, str] = form_errors.NONE) -> Response:
    repository, name = call.path["repository"], call.path["name"]
    releases = (await call.hub.releases.get(repository, name)).all
    with call.hub.store.view() as view:
        package = view.get(Package, repository, name)
        if package is None:
            raise NotFound(f"Package {name[:100]} was not found in {repository[:100]}.")
        found = owners.all_of(view, package)
        published_by = {
            each.version: import_history.known_publisher(view, each) for each in releases
        }
        is_orphaned = repository == PUBLIC and orphaned_packages.is_orphaned(view, name)
        allowed = view.get(AllowedName, name, repository)
        retains_name = removals.retains_name(view, repository, name)
        public = (
            repository == PUBLIC
            or view.get(Membership, repository, call.actor.name or "") is not None
        )
    return pipeline.page(
        "package.html",
        status=422 if errors else 200,
        package=package,
        releases=releases,
        published_by=published_by,
        choices=[
            ("", "Entire package"),
            *((each.version, each.version) for each in releases),
        ],
        owners=found,
        is_orphaned=is_orphaned,
        is_public=repository == PUBLIC,
        allowed=allowed,
        retains_name=retains_name,
        errors=errors,
        address=package_paths.package_path(repository, name) if public else None,
        size=sum(release.size + (release.docs_size or 0) for release in releases),
    )


@routes.post("/packages/{repository}/{name}/owner", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Add owner", "Owner added.", "who=User")
async def add_owner(call: Call) -> StreamResponse:
    """Add a full owner, for a package whose owners have left."""
    repository, name, who = call.path["repository"], call.path["name"], form_text(call, "who")
    origin = replace(call.origin, operator=True)
    try:
        await call.hub.store.transact(owners.assign, origin, repository, name, who, call.now)
    except Invalid as error:
        return await _package(call, form_errors.field_messages(error.errors, username="who"))
    return pages.redirect(f"/admin/packages/{repository}/{name}")


@routes.post("/packages/{repository}/{name}/remove", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Delete permanently", "Removed from the repository.", "version, reason, confirm=")
async def remove(call: Call) -> StreamResponse:
    """Delete a release or an entire package. The user must type its name to confirm."""
    repository, name, version = (
        call.path["repository"],
        call.path["name"],
        form_text(call, "version"),
    )
    if form_text(call, "confirm") != name:
        return await _package(call, {"confirm": f"The name does not match. Type {name}."})
    reason = form_text(call, "reason")
    try:
        if version:
            await call.hub.jobs.operations.run(
                removals.remove_release, call.origin, repository, name, version, reason, call.now
            )
        else:
            await call.hub.jobs.operations.run(
                removals.remove_package, call.origin, repository, name, reason, call.now
            )
    except Invalid as error:
        return await _package(call, form_errors.field_messages(error.errors))
    with call.hub.store.view() as view:
        left = view.get(Package, repository, name) is not None
    return pages.redirect(f"/admin/packages/{repository}/{name}" if left else "/admin/packages")
