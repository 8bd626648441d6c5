"""Finds a page of an audit log by its number, without passing over all earlier pages each time.

Pages are numbered from the newest record, so they shift with every change. Positions counted from
the oldest record are stable, and the keys at some of them are cached as bookmarks.
"""

from __future__ import annotations

import asyncio
from bisect import bisect_left
from dataclasses import dataclass, field
from itertools import islice
from typing import TYPE_CHECKING

from cachetools import LRUCache

from cluster import Change
from hexhub.derived import table_scans
from hexhub.domain.core.audit import PER_PAGE
from hexhub.schema import AuditRecord

if TYPE_CHECKING:
    from cluster import Store, View

STRIDE = 200
"""Records between two bookmarks."""
DIRECT_PAGES = 10
"""The first pages need no bookmarks."""
LOGS_MAX = 32

Key = tuple[str, ...]


@dataclass(slots=True)
class _Bookmarks:
    keys: list[Key] = field(default_factory=list)
    """The key of the last record in each full stride, oldest first."""
    changed_from: Key | None = None
    """The lowest key that changed since `keys` was read. Clocks differ, so it can be an old one."""


class AuditPages:
    """The bookmarks of one node. A log is an index of the audit table and a value in it."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._logs: LRUCache[tuple[str, str], _Bookmarks] = LRUCache(LOGS_MAX)
        self._lock = asyncio.Lock()
        store.subscribe(self._changed)

    async def read(self, index: str, value: str, page: int) -> list[AuditRecord]:
        """Return a page of a log, newest first. The first request for a late page reads the index."""
        if page <= DIRECT_PAGES:
            with self._store.view() as view:
                skip = (page - 1) * PER_PAGE
                found = view.find(AuditRecord, index, value, reverse=True, skip=skip)
                return list(islice(found, PER_PAGE))
        async with self._lock:
            marks = self._logs.setdefault((index, value), _Bookmarks())
            if marks.changed_from is not None:
                del marks.keys[bisect_left(marks.keys, marks.changed_from) :]
                marks.changed_from = None
            records, marks.keys = await table_scans.read_in_thread(
                self._store, _read_page, index, value, page, list(marks.keys)
            )
        return records

    def _changed(self, change: Change) -> None:
        if not self._logs:
            return
        keys = [key for record, key in change.keys or () if record is AuditRecord]
        lowest = () if change.keys is None else min(keys, default=None)
        if lowest is None:
            return
        for marks in self._logs.values():
            if marks.changed_from is None or lowest < marks.changed_from:
                marks.changed_from = lowest


def _read_page(
    view: View, index: str, value: str, page: int, keys: list[Key]
) -> tuple[list[AuditRecord], list[Key]]:
    """Extend the bookmarks to the end of the log. Returns the page and the bookmarks."""

    def records(position: int, count: int) -> list[AuditRecord]:
        strides = min(position // STRIDE, len(keys))
        after = (value, *keys[strides - 1]) if strides else None
        found = view.find(AuditRecord, index, value, after=after, skip=position - strides * STRIDE)
        return list(islice(found, count))

    while last := records((len(keys) + 1) * STRIDE - 1, 1):
        keys.append((last[0].moment, last[0].by, last[0].n))
    total = len(keys) * STRIDE + len(records(len(keys) * STRIDE, STRIDE))
    stop = max(0, total - (page - 1) * PER_PAGE)
    start = max(0, stop - PER_PAGE)
    return records(start, stop - start)[::-1], keys
