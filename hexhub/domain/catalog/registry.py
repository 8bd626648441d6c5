"""Builds registry resources from table rows."""

from __future__ import annotations

from cluster import View
from hexhub.domain.catalog import advisories, packages
from hexhub.formats.packages import version
from hexhub.formats.repository import registry as wire
from hexhub.schema import PUBLIC, Advisory, Package, Release, Requirement

Relevant = list[tuple[Advisory, set[int]]]
"""Advisories, each with the positions of the releases that it affects."""


def package(
    view: View,
    repository: str,
    name: str,
    only: str | None = None,
    *,
    dependencies: bool = True,
    hub_url: str = "",
) -> wire.RegistryPackage | None:
    """Build `packages/NAME`, or return None if it has no release. `only` selects one version.

    Dependencies are most of the work, and rules do not need them. With `hub_url`, an internal
    advisory links to the package's page.
    """
    if only is None:
        releases = sorted_releases(view, repository, name)
    else:
        releases = [row for row in (packages.get_release(view, repository, name, only),) if row]
    if not releases:
        return None
    relevant = relevant_advisories(view, repository, name, releases)
    page = (
        hub_url and f"{hub_url}/packages/{'' if repository == PUBLIC else f'{repository}/'}{name}"
    )
    return wire.RegistryPackage(
        name=name,
        repository=repository,
        releases=tuple(
            _release(
                release,
                tuple(i for i, (_, affected) in enumerate(relevant) if at in affected),
                release.requirements if dependencies else (),
            )
            for at, release in enumerate(releases)
        ),
        advisories=tuple(advisories.registry_entry(row, page) for row, _ in relevant),
    )


def relevant_advisories(
    view: View, repository: str, name: str, releases: list[Release]
) -> Relevant:
    """The advisories that affect one of these releases, by id. The releases must be ascending."""
    rows = advisories.of_package(view, repository, name)
    return [(row, found) for row in rows if (found := advisories.affected_positions(row, releases))]


def sorted_releases(view: View, repository: str, name: str) -> list[Release]:
    """Releases by version, oldest first: the order that indexes in registry files refer to."""
    if view.get(Package, repository, name) is None:
        return []  # any rows are being moved or removed
    found = view.scan(Release, repository, name)
    return sorted(found, key=lambda release: version.sort_key(release.version))


def names_entry(row: Package) -> wire.NamesEntry:
    """A package's entry in `names`."""
    return wire.NamesEntry(name=row.name, updated_at=row.updated_at)


def versions_entry(name: str, releases: list[Release], relevant: Relevant) -> wire.VersionsEntry:
    """A package's entry in `versions`, from releases in ascending order and its advisories."""
    return wire.VersionsEntry(
        name=name,
        versions=tuple(release.version for release in releases),
        retired=tuple(i for i, release in enumerate(releases) if release.retirement),
        with_advisories=tuple(sorted({at for _, affected in relevant for at in affected})),
    )


def _release(
    release: Release, advisory_indexes: tuple[int, ...], requirements: tuple[Requirement, ...]
) -> wire.RegistryRelease:
    retirement = release.retirement
    return wire.RegistryRelease(
        version=release.version,
        inner_checksum=release.inner_checksum,
        outer_checksum=release.outer_checksum,
        dependencies=tuple(
            _dependency(requirement, release.repository)
            for requirement in sorted(
                requirements,
                key=lambda r: (r.repository, r.package, r.requirement, r.optional, r.app),
            )
        ),
        retired=wire.Retired(wire.RetirementReason[retirement.reason.upper()], retirement.message)
        if retirement
        else None,
        advisory_indexes=advisory_indexes,
        published_at=release.content_date,
        licenses=release.declared_licenses,
    )


def _dependency(requirement: Requirement, repository: str) -> wire.Dependency:
    """Default values are left out: Gleam takes the mere presence of `optional` as true."""
    return wire.Dependency(
        package=requirement.package,
        requirement=requirement.requirement,
        optional=True if requirement.optional else None,
        app=requirement.app if requirement.app != requirement.package else None,
        repository=requirement.repository if requirement.repository != repository else None,
    )
