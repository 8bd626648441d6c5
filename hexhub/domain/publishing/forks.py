"""Keeps a private fork apart from its original.

rebar3 cannot name a dependency's repository, and takes a matching version from the organization
first. Only a version suffix, which clients skip unless it is required, separates the two.
"""

from __future__ import annotations

from collections.abc import Iterator

from cluster import View
from hexhub.domain.publishing.candidates import Candidate
from hexhub.domain.rules import package_sources, upstream_names
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.formats.packages.version import is_stable
from hexhub.schema import PUBLIC, AllowedName, Package, Release, StagedRelease

REBAR_TOOLS = frozenset({"rebar3", "rebar"})


def list_versions(view: View, repository: str, name: str) -> Iterator[str]:
    """Yield the published versions, and those that await approval."""
    yield from (each.version for each in view.scan(Release, repository, name))
    yield from (each.version for each in view.scan(StagedRelease, repository, name))


def leaves_original_in_use(view: View, repository: str, name: str) -> bool:
    """Whether a name is that of a fork, and a requirement without a suffix selects its original.

    A package with a plain version may be an unrelated namesake, whose next release is still to come.
    """
    package = view.get(Package, repository, name)
    if package is None:
        allowed = view.get(AllowedName, name, repository)
        is_served_original = allowed is not None and allowed.wins == "upstream"
    else:
        is_served_original = (
            upstream_names.is_fork(view, package) is True
            and package_sources.resolve(view, name) is PackageSource.UPSTREAM
        )
    return is_served_original and not any(map(is_stable, list_versions(view, repository, name)))


def may_replace_original(view: View, repository: str, candidate: Candidate) -> bool:
    """Whether rebar3 projects would receive this release instead of the original's same version."""
    return (
        repository != PUBLIC
        and not REBAR_TOOLS.isdisjoint(candidate.build_tools)
        and view.get(Release, repository, candidate.name, candidate.version) is None
        and leaves_original_in_use(view, repository, candidate.name)
    )


def needs_override(view: View, release: Release) -> bool:
    """Whether a release is a fork's with a suffix, which no requirement of its original accepts."""
    if release.repository == PUBLIC or is_stable(release.version):
        return False
    package = view.get(Package, release.repository, release.package)
    return package is not None and upstream_names.is_fork(view, package) is True
