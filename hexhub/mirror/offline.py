"""Limits the merged registry to installable releases while the mirror is offline.

A resolver picks the highest listed version, and fails if its tarball cannot be fetched.
Dependencies are not considered, since a project can override them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import replace
from datetime import timedelta
from itertools import islice, takewhile
from typing import TYPE_CHECKING

from hexhub.formats import registry as wire
from hexhub.mirror.file_cache import CacheResult
from hexhub.mirror.list_entries import ListEntries
from hexhub.schema import PUBLIC, CachedFile, UpstreamRemoval

if TYPE_CHECKING:
    from hexhub.mirror.mirror import Mirror

TARBALLS = "tarballs/"
ROWS_AT_ONCE = 500


def installable(mirror: Mirror, package: wire.RegistryPackage) -> frozenset[str] | None:
    """Return the versions that can be installed offline; None if the mirror is online."""
    if not mirror.upstream.settings.offline:
        return None
    prefix = f"{TARBALLS}{package.name}-"
    with mirror.copies.store.view() as view:
        rows = takewhile(lambda row: row.path.startswith(prefix), mirror.copies.scan(view, prefix))
        cached = {row.path.removeprefix(prefix).removesuffix(".tar") for row in rows}
    listed = mirror.releases.without_removed(package)
    return frozenset(each.version for each in listed if each.version in cached)


def short_lived(copy: CacheResult) -> CacheResult:
    """Limit how long a filtered response is cached, since it also depends on the tarballs."""
    return replace(copy, listed=False, fresh_for=timedelta(seconds=1))


def revision(mirror: Mirror) -> object:
    """Return a value that changes whenever the result of `filter_index` may."""
    if not mirror.upstream.settings.offline:
        return None
    with mirror.copies.store.view() as view:
        return view.revision(CachedFile), view.revision(UpstreamRemoval)


async def filter_index(mirror: Mirror, path: str, entries: ListEntries) -> ListEntries:
    """Return the entries of `names` or `versions`; while offline, only installable releases."""
    if not mirror.upstream.settings.offline:
        return entries
    cached: dict[str, set[str]] = {}
    after = TARBALLS
    while True:
        with mirror.copies.store.view() as view:
            found = mirror.copies.scan(view, after)
            rows = list(
                islice(takewhile(lambda row: row.path.startswith(TARBALLS), found), ROWS_AT_ONCE)
            )
        if not rows:
            break
        after = rows[-1].path
        for row in rows:
            name, _, version = row.path.removeprefix(TARBALLS).removesuffix(".tar").partition("-")
            if name in entries and row.removed_at is None:
                cached.setdefault(name, set()).add(version)
        await asyncio.sleep(0)

    def build() -> ListEntries:
        if path == "names":
            return ListEntries(wire.join((entries[name] for name in cached), PUBLIC))
        return ListEntries(wire.join(_only_versions(entries, cached).values(), PUBLIC))

    return await mirror.verified.on_thread(build)


def _only_versions(entries: Mapping[str, bytes], wanted: dict[str, set[str]]) -> dict[str, bytes]:
    filtered = {}
    for name, versions in wanted.items():
        (entry,) = wire.decode_versions(wire.join([entries[name]], PUBLIC)).packages
        kept = [index for index, version in enumerate(entry.versions) if version in versions]
        positions = {old: new for new, old in enumerate(kept)}
        if kept:
            filtered[name] = wire.versions_chunk(
                wire.VersionsEntry(
                    name,
                    tuple(entry.versions[index] for index in kept),
                    tuple(positions[each] for each in entry.retired if each in positions),
                    tuple(positions[each] for each in entry.with_advisories if each in positions),
                )
            )
    return filtered
