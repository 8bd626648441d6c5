"""Reads the licenses of one release from its tarball.

Package metadata, here and in the upstream's API, has only those of the newest release.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from cachetools import LRUCache

from hexhub.errors import HubError
from hexhub.formats.packages.version import is_stable
from hexhub.mirror.releases.upstream_licenses import licenses_in_tarball

if TYPE_CHECKING:
    from hexhub.formats.repository.registry_values import RegistryPackage
    from hexhub.mirror.mirror import Mirror
    from hexhub.storage import Storage

CACHED_MAX = 20_000

_by_checksum: LRUCache[bytes, tuple[str, ...]] = LRUCache(CACHED_MAX)


async def of_tarball(storage: Storage, checksum: bytes) -> tuple[str, ...]:
    """The licenses that a stored tarball declares. Raises the storage's errors."""
    if (licenses := _by_checksum.get(checksum)) is None:
        data = await (await storage.open(checksum)).read()
        declared = await asyncio.to_thread(licenses_in_tarball, data)
        licenses = _by_checksum[checksum] = declared or ()
    return licenses


async def of_upstream(mirror: Mirror, package: RegistryPackage, version: str) -> tuple[str, ...]:
    """The licenses of an upstream release; empty if unknown. Never downloads a blocked release."""
    try:
        row = mirror.cached.tarball(package.name, version)
        row = row or (await mirror.tarball(package.name, version)).row
        return await mirror.licenses.read(row) or ()
    except HubError:
        is_newest = package.releases[-1].version == version and is_stable(version)
        if not is_newest or not mirror.is_public:  # a named upstream has no API
            return ()
    try:
        return await mirror.licenses.from_api(package.name) or ()
    except HubError:
        return ()
