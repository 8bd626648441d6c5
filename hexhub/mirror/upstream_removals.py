"""Detects releases removed upstream, unlists them, and marks their cached tarballs.

hex.pm removes releases and packages of any age, mainly malware. A missing release can also mean a
replayed old file or an object store permission error, so the signed lists must confirm each
removal. Tarballs are retained because lock files refer to them.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

import msgspec
import structlog

from hexhub.errors import BadUpstreamResponse, HubError
from hexhub.formats import registry as wire
from hexhub.schema import PUBLIC, CachedFile

if TYPE_CHECKING:
    from hexhub.mirror.cache_index import CacheIndex
    from hexhub.mirror.file_cache import FileCache

LIST_MAX_AGE = timedelta(seconds=5)
"""Lists validated within this time are not fetched again."""


class UpstreamRemovals:
    def __init__(
        self,
        copies: CacheIndex,
        mirrored: FileCache,
        read_package: Callable[[CachedFile], Awaitable[wire.RegistryPackage]],
        fetch_list: Callable[[str, datetime], Awaitable[dict[str, bytes]]],
    ) -> None:
        self._copies = copies
        self._mirrored = mirrored
        self._read_package = read_package
        self._fetch_list = fetch_list

    async def confirm(self, package: wire.RegistryPackage) -> bool:
        """Whether the signed lists contain exactly the releases of this registry entry."""
        try:
            return await self._listed(package.name) == {each.version for each in package.releases}
        except HubError:
            return False

    def record_changes(self, old: wire.RegistryPackage, new: wire.RegistryPackage) -> None:
        """Mark releases that are missing from `new` as removed, and unmark restored ones."""
        before = {release.version for release in old.releases}
        after = {release.version for release in new.releases}
        self._mark(new.name, before - after)
        for version in after - before:
            row = self._copies.get(_tarball(new.name, version))
            if row is not None and row.removed_at is not None:
                self._copies.put(msgspec.structs.replace(row, removed_at=None))

    async def evict_if_removed(self, row: CachedFile) -> bool:
        """Whether the signed lists confirm an upstream 404 for a package or API response.

        If so, evict the file. If the whole package was removed, evict its registry entry too.
        """
        name, _, rest = row.path.removeprefix("api/").removeprefix("packages/").partition("/")
        try:
            listed = await self._listed(name)
        except HubError:
            return False
        kind, _, about = rest.partition("/")
        if listed and (kind != "releases" or about.partition("/")[0] in listed):
            return False
        if not listed:
            await self._evict_package(name)
        self._mirrored.evict(row.path)
        return True

    async def _evict_package(self, name: str) -> None:
        row = self._copies.get(f"packages/{name}")
        if row is None:
            return
        try:
            package = await self._read_package(row)
        except HubError:
            structlog.get_logger().warning("package removed upstream", package=name)
        else:
            self._mark(name, {release.version for release in package.releases})
        self._mirrored.evict(row.path)

    def _mark(self, name: str, versions: Iterable[str]) -> None:
        """Mark cached tarballs as removed, and evict docs, which lock files do not refer to."""
        for version in sorted(versions):
            row = self._copies.get(_tarball(name, version))
            if row is not None and row.removed_at is None:
                self._copies.put(msgspec.structs.replace(row, removed_at=self._mirrored.now()))
            docs = f"docs/{name}-{version}.tar.gz"
            if self._copies.get(docs) is not None:
                self._mirrored.evict(docs)
            structlog.get_logger().warning(
                "release removed upstream", package=name, version=version, kept=row is not None
            )

    async def _listed(self, name: str) -> set[str]:
        """Return a package's versions from the current upstream lists; empty if it is unlisted.

        Raises HubError if the lists are unavailable or disagree, which means that one is stale.
        """
        names, versions = await self._entries("names"), await self._entries("versions")
        if (name in names) != (name in versions):
            raise BadUpstreamResponse(f"the upstream's lists disagree about {name}")
        if name not in versions:
            return set()
        (entry,) = wire.decode_versions(wire.join([versions[name]], PUBLIC)).packages
        return set(entry.versions)

    async def _entries(self, path: str) -> dict[str, bytes]:
        return await self._fetch_list(path, self._mirrored.now() - LIST_MAX_AGE)


def _tarball(name: str, version: str) -> str:
    return f"tarballs/{name}-{version}.tar"
