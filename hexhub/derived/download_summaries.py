"""Caches the download summaries of packages, which change only once a day."""

from __future__ import annotations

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
        store.subscribe(self._changed)

    def get(self, view: View, repository: str, name: str, today: date) -> downloads.Summary:
        """Return a package's downloads before today. Callers must not modify the result."""
        day, summary = self._cached.get((repository, name), (None, None))
        if summary is None or day != today:
            summary = downloads.summarize(view, repository, name, today=today)
            self._cached[repository, name] = today, summary
        return summary

    def _changed(self, change: Change) -> None:
        if change.keys is None:
            self._cached.clear()
        for record, key in change.keys or ():
            cached = self._cached.get(key[:2]) if record is Downloads else None
            if cached is not None and key[3] < cached[0].isoformat():
                del self._cached[key[:2]]
