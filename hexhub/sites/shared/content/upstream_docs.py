"""Documentation of upstream packages. Cached archives remain readable during an outage."""

from __future__ import annotations

from hexhub.errors import NotFound, Unreachable
from hexhub.formats.packages.version import Version
from hexhub.http.call import Call
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.releases import upstream_rows
from hexhub.schema import PUBLIC, Release
from hexhub.sites.shared.urls.docs_urls import DocsTarget

TRIED_MAX = 5
"""How many releases, newest first, are searched for documentation."""


async def find(call: Call, place: DocsTarget) -> tuple[Release, list[Release]]:
    """Return the requested upstream release and all others as unsaved rows. Raises NotFound."""
    mirror = call.hub.mirror
    if mirror is None or place.repository != PUBLIC or not place.name.isascii():
        raise NotFound
    if not await mirror.names.may_have_package(place.name):
        raise NotFound
    _, package = await mirror.package(place.name)
    versions = sorted(
        (release.version for release in package.releases),
        key=lambda text: (not Version.parse(text).pre, Version.parse(text).sort_key),
        reverse=True,
    )
    wanted = [place.version] if place.version is not None else versions[:TRIED_MAX]
    for version in wanted:
        try:
            checksum = await _archive(mirror, place.name, version)
        except Unreachable:
            cached = None if place.version else _newest_cached(mirror, place.name, versions)
            if cached is None:
                raise
            version, checksum = cached, await _archive(mirror, place.name, cached)
        if checksum is not None:
            # Only the release that is read needs its own archive.
            rows = [
                upstream_rows.to_release_row(place.name, each, checksum, call.now)
                for each in package.releases
            ]
            found = next((row for row in rows if row.version == version), None)
            if found is not None:
                rows.sort(key=lambda row: Version.parse(row.version), reverse=True)
                return found, rows
    raise NotFound


def _newest_cached(mirror: Mirror, name: str, versions: list[str]) -> str | None:
    return next(
        (each for each in versions if mirror.cached.get(f"docs/{name}-{each}.tar.gz")), None
    )


async def _archive(mirror: Mirror, name: str, version: str) -> bytes | None:
    try:
        return (await mirror.docs(name, version)).row.checksum
    except NotFound:
        return None
