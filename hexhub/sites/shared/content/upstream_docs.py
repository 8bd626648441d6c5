"""Decides which mirrored documentation exists and can be served: that of packages and of Elixir.

Cached archives remain readable during an outage. Rules block tarballs, and not documentation.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from contextlib import suppress

import msgspec

from hexhub.domain.accounts import permissions
from hexhub.domain.accounts.viewers import Viewer
from hexhub.errors import HubError, NotFound, Unreachable
from hexhub.formats.packages.version import Version, sort_key
from hexhub.formats.repository import registry as wire
from hexhub.http.call import Call
from hexhub.mirror.client.upstream import Site
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.releases import upstream_rows
from hexhub.mirror.toolchains import elixir_docs
from hexhub.schema import PUBLIC, Release
from hexhub.sites.repo_mirror import SHORT_TTL_S
from hexhub.sites.shared.urls.docs_urls import DocsTarget
from hexhub.sites.shared.urls.package_paths import is_version

TRIED_MAX = 5
"""How many releases, newest first, are searched for documentation."""
MENU_WAIT_S = 2.0
"""ExDoc's script waits for the version menu, so the menu waits only briefly for the upstream."""


class _ApiRelease(msgspec.Struct):
    version: str
    has_docs: bool = True


class _ApiPackage(msgspec.Struct):
    releases: tuple[_ApiRelease, ...] = ()


def is_elixir(name: str) -> bool:
    """Whether this is one of Elixir's applications, which have docs but no package page."""
    return name in elixir_docs.APPLICATIONS


async def find(call: Call, place: DocsTarget) -> tuple[Release, list[Release]]:
    """Return the requested upstream release and all others as unsaved rows. Raises NotFound."""
    mirror, name = _mirror_of(call, place), place.name
    if mirror is None or (place.version and not is_version(place.version)):
        raise NotFound
    releases = await _fetch_releases(mirror, place)
    versions = sorted(
        (release.version for release in releases),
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
    mirror, name = _mirror_of(call, place), place.name
    if mirror is None or not (is_elixir(name) or mirror.cached.entry(name)):
        return None
    only_cached = only_cached or not _is_reachable(mirror)
    undocumented: set[str] = set()
    if not only_cached:
        with suppress(HubError, TimeoutError, msgspec.DecodeError):
            async with asyncio.timeout(MENU_WAIT_S):
                if is_elixir(name):
                    await elixir_docs.fetch_list(mirror.verified)
                else:
                    undocumented = await _fetch_undocumented(mirror, name)
    cached = mirror.cached.docs_versions(name)
    offered = [
        each
        for each in await _cached_releases(mirror, name)
        if each.version in cached
        or not (only_cached or each.version in undocumented or _lacks(mirror, name, each.version))
    ]
    return _to_rows(call, name, offered, None)


def servable_versions(call: Call, name: str, documented: set[str]) -> set[str]:
    """Return the cached versions, and the `documented` ones if they can be downloaded."""
    if (mirror := _mirror_of(call, DocsTarget(PUBLIC, name, None))) is None:
        return set()
    cached = mirror.cached.docs_versions(name)
    return cached | documented if _is_reachable(mirror) else cached


def limit_caching(call: Call) -> None:
    """Cache a response that depends on the mirror only briefly: no counter tracks its state."""
    if (terms := call.cache_terms) is not None:
        soon = call.now.timestamp() + SHORT_TTL_S
        call.cache_terms = msgspec.structs.replace(terms, until=min(soon, terms.until or soon))


def may_read(call: Call, viewer: Viewer) -> bool:
    """Whether the viewer may read mirrored documentation, without signing in first."""
    return call.hub.anonymous.reads(PUBLIC) or permissions.may_fetch_public(viewer.actor)


async def has_package(call: Call, name: str) -> bool:
    """Whether the mirror can show a package. Sends no request."""
    mirror = _mirror_of(call, DocsTarget(PUBLIC, name, None))
    if mirror is None or await mirror.names.is_unlisted(name):
        return False
    if mirror.cached.entry(name) is not None:
        return True
    return _is_reachable(mirror) and name in (await mirror.names.cached_names() or ())


async def link_target(call: Call, place: DocsTarget) -> DocsTarget | None:
    """Return the documentation that the mirror can serve for a link, if any. Sends no request."""
    mirror, name, version = _mirror_of(call, place), place.name, place.version
    if mirror is None or not (is_elixir(name) or await has_package(call, name)):
        return None
    cached = mirror.cached.docs_versions(name)
    if version in cached or (cached and version is None):
        return place
    if cached and mirror.upstream.settings.offline:
        # A link names the version that its author had locked, and rarely the transferred one.
        return DocsTarget(PUBLIC, name, None)
    if not _is_reachable(mirror) or (version and _lacks(mirror, name, version)):
        return None
    return place if not is_elixir(name) or _has_elixir(mirror) else None


def _mirror_of(call: Call, place: DocsTarget) -> Mirror | None:
    """Return the mirror, unless the name is invalid or must not be served from the upstream."""
    mirror = call.hub.mirror
    if mirror is None or place.repository != PUBLIC:
        return None
    try:
        mirror.names.require_public(place.name)
    except NotFound:
        return None
    return mirror


def _is_reachable(mirror: Mirror, site: Site = "repo") -> bool:
    upstream = mirror.upstream
    return not upstream.settings.offline and upstream.circuits[site].state == "closed"


def _has_elixir(mirror: Mirror) -> bool:
    """hex.pm has Elixir's documentation. Another upstream must have served its list of builds."""
    if mirror.cached.get(elixir_docs.LIST_PATH) is not None:
        return True
    is_refused = mirror.mirrored.was_missing(elixir_docs.LIST_PATH)
    return mirror.trust.has_hexpm_key and _is_reachable(mirror, "builds") and not is_refused


def _lacks(mirror: Mirror, name: str, version: str) -> bool:
    """Whether the upstream is known to have no archive for a version."""
    is_removed = version in mirror.facts.get(name).removals
    return is_removed or mirror.mirrored.is_missing(f"docs/{name}-{version}.tar.gz")


async def _fetch_releases(mirror: Mirror, place: DocsTarget) -> Sequence[wire.RegistryRelease]:
    if not is_elixir(place.name):
        if not await mirror.names.may_have_package(place.name):
            raise NotFound
        return (await mirror.package(place.name))[1].releases
    if place.version:  # it needs no list, which comes from another host
        return await _elixir_releases(mirror, place.name, place.version)
    try:
        await elixir_docs.fetch_list(mirror.verified)
    except HubError:
        if not mirror.cached.docs_versions(place.name):
            raise
    return await _elixir_releases(mirror, place.name)


async def _cached_releases(mirror: Mirror, name: str) -> Iterable[wire.RegistryRelease]:
    if is_elixir(name):
        return await _elixir_releases(mirror, name)
    return (await mirror.releases.cached_package(name)).releases.values()


async def _elixir_releases(mirror: Mirror, name: str, *more: str) -> list[wire.RegistryRelease]:
    listed = await elixir_docs.listed_versions(mirror.verified)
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
