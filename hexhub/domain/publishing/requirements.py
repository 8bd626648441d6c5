"""Checks requirements on hosted packages, and resolves a repository that rebar3 or Gleam omits."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterator, Mapping

import msgspec

from cluster import View
from hexhub.domain.catalog import resolver
from hexhub.domain.publishing.candidates import Candidate
from hexhub.domain.rules import package_sources
from hexhub.domain.rules.upstream_names import is_fork
from hexhub.errors import Malformed
from hexhub.formats.packages.version import is_stable
from hexhub.schema import PUBLIC, Package, Release, Requirement, StagedRelease


def resolve(view: View, repository: str, candidate: Candidate) -> Candidate:
    """Point each unqualified requirement at the organization's package of that name, if any.

    hex.pm always assumes `hexpm`, which would let a public package replace a private one. A package
    that awaits its first approval counts too, so that it never resolves to a public namesake.
    """
    private = {
        name
        for name in candidate.unqualified_requirements - {candidate.name}
        if view.get(Package, repository, name) or view.count(StagedRelease, repository, name)
    }
    needed = (each for each in candidate.requirements if each.package in private)
    originals = {each.package for each in needed if _needs_original(view, repository, each)}
    return assign(repository, candidate, private - originals)


def _needs_original(view: View, repository: str, needed: Requirement) -> bool:
    """Whether the client built with a fork's original: it skips a suffix that is not required.

    A package with a plain version may be an unrelated namesake, whose next release is still to come.
    """
    fork = view.get(Package, repository, needed.package)
    if fork is None or not is_fork(view, fork) or "-" in needed.requirement:
        return False
    if package_sources.resolve(view, fork.name) is not package_sources.PackageSource.UPSTREAM:
        return False  # the hub withholds the upstream's package
    has_releases = any(view.scan(Release, repository, fork.name))
    return has_releases and not any(map(is_stable, _list_versions(view, repository, fork.name)))


def _list_versions(view: View, repository: str, name: str) -> Iterator[str]:
    """Yield the published versions, and those that await approval."""
    yield from (each.version for each in view.scan(Release, repository, name))
    yield from (each.version for each in view.scan(StagedRelease, repository, name))


def assign(repository: str, candidate: Candidate, names: Collection[str]) -> Candidate:
    """Point the unqualified requirements among `names` at `repository`."""
    private = candidate.unqualified_requirements.intersection(names)
    if repository == PUBLIC or not private:
        return candidate
    return pin(candidate, dict.fromkeys(private, repository))


def pin(candidate: Candidate, repositories: Mapping[str, str]) -> Candidate:
    """Set the repository of each named requirement, whatever the tarball states."""
    return dataclasses.replace(
        candidate,
        requirements=with_repositories(candidate.requirements, repositories),
        unqualified_requirements=candidate.unqualified_requirements.difference(repositories),
    )


def with_repositories(
    requirements: tuple[Requirement, ...], repositories: Mapping[str, str]
) -> tuple[Requirement, ...]:
    """Return the requirements in stored order, with the repositories given by package name."""
    changed = (
        msgspec.structs.replace(each, repository=repositories.get(each.package, each.repository))
        for each in requirements
    )
    return tuple(sorted(changed, key=lambda each: (each.repository, each.package)))


def find_unsatisfied(view: View, release: Release) -> str | None:
    """Return a warning if no release of a sibling, in the same repository, satisfies a requirement.

    It is no error, because a release job may publish its libraries in any order.
    """
    unsatisfied = [
        f"{each.package} {each.requirement}"
        for each in release.requirements
        if each.repository == release.repository
        and view.get(Package, each.repository, each.package)
        and not _is_satisfied(view, each)
    ]
    if not unsatisfied:
        return None
    return (
        f"no published release satisfies {', '.join(unsatisfied)}, so projects cannot use "
        f"{release.package} {release.version} until you publish one"
    )


def _is_satisfied(view: View, needed: Requirement) -> bool:
    versions = _list_versions(view, needed.repository, needed.package)
    try:
        return any(resolver.satisfies(needed.requirement, each) for each in versions)
    except Malformed:  # an imported release's version
        return True
