"""Caches the sorted releases of large packages, so that a request does not read all of them.

A change rereads only the changed rows.
"""

from __future__ import annotations

from bisect import bisect_left
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

from cachetools import LRUCache

from cluster import Change
from hexhub.domain.catalog import packages, registry
from hexhub.domain.core import provenance
from hexhub.formats.version import SortKey, sort_key
from hexhub.schema import Release

if TYPE_CHECKING:
    from cluster import Store, View

CACHED_FROM = 30
"""Reading fewer releases is too cheap to cache."""
RELEASES_MAX = 20_000
"""Cached releases of all packages, about 2 KB each. A single package may exceed it."""


class ReleaseList:
    """The releases of a package, newest first. Callers share the lists and must not modify them."""

    def __init__(self, newest_first: list[Release]) -> None:
        self.all = newest_first

    @cached_property
    def latest(self) -> Release | None:
        """The newest stable release, else the newest."""
        return packages.latest(self.all)

    @cached_property
    def with_docs(self) -> ReleaseList:
        """The releases that have documentation."""
        return ReleaseList([each for each in self.all if each.docs_checksum is not None])

    @cached_property
    def without_ci(self) -> frozenset[str]:
        """The versions published without CI after an earlier one was published with it."""
        return provenance.versions_without_ci(self.all)

    @cached_property
    def _positions(self) -> dict[str, int]:
        return {each.version: at for at, each in enumerate(self.all)}

    def find(self, version: str | None) -> Release | None:
        """Return the release with this version, or the latest for None."""
        if version is None:
            return self.latest
        at = self._positions.get(version)
        return None if at is None else self.all[at]

    def before(self, release: Release) -> Release | None:
        """Return the next older release."""
        at = self._positions[release.version] + 1
        return self.all[at] if at < len(self.all) else None


@dataclass(slots=True)
class _Entry:
    releases: ReleaseList
    index: int
    """The list includes every change up to this log index, once `changed` is reread."""
    changed: set[str] = field(default_factory=set)


class ReleaseLists:
    """The release lists of one node. Use it on the event loop."""

    def __init__(self, store: Store) -> None:
        self._entries: LRUCache[tuple[str, str], _Entry] = LRUCache(
            RELEASES_MAX, lambda entry: min(len(entry.releases.all), RELEASES_MAX // 2)
        )
        store.subscribe(self._changed)

    def get(self, view: View, repository: str, name: str) -> ReleaseList:
        """Return a package's releases, including every change that this node has acknowledged."""
        key = repository, name
        entry = self._entries.get(key)
        if entry is None:
            found = ReleaseList(registry.sorted_releases(view, *key)[::-1])
            entry = _Entry(found, view.applied)
        elif not entry.changed:
            return entry.releases
        else:
            del self._entries[key]
            entry = _Entry(_reread(view, key, entry), entry.index)
        if len(entry.releases.all) >= CACHED_FROM:
            self._entries[key] = entry
        return entry.releases

    def get_exact(self, view: View, repository: str, name: str) -> ReleaseList:
        """Like `get`, but also include changes that are visible before their notification."""
        found = self.get(view, repository, name)
        if entry := self._entries.get((repository, name)):
            count, newest = view.revision(Release, repository, name)
            if count != len(found.all) or newest > entry.index:
                del self._entries[repository, name]
                return self.get(view, repository, name)
        return found

    def _changed(self, change: Change) -> None:
        if change.keys is None:
            self._entries.clear()
        for record, key in change.keys or ():
            if record is Release and (entry := self._entries.get((key[0], key[1]))):
                entry.changed.add(key[2])
                entry.index = max(entry.index, change.index)


def _reread(view: View, key: tuple[str, str], entry: _Entry) -> ReleaseList:
    ascending = entry.releases.all[::-1]
    for version in entry.changed:
        at = bisect_left(ascending, (sort_key(version), version), key=_order)
        if at < len(ascending) and ascending[at].version == version:
            del ascending[at]
        if (row := view.get(Release, *key, version)) is not None:
            ascending.insert(at, row)
    return ReleaseList(ascending[::-1])


def _order(release: Release) -> tuple[SortKey, str]:
    return sort_key(release.version), release.version
