"""Limits the merged registry to installable releases while the mirror is offline.

A resolver picks the highest listed version, and fails if its tarball or one of its required
dependencies is not cached. A project can override a dependency, though, and Hex refuses a locked
version that the registry omits. So a release with an uncached dependency is omitted only if a
resolver can then pick a lower, complete one, and any cached version satisfies a dependency.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import replace
from datetime import timedelta
from typing import TypeAlias

from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import HubError
from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.resource_path import entry_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.policies import CacheResult
from hexhub.mirror.client.upstream import Upstream
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.mirror.signatures.list_entries import ListEntries
from hexhub.schema import PUBLIC

TARBALLS = "tarballs/"

Releases: TypeAlias = dict[str, frozenset[str]]
"""The versions with a cached tarball, lowest first, and the packages that each one requires."""


class OfflineRegistry:
    def __init__(
        self, upstream: Upstream, index: CacheIndex, files: VerifiedFiles, names: PrivateNames
    ) -> None:
        self._index = index
        self._upstream = upstream
        self._files = files
        self._names = names
        self._known: tuple[object, dict[str, Releases]] = (None, {})

    @property
    def revision(self) -> object:
        """A value that changes whenever the installable releases may; None while online."""
        if not self._upstream.settings.offline:
            return None
        return self._index.changes, self._names.changes

    async def installable(self, name: str) -> frozenset[str] | None:
        """Return the versions to offer; None if the mirror is online."""
        if not self._upstream.settings.offline:
            return None
        releases = await self._releases(name)
        if len(releases) < 2:
            return frozenset(releases)
        unusable = await self._unusable_dependencies(name)
        offered, has_fallback = set(), False
        for version, required in releases.items():
            complete = required.isdisjoint(unusable)
            if complete or not has_fallback:
                offered.add(version)
            has_fallback = has_fallback or complete
        return frozenset(offered)

    async def _unusable_dependencies(self, name: str) -> set[str]:
        """Return the direct and indirect dependencies that have no complete release."""
        graph, pending = dict[str, Releases](), {name}
        while pending:
            each = pending.pop()
            graph[each] = await self._releases(each)
            pending |= set[str]().union(*graph[each].values()) - graph.keys()
        unusable: set[str] = set()
        while found := {
            each
            for each in graph.keys() - unusable
            if not any(required.isdisjoint(unusable) for required in graph[each].values())
        }:
            unusable |= found
        return unusable

    async def _releases(self, name: str) -> Releases:
        if self._known[0] != self.revision:
            self._known = (self.revision, {})
        known = self._known[1]  # discarded if the revision changes during the read
        if name not in known:
            try:
                known[name] = await self._read_releases(name)
            except HubError:
                return {}
        return known[name]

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
        cached: dict[str, set[str]] = {}
        async for rows in self._index.batches(TARBALLS):
            for row in rows:
                file = row.path.removeprefix(TARBALLS).removesuffix(".tar")
                name, _, version = file.partition("-")
                if name in entries and row.removed_at is None and self._index.is_usable(row):
                    cached.setdefault(name, set()).add(version)
        for name, versions in cached.items():
            if path == "versions" and len(versions) > 1:
                versions.intersection_update(await self.installable(name) or ())
                await asyncio.sleep(0)

        def build() -> ListEntries:
            if path == "names":
                return ListEntries(wire.join((entries[name] for name in cached), PUBLIC))
            return ListEntries(wire.join(_only_versions(entries, cached).values(), PUBLIC))

        return await self._files.on_thread(build)


def short_lived(copy: CacheResult) -> CacheResult:
    """Limit how long a filtered response is cached, since it also depends on other files."""
    return replace(copy, listed=False, fresh_for=timedelta(seconds=1))


def _only_versions(entries: Mapping[str, bytes], wanted: dict[str, set[str]]) -> dict[str, bytes]:
    filtered = {}
    for name, versions in wanted.items():
        (entry,) = wire.decode_versions(wire.join([entries[name]], PUBLIC)).packages
        indexes = [index for index, version in enumerate(entry.versions) if version in versions]
        positions = {old: new for new, old in enumerate(indexes)}
        if indexes:
            filtered[name] = wire.versions_chunk(
                wire.VersionsEntry(
                    name,
                    tuple(entry.versions[index] for index in indexes),
                    tuple(positions[each] for each in entry.retired if each in positions),
                    tuple(positions[each] for each in entry.with_advisories if each in positions),
                )
            )
    return filtered
