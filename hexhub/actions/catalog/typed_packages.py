"""Runs the resolver of typed names with the mirrors' cached data. No name is sent upstream."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Sequence

from cluster import View
from hexhub.actions.catalog import visible_releases
from hexhub.derived import table_scans
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.catalog.typed_packages import (
    Intent,
    PackageResolver,
    Resolution,
    Target,
    UpstreamNames,
)
from hexhub.domain.core.typed_names import SUGGESTIONS_MAX, Match, suggest_versions
from hexhub.formats.packages.version import sort_key
from hexhub.formats.repository.resource_path import NAME_MAX
from hexhub.hub import Hub
from hexhub.mirror.cache.totals import ENTRIES
from hexhub.mirror.mirror import Mirror


async def resolve_all(
    hub: Hub, viewer: Viewer, names: Sequence[tuple[str | None, str, Intent]]
) -> list[Resolution]:
    """Resolve each repository, name and intent."""
    upstreams = await upstream_names(hub)

    def read(view: View) -> list[Resolution]:
        resolver = PackageResolver(view, viewer, upstreams)
        return [resolver.resolve(where, name[:NAME_MAX], intent) for where, name, intent in names]

    return await table_scans.read_in_thread(hub.store, read)


async def upstream_names(hub: Hub, only: Collection[str] | None = None) -> dict[str, UpstreamNames]:
    """Return the known packages of each upstream. `only` limits the cached ones."""
    return {each.upstream.name: await _names_of(each, only) for each in hub.upstreams.mirrors()}


async def _names_of(mirror: Mirror, only: Collection[str] | None) -> UpstreamNames:
    if only is None:
        cached = set(await mirror.totals.requested(ENTRIES))
    else:
        cached = {name for name in only if mirror.cached.entry(name)}
    listed = await mirror.names.cached_names() or {}
    if mirror.is_public:
        return UpstreamNames(cached, listed)
    return UpstreamNames(cached.union(listed, mirror.names.declared))


async def versions_of(hub: Hub, viewer: Viewer, target: Target) -> list[str]:
    """Return the known versions of a resolved package, newest first."""
    if not target.is_mirrored or (mirror := hub.upstreams.mirror(target.repository)) is None:
        hosted = await visible_releases.hosted_releases(hub, viewer, target.repository, target.name)
        return [each.version for each in hosted.all]
    known = await mirror.releases.cached_package(target.name)
    versions = {*known.releases, *mirror.cached.tarballs(target.name)}
    return await asyncio.to_thread(lambda: sorted(versions, key=sort_key, reverse=True))


async def check(
    hub: Hub, viewer: Viewer, repository: str | None, name: str, version: str, intent: Intent
) -> Match:
    """Warn about a package, or a version of it, that the hub does not know."""
    (found,) = await resolve_all(hub, viewer, [(repository, name, intent)])
    match, typed = Match(), (f"{repository}/{name}" if repository else name)[:NAME_MAX]
    if not found.matched:
        match.warn(f"No known package matches {typed}", found.suggestions)
    elif version:
        likely = []
        for target in found.matched[:SUGGESTIONS_MAX]:
            versions = await versions_of(hub, viewer, target)
            if version in versions:
                return match
            close = await asyncio.to_thread(suggest_versions, version, versions)
            likely += [f"{target} {each}" for each in close]
        likely += map(str, found.suggestions)
        match.warn(
            f"No known release matches {typed} {version[:NAME_MAX]}", likely[:SUGGESTIONS_MAX]
        )
    return match
