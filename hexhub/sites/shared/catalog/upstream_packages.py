"""Finds upstream packages for pages, in the signed registry and the upstream's API."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from datetime import datetime
from functools import partial
from typing import Any

import msgspec

from hexhub.domain.rules.known_package import KnownPackage
from hexhub.errors import HubError, NotFound, RemovedUpstream
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.formats.packages.version import sort_key
from hexhub.formats.repository import registry as wire, resource_path
from hexhub.http.call import Call
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.releases import upstream_rows
from hexhub.schema import PUBLIC, Package, PackageMeta, Release
from hexhub.services.repositories.hosted import OFF_LOOP_RELEASES


async def find(call: Call, name: str) -> tuple[Package, list[Release], KnownPackage]:
    """Return a package, its releases (newest first) and its facts. Raises NotFound."""
    mirror = call.hub.mirror
    if mirror is None or resource_path.parse(f"packages/{name}") is None:
        raise NotFound
    exists = await mirror.names.may_have_package(name)  # raises NotFound for a withheld name
    try:
        if not exists:
            raise NotFound
        _, known = await mirror.releases.package(name)
    except NotFound:
        if (await mirror.releases.cached_package(name)).removed:
            raise RemovedUpstream(f"The upstream removed {name}. It cannot be installed.") from None
        raise
    package = known.entry
    assert package is not None
    document = await _document(mirror, name)
    build = partial(_to_rows, name, package, document, call.now)
    large = len(package.releases) > OFF_LOOP_RELEASES
    found, releases = await asyncio.to_thread(build) if large else build()
    return found, releases, known


def _to_rows(
    name: str, package: wire.RegistryPackage, document: dict[str, Any], now: datetime
) -> tuple[Package, list[Release]]:
    """Convert a registry entry to a package and its releases, newest first."""
    documented = _documented(document)
    releases = [
        upstream_rows.to_release_row(
            name, each, bytes(32) if each.version in documented else None, now
        )
        for each in package.releases
    ]
    releases.sort(key=lambda each: sort_key(each.version), reverse=True)
    created = min((each.created_at for each in releases), default=now)
    updated = max((each.created_at for each in releases), default=now)
    meta = _meta(document)
    return (
        Package(repository=PUBLIC, name=name, meta=meta, created_at=created, updated_at=updated),
        releases,
    )


def _tarball_path(release: Release) -> str:
    return f"tarballs/{release.package}-{release.version}.tar"


def is_cached(call: Call, release: Release) -> bool:
    """Whether anonymous callers may see a release's files. An offline hub downloads nothing."""
    mirror = call.hub.mirror
    if mirror is not None and mirror.upstream.settings.offline:
        return mirror.cached.tarball(release.package, release.version) is not None
    return mirror is not None and mirror.cached.is_requested(_tarball_path(release))


async def find_licenses(call: Call, known: KnownPackage, version: str) -> tuple[str, ...] | None:
    """Return the licenses in a release's tarball, as rules read them. This downloads nothing."""
    mirror, release = call.hub.mirror, known.releases.get(version)
    if mirror is None or release is None:
        return None
    row = mirror.cached.tarball(known.name, version)
    if release.licenses is None and row is not None:
        with suppress(HubError):
            return await mirror.licenses.read(row)
    return release.licenses


async def cache_tarball(call: Call, release: Release) -> bytes:
    """Cache a release's tarball and return its checksum. Raises NotFound, RefusedByRule.

    Anonymous callers see only cached files and cannot trigger a download.
    """
    mirror = call.hub.mirror
    path = _tarball_path(release)
    if mirror is None or (call.actor.anonymous and not is_cached(call, release)):
        raise NotFound("The files of this release are not cached yet. Sign in to fetch them.")
    async with mirror.cache.running.without_slow_wait(path):  # a page is useful without its README
        return (await mirror.tarball(release.package, release.version)).row.checksum


async def _document(mirror: Mirror, name: str) -> dict[str, Any]:
    """Return the package from the upstream's API, or an empty dict on failure."""
    try:
        copy = await mirror.document(name, f"packages/{name}")
        value = msgspec.json.decode(await mirror.verified.read(copy.row))
    except (HubError, *DECODE_ERRORS):
        return {}
    return value if isinstance(value, dict) else {}


def _meta(document: dict[str, Any]) -> PackageMeta:
    given = document.get("meta")
    meta = given if isinstance(given, dict) else {}
    description, licenses, links = (meta.get(key) for key in ("description", "licenses", "links"))
    return PackageMeta(
        description=description if isinstance(description, str) else None,
        licenses=tuple(str(each) for each in licenses) if isinstance(licenses, list) else (),
        links={str(k): str(v) for k, v in links.items()} if isinstance(links, dict) else {},
    )


def _documented(document: dict[str, Any]) -> set[str]:
    """The versions that have documentation."""
    return {
        str(each.get("version"))
        for each in document.get("releases", ())
        if isinstance(each, dict) and each.get("has_docs")
    }
