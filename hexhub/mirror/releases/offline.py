"""Limits the merged registry to installable releases while the mirror is offline.

A resolver picks the highest listed version, and fails if its tarball or one of its required
dependencies is not cached. A project can override a dependency, though, and Hex refuses a locked
version that the registry omits. So a release with an uncached dependency is omitted only if a
resolver can then pick a lower, complete one, and any cached version satisfies a dependency.

That needs the entries of all dependencies, so `versions` skips it for a complete mirror's packages.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Set
from dataclasses import dataclass, replace
from datetime import timedelta
from itertools import starmap
from typing import TypeAlias

from hexhub.derived import time_slices
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import HubError
from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.resource_path import entry_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.policies import CacheResult
from hexhub.mirror.cache.totals import ENTRIES, TARBALLS, CacheTotals, group_of
from hexhub.mirror.client.upstream import Upstream
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.mirror.signatures.list_entries import ListEntries
from hexhub.schema import PUBLIC

PACKAGES_PER_TURN = 200

Releases: TypeAlias = dict[str, frozenset[str]]
"""The versions with a cached tarball, lowest first, and the packages that each one requires."""


@dataclass(slots=True)
class _Package:
    """The values derived from one package's files. A change during a read orphans the object."""

    versions: list[str] | None = None
    releases: Releases | None = None
    listed: tuple[bytes, bytes] | None = None
    """Its entry in the upstream's `versions`, and that entry with only the cached releases."""


class OfflineRegistry:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        files: VerifiedFiles,
        names: PrivateNames,
        totals: CacheTotals,
    ) -> None:
        self._index = index
        self._upstream = upstream
        self._files = files
        self._names = names
        self._totals = totals
        self._packages: dict[str, _Package] = {}
        self._basis: object = None
        index.watchers.append(self._forget)
        index.use_watchers.append(self._forget)

    def _forget(self, path: str | None) -> None:
        if path is None:
            self._packages.clear()
        elif self._packages and path.startswith((ENTRIES, TARBALLS)):
            self._packages.pop(group_of(path)[1], None)

    def _package(self, name: str) -> _Package:
        # These affect every package.
        basis = self._names.changes, self._hides_unrequested
        if basis != self._basis:
            self._basis, self._packages = basis, {}
        if name not in self._packages:
            self._packages[name] = _Package()
        return self._packages[name]

    @property
    def _hides_unrequested(self) -> bool:
        return self._upstream.settings.hides_unrequested

    @property
    def revision(self) -> object:
        """A value that changes whenever the installable releases may; None while online."""
        if not self._upstream.settings.offline:
            return None
        return self._index.changes, self._names.changes, self._hides_unrequested

    async def installable(self, name: str) -> frozenset[str] | None:
        """Return the versions to offer; None if the mirror is online."""
        if not self._upstream.settings.offline:
            return None
        releases = await self._releases(name)
        if len(releases) < 2:
            return frozenset(releases)
        return _offered(releases, await self._unusable_dependencies([name]))

    async def _unusable_dependencies(self, names: Iterable[str]) -> set[str]:
        """Return the direct and indirect dependencies that have no complete release."""
        graph, pending = dict[str, Releases](), set(names)
        while pending:
            each = pending.pop()
            graph[each] = await self._releases(each)
            pending.update(set[str]().union(*graph[each].values()).difference(graph))
            if len(graph) % PACKAGES_PER_TURN == 0:
                await asyncio.sleep(0)
        unusable: set[str] = set()

        def if_incomplete(name: str) -> str | None:
            return None if any(map(unusable.isdisjoint, graph[name].values())) else name

        while found := set(
            filter(None, await time_slices.gather(map(if_incomplete, graph.keys() - unusable)))
        ):
            unusable |= found
        return unusable

    async def _releases(self, name: str) -> Releases:
        package = self._package(name)
        if package.releases is None:
            try:
                package.releases = await self._read_releases(name)
            except HubError:
                return {}
        return package.releases

    def _versions(self, name: str) -> list[str]:
        """Return the versions whose tarball may be served, except the removed ones."""
        summarized = self._totals.usable_versions(name, if_requested=self._hides_unrequested)
        if summarized is not None:
            return summarized
        package = self._package(name)
        if package.versions is None:
            rows = self._index.tarballs(name).items()
            package.versions = [version for version, row in rows if row.removed_at is None]
        return package.versions

    async def _read_releases(self, name: str) -> Releases:
        await asyncio.sleep(0)
        row, cached = self._index.get(entry_path(name)), self._index.tarballs(name)
        if row is None or not cached:
            return {}
        package = await self._files.read_package(row, remember=False)
        if self._files.facts.store.get(name).removals:  # reading the facts fills memory caches
            package = (await self._files.facts.read(name, row)).entry or package
        return {
            release.version: frozenset(
                each.package
                for each in release.dependencies
                if not each.optional
                and each.repository in (None, self._upstream.name)
                and self._names.source(each.package) is not PackageSource.HOSTED
            )
            for release in package.releases
            if release.version in cached
        }

    async def filter_index(self, path: str, entries: ListEntries) -> ListEntries:
        """Return the entries of `names` or `versions`; while offline, only installable releases."""
        if not self._upstream.settings.offline:
            return entries
        groups, hides = await self._totals.groups(TARBALLS), self._hides_unrequested
        chunks, cached = dict[str, bytes](), dict[str, list[str]]()

        def add(name: str, entry: bytes) -> None:
            if (group := groups.get(name)) is None or (hides and not group.requested_files):
                return
            if path == "names":
                chunks[name] = entry if self._versions(name) else b""
            elif group.is_transferred or (not hides and group.files > group.requested_files):
                chunks[name] = self._cached_part(name, entry)
            else:
                cached[name] = self._versions(name)

        await time_slices.gather(starmap(add, entries.pairs()))
        several = {name for name, versions in cached.items() if len(versions) > 1}
        unusable = await self._unusable_dependencies(several)
        for count, (name, versions) in enumerate(cached.items(), 1):
            offered = (
                _offered(await self._releases(name), unusable) if name in several else versions
            )
            chunks[name] = _only_versions(entries[name], set(versions).intersection(offered))
            if count % PACKAGES_PER_TURN == 0:
                await asyncio.sleep(0)
        return await self._files.on_thread(
            lambda: ListEntries(wire.join(filter(None, chunks.values()), PUBLIC))
        )

    def _cached_part(self, name: str, entry: bytes) -> bytes:
        package = self._package(name)
        if package.listed is None or package.listed[0] != entry:
            package.listed = entry, _only_versions(entry, set(self._versions(name)))
        return package.listed[1]


def short_lived(copy: CacheResult) -> CacheResult:
    """Limit how long a filtered response is cached, since it also depends on other files."""
    return replace(copy, listed=False, fresh_for=timedelta(seconds=1))


def _offered(releases: Releases, unusable: set[str]) -> frozenset[str]:
    offered, has_fallback = set(), False
    for version, required in releases.items():
        complete = required.isdisjoint(unusable)
        if complete or not has_fallback:
            offered.add(version)
        has_fallback = has_fallback or complete
    return frozenset(offered)


def _only_versions(encoded: bytes, versions: Set[str]) -> bytes:
    """Return an entry of `versions` with only these releases; empty if none is left."""
    entry = wire.decode_versions_chunk(encoded)
    indexes = [index for index, version in enumerate(entry.versions) if version in versions]
    if not indexes or len(indexes) == len(entry.versions):
        return encoded if indexes else b""
    positions = {old: new for new, old in enumerate(indexes)}
    return wire.versions_chunk(
        wire.VersionsEntry(
            entry.name,
            tuple(entry.versions[index] for index in indexes),
            tuple(positions[each] for each in entry.retired if each in positions),
            tuple(positions[each] for each in entry.with_advisories if each in positions),
        )
    )
