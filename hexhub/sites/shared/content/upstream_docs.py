"""Fetches the mirrored documentation of packages and of Elixir, and lists its versions.

Cached archives remain readable during an outage.
"""

from __future__ import annotations

import asyncio
from collections.abc import Container, Iterable, Sequence
from contextlib import suppress

import msgspec

from hexhub.errors import HubError, NotFound, Unreachable
from hexhub.formats.packages.elixir_applications import APPLICATIONS
from hexhub.formats.packages.version import Version, sort_key
from hexhub.formats.repository import registry as wire
from hexhub.http.call import Call
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.releases import upstream_rows
from hexhub.schema import Release
from hexhub.sites.shared.urls.docs_urls import DocsTarget
from hexhub.sites.shared.urls.package_paths import is_version
from hexhub.sites.shared.urls.upstream_targets import (
    is_elixir,
    is_reachable,
    lacks_archive,
    mirror_of,
)

TRIED_MAX = 5
"""How many releases, newest first, are searched for documentation."""
MENU_WAIT_S = 2.0
"""ExDoc's script waits for the version menu, so the menu waits only briefly for the upstream."""


class _ApiRelease(msgspec.Struct):
    version: str
    has_docs: bool = True


class _ApiPackage(msgspec.Struct):
    releases: tuple[_ApiRelease, ...] = ()


async def find(
    call: Call, place: DocsTarget, *, skip: Container[str] = ()
) -> tuple[Release, list[Release]]:
    """Return the requested upstream release and all others as unsaved rows. Raises NotFound.

    The versions in `skip` do not count as the latest.
    """
    mirror, name = mirror_of(call, place), place.name
    if mirror is None or (place.version and not is_version(place.version)):
        raise NotFound
    releases = await _fetch_releases(mirror, place)
    versions = sorted(
        (release.version for release in releases if release.version not in skip),
        key=lambda text: (not Version.parse(text).pre, sort_key(text)),
        reverse=True,
    )
    for version in [place.version] if place.version else versions[:TRIED_MAX]:
        try:
            checksum = await _archive(mirror, name, version)
        except Unreachable:
            cached = () if place.version else mirror.cached.docs_versions(name)
            if (newest := next((each for each in versions if each in cached), None)) is None:
                raise
            version, checksum = newest, await _archive(mirror, name, newest)
        if checksum is not None and version in versions:
            # Only the release that is read needs its own archive.
            rows = _to_rows(call, name, releases, checksum)
            return next(row for row in rows if row.version == version), rows
    raise NotFound


async def documented_releases(
    call: Call, place: DocsTarget, *, only_cached: bool = False
) -> list[Release] | None:
    """Return the releases to offer a reader, newest first; None for an unknown package.

    Call it after `find`, which caches the package's registry entry.
    """
    mirror, name = mirror_of(call, place), place.name
    if mirror is None or not (is_elixir(name) or mirror.cached.entry(name)):
        return None
    only_cached = only_cached or not is_reachable(mirror)
    undocumented: set[str] = set()
    if not only_cached:
        with suppress(HubError, TimeoutError, msgspec.DecodeError):
            async with asyncio.timeout(MENU_WAIT_S):
                if is_elixir(name):
                    await mirror.elixir_docs.fetch_list()
                else:
                    undocumented = await _fetch_undocumented(mirror, name)
    cached = mirror.cached.docs_versions(name)
    offered = [
        each
        for each in await _cached_releases(mirror, name)
        if each.version in cached
        or not (
            only_cached or each.version in undocumented or lacks_archive(mirror, name, each.version)
        )
    ]
    return _to_rows(call, name, offered, None)


async def _fetch_releases(mirror: Mirror, place: DocsTarget) -> Sequence[wire.RegistryRelease]:
    if not is_elixir(place.name):
        if not await mirror.names.may_have_package(place.name):
            raise NotFound
        return (await mirror.package(place.name))[1].releases
    if place.version:  # it needs no list, which comes from another host
        return await _elixir_releases(mirror, place.name, place.version)
    # The applications share their versions, so a cached one replaces a list that is blocked.
    cached = set().union(*map(mirror.cached.docs_versions, APPLICATIONS))
    try:
        async with asyncio.timeout(MENU_WAIT_S if cached else None):
            await mirror.elixir_docs.fetch_list()
    except (HubError, TimeoutError):
        if not cached:
            raise
    return await _elixir_releases(mirror, place.name, *cached)


async def _cached_releases(mirror: Mirror, name: str) -> Iterable[wire.RegistryRelease]:
    if is_elixir(name):
        return await _elixir_releases(mirror, name)
    return (await mirror.releases.cached_package(name)).releases.values()


async def _elixir_releases(mirror: Mirror, name: str, *more: str) -> list[wire.RegistryRelease]:
    listed = await mirror.elixir_docs.listed_versions()
    versions = {*listed, *mirror.cached.docs_versions(name), *more}
    return [wire.RegistryRelease(version, bytes(32)) for version in versions]


async def _fetch_undocumented(mirror: Mirror, name: str) -> set[str]:
    """Only the upstream's API shows which releases lack documentation."""
    copy = await mirror.document(name, f"packages/{name}")
    package = msgspec.json.decode(await mirror.verified.read(copy.row), type=_ApiPackage)
    return {each.version for each in package.releases if not each.has_docs}


def _to_rows(
    call: Call, name: str, releases: Iterable[wire.RegistryRelease], checksum: bytes | None
) -> list[Release]:
    rows = (upstream_rows.to_release_row(name, each, checksum, call.now) for each in releases)
    return sorted(rows, key=lambda row: sort_key(row.version), reverse=True)


async def _archive(mirror: Mirror, name: str, version: str) -> bytes | None:
    try:
        return (await mirror.docs(name, version)).row.checksum
    except NotFound:
        return None
