"""Finds the release that a locked package could be updated to. It sends no upstream request."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import NamedTuple

from hexhub.actions.catalog import visible_releases
from hexhub.derived import time_slices
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.projects.lock_findings import CheckedRelease
from hexhub.domain.rules.known_package import KnownPackage
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import Malformed
from hexhub.formats.packages.version import is_stable, sort_key
from hexhub.hub import Hub
from hexhub.mirror.mirror import Mirror

Locked = tuple[str, str, str]
"""Repository, package and version."""


class Latest(NamedTuple):
    """`version` is None if no release qualifies, or the package is unknown or hidden."""

    version: str | None = None
    is_newer: bool = False
    are_all_retired: bool = False


class _Candidates(NamedTuple):
    """The versions that are neither retired nor blocked."""

    versions: list[str]
    are_all_retired: bool = False


async def find(
    hub: Hub,
    viewer: Viewer,
    in_scope: Callable[[str], bool],
    locked: Iterable[Locked],
    checked: Iterable[CheckedRelease] = (),
) -> dict[Locked, Latest]:
    """Return the newest release for each locked one that is neither retired nor blocked.

    As in `mix hex.outdated`, pre-releases count only for a locked pre-release. The packages that `checked`
    has loaded are not read again.
    """
    packages: dict[tuple[str, str], _Candidates] = {}
    found: dict[Locked, Latest] = {}
    loaded = {(each.release.organization, each.release.name): each.known for each in checked}
    async for each in time_slices.iterate(dict.fromkeys(locked)):
        if (name := each[:2]) not in packages:
            packages[name] = await _list_candidates(hub, viewer, in_scope, *name, loaded.get(name))
        found[each] = _select(packages[name], each[2])
    return found


async def _list_candidates(
    hub: Hub,
    viewer: Viewer,
    in_scope: Callable[[str], bool],
    repository: str,
    name: str,
    known: KnownPackage | None,
) -> _Candidates:
    vendor, source = hub.upstreams.get(repository), hub.source_of(repository, name)
    if not in_scope(vendor.row.organization if vendor else repository):
        return _Candidates([])
    if (mirror := hub.upstreams.mirror(repository)) and (
        vendor or source is PackageSource.UPSTREAM
    ):
        return await _of_mirrored(mirror, known or await mirror.releases.cached_package(name))
    if source is not PackageSource.HOSTED:
        return _Candidates([])
    listed = (await visible_releases.hosted_releases(hub, viewer, repository, name)).all
    active = [each.version for each in listed if not each.retirement]
    blocked = await hub.registry.filtered.blocked(repository, name) if listed else {}
    return _Candidates(
        [each for each in active if each not in blocked], bool(listed and not active)
    )


async def _of_mirrored(mirror: Mirror, known: KnownPackage) -> _Candidates:
    verdicts = await mirror.verdicts.of_package(known, download=False)
    active = [each.version for each in known.releases.values() if not each.retired]
    allowed = [each for each in active if not verdicts.blocks(each)] if verdicts.blocked else active
    return _Candidates(allowed, bool(known.releases and not active))


def _select(candidates: _Candidates, locked: str) -> Latest:
    """An invalid locked version is neither a pre-release nor outdated."""
    is_valid = _is_valid(locked)
    accepts_prerelease = is_valid and not is_stable(locked)
    newest_first = sorted(filter(_is_valid, candidates.versions), key=sort_key, reverse=True)
    best = next((each for each in newest_first if accepts_prerelease or is_stable(each)), None)
    is_newer = is_valid and best is not None and sort_key(locked) < sort_key(best)
    return Latest(best, is_newer, candidates.are_all_retired)


def _is_valid(version: str) -> bool:
    try:
        sort_key(version)
    except Malformed:
        return False
    return True
