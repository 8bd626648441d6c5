"""Selects the releases that Git remotes serve, and those that a gleam.toml should pin."""

from __future__ import annotations

import asyncio
from functools import cache

from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.catalog import packages, pins, registry, resolver
from hexhub.domain.catalog.snippets import dependency_snippets
from hexhub.domain.publishing import forks
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.http.call import Call
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, Release
from hexhub.sites.shared.catalog.availability import Availability
from hexhub.snippets import config_files


def permitted(hub: Hub, viewer: Viewer, repository: str, name: str) -> list[Release] | None:
    """Return the releases that no rule blocks, newest first. Call it on a thread.

    Returns None unless this hub serves its own package of that name to the viewer.
    """
    if hub.source_of(repository, name) is not PackageSource.HOSTED:
        return None
    with hub.store.view() as view:
        if packages.get(view, viewer, repository, name) is None:
            return None
        served = resolver.for_package(view, repository, name, hub.now()).served()
        releases = registry.sorted_releases(view, repository, name)
    return [each for each in reversed(releases) if each.version in served]


async def gleam_dependencies(call: Call, release: Release) -> str:
    """Return the gleam.toml entries for a release and its transitive dependencies on this hub."""

    @cache
    def candidates(repository: str, name: str) -> list[Release] | None:
        releases = permitted(call.hub, call.viewer, repository, name)
        if releases is None and repository == PUBLIC:
            return None
        return pins.by_preference(each for each in releases or () if "gleam" in each.build_tools)

    selected = await asyncio.to_thread(pins.select, release, candidates)
    return config_files.gleam_dependencies(call.hub.url, release, selected)


async def install_snippets(
    call: Call, release: Release, available: Availability
) -> list[tuple[str, str]]:
    """Return a release's dependency declaration for each build tool; none if it is blocked."""
    if release.version in available.blocked:
        return []
    local, below = not available.mirrored, available.upper_bound(release)
    uses_git = local and "gleam" in release.build_tools
    entries = await gleam_dependencies(call, release) if uses_git else None
    with call.hub.store.view() as view:
        overrides = forks.needs_override(view, release)
    return dependency_snippets(
        release, local=local, gleam_git=entries, below=below, overrides=overrides
    )
