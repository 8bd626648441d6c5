"""Caches the download summaries of packages, which change only once a day, and today's counts."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import date
from typing import TYPE_CHECKING

from cachetools import LRUCache

from cluster import Change
from hexhub.domain.catalog import downloads
from hexhub.schema import Downloads

if TYPE_CHECKING:
    from cluster import Store, View

PACKAGES_MAX = 2000


class DownloadSummaries:
    """The summaries of one node. Use it on the event loop."""

    def __init__(self, store: Store) -> None:
        self._cached: LRUCache[tuple[str, ...], tuple[date, downloads.Summary]] = LRUCache(
            PACKAGES_MAX
        )
        self._day: date | None = None
        self._today: dict[tuple[str, ...], dict[str, int]] = {}
        self._unread: set[tuple[str, ...]] = set()
        """The releases whose count of today may have changed."""
        store.subscribe(self._changed)

    def get(self, view: View, repository: str, name: str, today: date) -> downloads.Summary:
        """Return a package's downloads before today. Callers must not modify the result."""
        day, summary = self._cached.get((repository, name), (None, None))
        if summary is None or day != today:
            summary = downloads.summarize(view, repository, name, today=today)
            self._cached[repository, name] = today, summary
            self._unread.update((repository, name, version) for version in summary.today)
        return summary

    def of_today(self, view: View, today: date) -> Mapping[tuple[str, ...], Mapping[str, int]]:
        """Return today's counts by package and version, for the packages that `get` has read."""
        if self._day != today:
            self._day, self._today = today, {}
        for key in self._unread:
            row = view.get(Downloads, *key, today.isoformat())
            self._today.setdefault(key[:2], {})[key[2]] = row.count if row else 0
        self._unread.clear()
        return self._today

    def _changed(self, change: Change) -> None:
        if change.keys is None:
            self._cached.clear()
            self._today.clear()
        for record, key in change.keys or ():
            if record is not Downloads:
                continue
            self._unread.add(key[:3])
            cached = self._cached.get(key[:2])
            if cached is not None and key[3] < cached[0].isoformat():
                del self._cached[key[:2]]
