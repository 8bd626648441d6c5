"""Caches the sorted releases of large packages, so that a request does not read all of them.

A change rereads only the changed rows. A large read runs on a thread.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

from cachetools import LRUCache

from cluster import Change
from hexhub.derived import table_scans, time_slices
from hexhub.domain.catalog import packages, registry
from hexhub.domain.core import provenance
from hexhub.formats.packages.version import SortKey, sort_key
from hexhub.runtime.single_flight import SingleFlight
from hexhub.schema import Package, Release

if TYPE_CHECKING:
    from cluster import Store, View

CACHED_FROM = 30
"""Reading fewer releases is too cheap to cache."""
THREAD_FROM = 500
"""Reading this many releases takes about 10 ms."""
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
    def build_tools(self) -> Counter[str]:
        """The number of releases that support each build tool."""
        return Counter(tool for each in self.all for tool in each.build_tools)

    @cached_property
    def required(self) -> Counter[str]:
        """The number of releases that require each `repository/package`."""
        return Counter(name for each in self.all for name in each.required)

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
    changed_at: int
    """The log index of the last change that the list includes, once `changed` is reread."""
    changed: set[str] = field(default_factory=set)


class ReleaseLists:
    """The release lists of one node. Use it on the event loop."""

    def __init__(self, store: Store) -> None:
        self._entries: LRUCache[tuple[str, str], _Entry] = LRUCache(
            RELEASES_MAX, lambda entry: min(len(entry.releases.all), RELEASES_MAX // 2)
        )
        self._store = store
        self._loading = SingleFlight[None]()
        store.subscribe(self._changed)

    async def get(self, repository: str, name: str) -> ReleaseList:
        """Return a package's releases, including every change that this node has acknowledged."""
        return await time_slices.read_one(self._store, self.get_in_slice, repository, name)

    def get_in_slice(self, view: View, repository: str, name: str) -> ReleaseList:
        """Like `get`, for a step of `time_slices` or `PerPackage`. Raises NotLoaded."""
        key = repository, name
        if view.get(Package, *key) is None:  # any rows are being moved or removed
            self._entries.pop(key, None)
            return ReleaseList([])
        entry = self._entries.get(key)
        if entry is not None and not entry.changed:
            return entry.releases
        unread = view.count(Release, *key) if entry is None else len(entry.changed)
        if unread >= THREAD_FROM:
            raise time_slices.NotLoaded(lambda: self._loading.run(key, lambda: self._load(key)))
        if entry is not None:
            del self._entries[key]  # its size changes
            entry = _Entry(_reread(view, key, entry), entry.changed_at)
        else:
            entry = _read(view, key)
            if len(entry.releases.all) < CACHED_FROM:
                return entry.releases
        self._entries[key] = entry
        return entry.releases

    async def _load(self, key: tuple[str, str]) -> None:
        changes: list[Change] = []
        unsubscribe = self._store.subscribe(changes.append)
        try:
            entry = await table_scans.read_in_thread(self._store, _read, key)
        finally:
            unsubscribe()
        # The list is empty if the package was moved or removed in the meantime.
        if entry.releases.all and all(change.keys is not None for change in changes):
            self._entries[key] = entry
            for change in changes:
                self._changed(change)
        else:
            self._entries.pop(key, None)

    def revision(self, view: View, repository: str, name: str) -> tuple[int, int]:
        """Like `View.revision`, but for the result of `get_in_slice`, which may lag behind the view."""
        entry = self._entries.get((repository, name))
        if entry is None:
            return view.revision(Release, repository, name)
        return len(self.get_in_slice(view, repository, name).all), entry.changed_at

    def _changed(self, change: Change) -> None:
        if change.keys is None:
            self._entries.clear()
        for record, key in change.keys or ():
            if record is Release and (entry := self._entries.get((key[0], key[1]))):
                entry.changed.add(key[2])
                entry.changed_at = max(entry.changed_at, change.index)


def _read(view: View, key: tuple[str, str]) -> _Entry:
    found = ReleaseList(registry.sorted_releases(view, *key)[::-1])
    is_cached = len(found.all) >= CACHED_FROM
    return _Entry(found, view.revision(Release, *key)[1] if is_cached else 0)


def _reread(view: View, key: tuple[str, str], entry: _Entry) -> ReleaseList:
    ascending = entry.releases.all[::-1]
    removed, added = ReleaseList([]), ReleaseList([])
    for version in entry.changed:
        at = bisect_left(ascending, (sort_key(version), version), key=_order)
        if at < len(ascending) and ascending[at].version == version:
            removed.all.append(ascending.pop(at))
        if (row := view.get(Release, *key, version)) is not None:
            ascending.insert(at, row)
            added.all.append(row)
    updated = ReleaseList(ascending[::-1])
    updated.build_tools = entry.releases.build_tools + added.build_tools - removed.build_tools
    updated.required = entry.releases.required + added.required - removed.required
    return updated


def _order(release: Release) -> tuple[SortKey, str]:
    return sort_key(release.version), release.version
