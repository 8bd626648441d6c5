"""Finds the release that a locked package could be updated to. It sends no upstream request."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import suppress

from hexhub.actions.catalog import visible_releases
from hexhub.derived import time_slices
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import Malformed
from hexhub.formats.packages.version import is_stable, sort_key
from hexhub.formats.repository import resolution
from hexhub.hub import Hub
from hexhub.mirror.mirror import Mirror


async def find(
    hub: Hub, viewer: Viewer, in_scope: Callable[[str], bool], names: Iterable[tuple[str, str]]
) -> dict[tuple[str, str], str | None]:
    """Return each package's newest stable release that is neither retired nor blocked.

    It is None if there is none, or if the package is unknown or hidden from the viewer.
    """
    found: dict[tuple[str, str], str | None] = dict.fromkeys(names)
    async for repository, name in time_slices.iterate(found):
        vendor, source = hub.upstreams.get(repository), hub.source_of(repository, name)
        if not in_scope(vendor.row.organization if vendor else repository):
            continue
        if (mirror := hub.upstreams.mirror(repository)) and (
            vendor or source is PackageSource.UPSTREAM
        ):
            found[repository, name] = await _of_mirrored(mirror, name)
        elif source is PackageSource.HOSTED:
            found[repository, name] = await _of_hosted(hub, viewer, repository, name)
    return found


async def _of_mirrored(mirror: Mirror, name: str) -> str | None:
    known = await mirror.releases.cached_package(name)
    verdicts = await mirror.verdicts.of_package(known, download=False)
    usable = (e for e in known.releases.values() if not (e.retired or verdicts.blocks(e.version)))
    best = next(resolution.candidates(usable), None)
    return best.version if best and is_stable(best.version) else None


async def _of_hosted(hub: Hub, viewer: Viewer, repository: str, name: str) -> str | None:
    listed = await visible_releases.hosted_releases(hub, viewer, repository, name)
    usable = (
        each.version for each in listed.all if is_stable(each.version) and not each.retirement
    )
    blocked = await hub.registry.filtered.blocked(repository, name) if listed.all else {}
    return next((version for version in usable if version not in blocked), None)


def is_behind(version: str, latest: str | None) -> bool:
    """Whether a locked version precedes the latest one. An unknown or invalid one does not."""
    with suppress(Malformed):
        return latest is not None and sort_key(version) < sort_key(latest)
    return False
