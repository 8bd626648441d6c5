"""Keeps a private fork apart from its original.

rebar3 cannot name a dependency's repository, and takes a matching version from the organization
first. Only a version suffix, which clients skip unless it is required, separates the two.
"""

from __future__ import annotations

from collections.abc import Iterable

from cluster import View
from hexhub.domain.publishing.candidates import Candidate
from hexhub.domain.rules import package_sources, upstream_names
from hexhub.formats.packages.version import is_stable
from hexhub.schema import PUBLIC, Package, Release

REBAR_TOOLS = frozenset({"rebar3", "rebar"})


def may_replace_original(
    view: View, repository: str, candidate: Candidate, paths: Iterable[str]
) -> bool:
    """Whether rebar3 projects would receive this release instead of the upstream's same version."""
    claims = package_sources.claims(view, candidate.name)
    # Any unclaimed name has the upstream as its source, but is withheld once it is published.
    is_claimed = bool(claims.packages) or "upstream" in claims.exceptions.values()
    is_original_served = is_claimed and claims.source is package_sources.PackageSource.UPSTREAM
    return repository != PUBLIC and is_original_served and _is_erlang(candidate, paths)


def _is_erlang(candidate: Candidate, paths: Iterable[str]) -> bool:
    """mix omits `rebar.config` by default, and then lists only itself as the build tool."""
    extensions = {path.rpartition("/")[2].partition(".")[2] for path in paths}
    has_only_erlang = "erl" in extensions and "ex" not in extensions
    return (
        bool(REBAR_TOOLS & {*candidate.build_tools}) or "app.src" in extensions or has_only_erlang
    )


def needs_override(view: View, release: Release) -> bool:
    """Whether a release is a fork's with a suffix, which no requirement of its original accepts."""
    if release.repository == PUBLIC or is_stable(release.version):
        return False
    package = view.get(Package, release.repository, release.package)
    return package is not None and upstream_names.is_fork(view, package) is True
