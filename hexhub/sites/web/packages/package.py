"""Package and release pages: their routes and the context shared by all tabs."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from aiohttp.web import StreamResponse

from hexhub.actions.catalog import package_advisories
from hexhub.derived import table_scans
from hexhub.domain.accounts import permissions
from hexhub.domain.catalog import packages, release_meta, snippets
from hexhub.domain.core.typed_names import abbreviate
from hexhub.domain.publishing import forks
from hexhub.errors import NotFound, Unreachable
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC, PackageMeta, Release
from hexhub.sites.shared.catalog import availability, git_releases, upstream_packages, visibility
from hexhub.sites.shared.content import attestations
from hexhub.sites.shared.urls import package_paths, upstream_targets
from hexhub.sites.web.common import pages, pending_approvals
from hexhub.sites.web.packages import (
    blocked_dependencies,
    files,
    hexpm_redirects,
    package_dependents,
)
from hexhub.sites.web.packages.package_tabs import TABS

if TYPE_CHECKING:
    from cluster import View

contested = Routes(pages.web)
routes = Routes(pages.web)

VERSIONS_IN_MENU = 40


@contested.get("/packages/{name}", allow=pages.READER)
async def show(call: Call) -> StreamResponse:
    """Show the latest installable release of a public package."""
    return await _show(call, PUBLIC, call.path["name"], None)


@routes.get("/packages/{name}/{rest*}", allow=pages.READER)
async def dispatch_subpath(call: Call) -> StreamResponse:
    """Dispatch `NAME/VERSION/...` and `ORGANIZATION/NAME[/VERSION/...]` paths."""
    first, rest = call.path["name"], call.path["rest"].split("/")
    if package_paths.is_version(rest[0]):
        return await _release(call, PUBLIC, first, rest)
    if len(rest) == 1:
        return await _private(call, first, rest[0])
    if package_paths.is_version(rest[1]):
        return await _release(call, first, rest[0], rest[1:])
    if len(rest) == 2:
        return hexpm_redirects.redirect_to_tab(call, rest[1])
    raise NotFound


async def _private(call: Call, organization: str, name: str) -> StreamResponse:
    """Show an organization's package, falling back to a hex.pm-style subpage redirect."""
    try:
        return await _show(call, organization, name, None)
    except NotFound:
        if name not in hexpm_redirects.TABS:
            raise
        return hexpm_redirects.redirect_to_tab(call, name)


async def _release(call: Call, repository: str, name: str, rest: list[str]) -> StreamResponse:
    match rest:
        case [version]:
            return await _show(call, repository, name, version)
        case [version, "files", *path]:
            inside = "/".join(path)
            file = await files.file(call, repository, name, version, inside) if inside else None
            return file or await render_page(
                call, repository, name, version, tab="files", folder=inside
            )
        case [version, "provenance"]:
            found = await visibility.find(call, repository, name)
            return await attestations.attestation_response(call.hub, found.release(version))
        case [version, "raw", *path] if path:
            return await files.raw(call, repository, name, version, "/".join(path))
        case [version, "picture", number]:
            return await files.proxy_readme_image(call, repository, name, version, number)
        case [_, word]:
            return hexpm_redirects.redirect_to_tab(call, word)
    raise NotFound


async def _show(call: Call, repository: str, name: str, version: str | None) -> StreamResponse:
    return await render_page(
        call, repository, name, version, tab=str(call.query.get("show", "readme"))
    )


async def render_page(
    call: Call,
    repository: str,
    name: str,
    version: str | None = None,
    *,
    tab: str,
    error_message: str = "",
    errors: Mapping[str, str] | None = None,
    folder: str = "",
    more: Mapping[str, Any] | None = None,
) -> StreamResponse:
    """Render a tab of the package page.

    `error_message` is a form error and `errors` are field errors. `folder` applies to the files tab.
    `more` overrides values in the template context.
    """
    found = await visibility.find(call, repository, name)
    available = await availability.of_package(call.hub, found)
    release = (available.latest if version is None else None) or found.release(version)
    tab = tab if tab in TABS else "readme"
    with call.hub.store.view() as view:
        values = _shared_context(view, call, found, release, available)
        overrides = forks.needs_override(view, release)
    values["meta"] = await _release_meta(call, found, release)
    indexed = call.hub.search.docs.indexed.get((repository, name))
    values["is_search_partial"] = indexed is not None and indexed.is_partial
    values["install"] = await git_releases.install_snippets(call, release, available)
    if values["install"] and repository != PUBLIC and not available.mirrored:
        line = snippets.mix_with_organization(release, values["upper_bound"], overrides=overrides)
        values["install"].append(("mix.exs (organization:)", line))
    values["docs"], values["docs_version"] = _docs_link(call, found, release)
    values["blocked_dependencies"] = await blocked_dependencies.find(call, release)
    values["dependants"] = await package_dependents.count(call, repository, name)
    values["pending"] = await pending_approvals.visible(call, repository, name)
    values |= {"tab": tab, "by_version": version is not None, "folder": folder}
    values |= {"error_message": error_message, "errors": errors or {}}
    try:
        values |= await TABS[tab](call, found, release, values)
    except Unreachable:
        # The cached versions reveal what the hub's users depend on.
        mirror = None if found.ours or call.actor.anonymous else call.hub.mirror
        if not (cached := list(mirror.cached.servable_tarballs(name)) if mirror else []):
            raise
        problem = f"{name} {release.version} is not cached, and the upstream is unavailable."
        return pages.error(
            503, f"{problem} Cached versions: {abbreviate(cached, VERSIONS_IN_MENU)}."
        )
    values["is_stored"] = found.ours or upstream_packages.is_cached(call, release)
    return pages.page("packages/package.html", **values | dict(more or {}))


async def _release_meta(
    call: Call, found: visibility.VisiblePackage, release: Release
) -> PackageMeta:
    if not found.ours:
        return found.package.meta
    return release.meta or await table_scans.read_in_thread(
        call.hub.store, release_meta.of_release, found.package, release
    )


def _docs_link(
    call: Call, found: visibility.VisiblePackage, release: Release
) -> tuple[str | None, str | None]:
    """Return the path and version of the release's documentation, or else of the package's latest."""
    versions = {each.version for each in found.listed.with_docs.all}
    if not found.ours:
        versions = upstream_targets.servable_versions(call, release.package, versions)
    key = release.repository, release.package
    if release.version in versions:
        return package_paths.docs_path(*key, release.version), release.version
    # Without the upstream's API, only the cache knows which versions have documentation.
    other = packages.latest(each for each in found.listed.all if each.version in versions)
    if other is None:
        return None, None
    return package_paths.docs_path(*key, None if found.ours else other.version), other.version


def _shared_context(
    view: View,
    call: Call,
    found: visibility.VisiblePackage,
    release: Release,
    available: availability.Availability,
) -> dict[str, Any]:
    """Return the template context shared by all tabs."""
    package, releases = found.package, found.releases
    repository, name = package.repository, package.name
    newer = available.latest
    known = package_advisories.of_package(view, repository, name, releases, found.signed)
    return {
        "package": package,
        "release": release,
        "releases": releases,
        "menu": releases[:VERSIONS_IN_MENU],
        "newer": newer if newer is not None and newer.version != release.version else None,
        "available": available,
        "blocked": available.blocked,
        "upper_bound": available.upper_bound(release),
        "advisories": known,
        "affecting": [each for each in known if release.version in each.versions],
        "advised": frozenset[str]().union(*(each.versions for each in known)),
        "base": package_paths.package_path(repository, name),
        "here_path": package_paths.release_path(repository, name, release.version),
        "docs_path": package_paths.docs_path,
        "release_path": package_paths.release_path,
        "package_path": package_paths.package_path,
        "diff_path": package_paths.diff_path,
        "ours": found.ours,
        "may_manage": found.ours
        and not call.unconfirmed  # stale permissions only read the package
        and permissions.is_owner(view, call.actor, repository, name, "maintainer"),
        "public": PUBLIC,
        "url": call.hub.url,
    }
