"""Builds the template context for each tab of the package page."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping
from datetime import timedelta
from typing import TYPE_CHECKING, Any, TypeAlias
from urllib.parse import urlsplit

from cluster import NoLeader
from hexhub.derived import table_scans
from hexhub.domain.accounts import approvals_eligibility, job_publishers, permissions, viewers
from hexhub.domain.catalog import (
    declared_sources,
    downloads,
    owners,
    package_history,
    packages,
    publishing_rules,
)
from hexhub.domain.core import audit, provenance
from hexhub.domain.publishing import import_history, reviewers, secret_scans
from hexhub.domain.publishing.releases import REASONS
from hexhub.domain.rules import package_sources, upstream_names
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import NotFound
from hexhub.formats.packages.version import sort_key
from hexhub.http.call import Call
from hexhub.schema import (
    PUBLIC,
    AuditRecord,
    Owner,
    Package,
    PackageMeta,
    Release,
    Requirement,
    User,
)
from hexhub.sites.shared.catalog import upstream_packages, visibility
from hexhub.sites.shared.catalog.availability import Availability
from hexhub.sites.shared.content import changelogs, file_links, readmes
from hexhub.sites.shared.urls.package_links import LinkResolver
from hexhub.sites.web.common import chart, history, paging, retention_form, trusted_publishing_form
from hexhub.sites.web.orgs.organization_publishing import APPROVALS
from hexhub.sites.web.packages import (
    cached_packages,
    diff,
    files,
    package_activity,
    package_dependents,
)

if TYPE_CHECKING:
    from cluster import View

Values: TypeAlias = dict[str, Any]


async def _readme(
    call: Call, found: visibility.VisiblePackage, release: Release, values: Values
) -> Values:
    has_files = values["available"].has_files(release.version)
    readme = await readmes.render(call, found, release) if has_files else None
    facts = _sidebar_context(call, found, release, of_version=values["by_version"])
    resolver = LinkResolver(call, call.viewer, release)
    facts["links"] = [
        (label, url and await resolver.resolve(url)) for label, url in _links(values["meta"])
    ]
    if found.known:  # after the README, which caches the tarball
        facts["licenses"] = await upstream_packages.find_licenses(
            call, found.known, release.version
        )
    source = (
        await file_links.find_source(call, release, is_hosted=found.ours)
        if readme or found.ours
        else None
    )
    facts |= {"source": source, "source_link": source and declared_sources.directory_url(source)}
    before = _diff_base(values["available"], release)
    return {"readme": readme.html if readme else None, "before": before, **facts}


async def _changelog(
    call: Call, found: visibility.VisiblePackage, release: Release, values: Values
) -> Values:
    has_files = values["available"].has_files(release.version)
    changelog = await changelogs.render(call, found, release) if has_files else None
    return {"changelog": changelog, "before": _diff_base(values["available"], release)}


def _diff_base(available: Availability, release: Release) -> Release | None:
    """Return the previous release, if the files of both releases can be compared."""
    before = available.listed.before(release)
    comparable = before and all(available.has_files(each.version) for each in (before, release))
    return before if comparable else None


def _sidebar_context(
    call: Call, found: visibility.VisiblePackage, release: Release, *, of_version: bool
) -> Values:
    """Return the sidebar context, with downloads for the package or for one version."""
    package, build_provenance, today = found.package, release.provenance, call.now.date()
    with call.hub.store.view() as view:
        key = package.repository, package.name
        if of_version:
            counted = downloads.summarize(view, *key, release.version, today=today)
            latest: Mapping[str, int] = counted.today
        else:
            counted = call.hub.search.packages.downloads.get(view, *key, today)
            latest = call.hub.search.packages.downloads.of_today(view, today).get(key, {})
        counted = counted.as_of_tomorrow(sum(latest.values()))
        owned_by = _owners(view, package)
        publisher = import_history.known_publisher(view, release)
    return {
        "publisher": publisher,
        "owners": owned_by,
        "provenance": provenance.summarize(build_provenance) if build_provenance else None,
        "sources_url": provenance.repository_url(build_provenance) if build_provenance else None,
        "run_url": provenance.run_url(build_provenance) if build_provenance else None,
        "unproven": found.listed.without_ci,
        "downloads": counted.by_period(),
        "chart": chart.weekly(counted.recent, today + timedelta(days=1)),
    }


def _owners(view: View, package: Package) -> list[tuple[Owner, bool]]:
    """Return the owners, and whether each is a user rather than an organization."""
    found = owners.all_of(view, package)
    return [(each, view.get(User, each.username) is not None) for each in found]


async def _versions(
    call: Call, found: visibility.VisiblePackage, release: Release, values: Values
) -> Values:
    link = f"{values['base']}?show=versions"
    listed, pager_of = paging.paginate(call, found.releases, link)
    with call.hub.store.view() as view:
        sums = {
            each.version: downloads.including_today(view, each, call.now.date()) for each in listed
        }
        published_by = {each.version: import_history.known_publisher(view, each) for each in listed}
    available, mirror = values["available"], call.hub.mirror
    # The cached versions reveal what the hub's users depend on.
    is_shown = not found.ours and not call.actor.anonymous
    return {
        "held": mirror.cached.servable_tarballs(release.package) if mirror and is_shown else (),
        "listed": listed,
        "pager_of": pager_of,
        "sums": sums,
        "published_by": published_by,
        "unproven": found.listed.without_ci,
        "previous": {each.version: _diff_base(available, each) for each in listed},
        "comparable": diff.selectable_versions(available),
        "removed": sorted(found.removed, key=sort_key, reverse=True),
    }


async def _dependencies(
    call: Call, found: visibility.VisiblePackage, release: Release, _: Values
) -> Values:
    theirs = await cached_packages.names(call.hub)
    with call.hub.store.view() as view:
        visible = frozenset(viewers.repositories(view, call.viewer))
        return {
            "requirements": [
                (each, each.repository in visible and _has_page(view, call, each, theirs))
                for each in _sorted(release)
            ]
        }


async def _dependants(
    call: Call, found: visibility.VisiblePackage, release: Release, values: Values
) -> Values:
    repository, name = found.package.repository, found.package.name
    every = await package_dependents.find(call, repository, name)
    part, pager_of = paging.paginate(call, every, f"{values['base']}?show=dependants")
    with call.hub.store.view() as view:
        listed = package_dependents.with_requirements(view, call, part, repository, name)
    projects = await package_dependents.projects(call, repository, name)
    return {"listed": listed, "pager_of": pager_of, "projects": projects}


async def _files(
    call: Call, found: visibility.VisiblePackage, release: Release, values: Values
) -> Values:
    if not values["available"].has_files(release.version):
        return {}
    return await files.tree_context(call, found, release, values["folder"])


async def _advisories(
    call: Call, found: visibility.VisiblePackage, release: Release, _: Values
) -> Values:
    if not found.ours or release.repository == PUBLIC:
        return {"may_inherit": False}
    with call.hub.store.view() as view:
        return {"may_inherit": upstream_names.is_fork(view, found.package) is not False}


async def _activity(
    call: Call, found: visibility.VisiblePackage, release: Release, values: Values
) -> Values:
    if not found.ours:
        raise NotFound
    package, manages = found.package, values["may_manage"]

    def wanted(record: AuditRecord) -> bool:
        return manages or package_history.is_for_readers(record, package)

    def read(view: View) -> history.History:
        return history.read(call, lambda page: audit.of_package(view, package, page, wanted))

    records = await table_scans.read_in_thread(call.hub.store, read)
    acts = [package_activity.describe_record(each, to_managers=manages) for each in records.rows]
    return {"records": records, "acts": acts}


async def _manage(
    call: Call, found: visibility.VisiblePackage, release: Release, values: Values
) -> Values:
    if call.unconfirmed:
        raise NoLeader("cannot verify the package's owners")
    if not values["may_manage"]:
        raise NotFound
    package = found.package
    rules = call.hub.registry.filtered.rules.for_repository(package.repository)
    shortages = await table_scans.read_in_thread(
        call.hub.store, reviewers.find_ci_shortages, package.repository, package.name
    )
    with call.hub.store.view() as view:
        return {
            "owners": _owners(view, package),
            "protected_owner": owners.protected_owner(view, call.actor, package),
            "publishers": job_publishers.list_covering(view, package.repository, package.name),
            "is_administrator": permissions.has_access(
                view, call.actor, package.repository, "admin"
            ),
            "blocks": rules.denying_any_version(package.name),
            "issuers": trusted_publishing_form.selectable_issuers(view),
            "approvers": approvals_eligibility.approvers(view, package.repository, package.name),
            "ci_shortages": shortages,
            "reasons": REASONS,
            "marked": list(secret_scans.flagged_scans(view, package.repository, package.name)),
            "full_owner": permissions.is_owner(
                view, call.actor, package.repository, package.name, "full"
            ),
            "rules": publishing_rules.get_rules(view, package.repository, package.name),
            "approvals": _approvals(
                publishing_rules.inherited(view, package.repository, package.name).approvals
            ),
            **retention_form.template_context(view, package.repository, package.name),
            "exempt": secret_scans.EXEMPT.format(file="test/fixtures/**"),
        }


def _approvals(least: int) -> list[tuple[str, str]]:
    """Return a package's approval options, given the organization's minimum."""
    first, *more = APPROVALS
    if least:
        first = ("0", f"Organization default: {APPROVALS[least][1]}")
    return [first, *more[least:]]


def _sorted(release: Release) -> list[Requirement]:
    """Required packages first, optional ones after, by name."""
    return sorted(release.requirements, key=lambda each: (each.optional, each.package))


def _has_page(view: View, call: Call, requirement: Requirement, theirs: Collection[str]) -> bool:
    """Whether the dependency has a page on this hub. `theirs` are the upstream package names."""
    repository, name = requirement.repository, requirement.package
    if packages.get(view, call.viewer, repository, name) is not None:
        return True
    return (
        repository == PUBLIC
        and name in theirs
        and package_sources.resolve(view, name) is PackageSource.UPSTREAM
    )


def _links(meta: PackageMeta) -> Iterator[tuple[str, str | None]]:
    """Yield (label, URL) pairs. The URL is None unless it uses HTTP or HTTPS."""
    for label, address in meta.links.items():
        try:
            safe = urlsplit(address).scheme in ("http", "https")
        except ValueError:
            safe = False
        yield label, address if safe else None


Tab: TypeAlias = Callable[[Call, visibility.VisiblePackage, Release, Values], Awaitable[Values]]

TABS: dict[str, Tab] = {
    "readme": _readme,
    "changelog": _changelog,
    "versions": _versions,
    "dependencies": _dependencies,
    "dependants": _dependants,
    "files": _files,
    "advisories": _advisories,
    "audit": _activity,
    "manage": _manage,
}
"""Context builders by `?show=` value."""
