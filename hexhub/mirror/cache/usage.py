"""Decides which packages and files are *in use*.

A file is in use for 90 days after a client's request or an import, and for as long as it is marked
as prefetched. A package is in use if its entry or one of its tarballs is. The import of a complete
mirror does not count.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta

from hexhub.derived import table_scans
from hexhub.domain.operations import cached_files
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.totals import ENTRIES, TARBALLS, CacheTotals
from hexhub.schema import CachedFile, PrefetchedFile

IN_USE_FOR = timedelta(days=90)


class Usage:
    def __init__(self, index: CacheIndex, totals: CacheTotals, now: Callable[[], datetime]) -> None:
        self._index = index
        self._totals = totals
        self._now = now

    async def packages(self) -> set[str]:
        """Return the names of the packages in use. This reads no row of a cached file."""
        index, since = self._index, self._now() - IN_USE_FOR
        marks = await table_scans.collect_rows(index.store, PrefetchedFile, index.upstream)
        return {row.package for row in marks}.union(
            await self._totals.requested_since(ENTRIES, since),
            await self._totals.requested_since(TARBALLS, since),
        )

    def versions(self, name: str) -> list[str]:
        """Return a package's releases in use, or else its most recently requested one.

        A client with its own copy of a tarball requests only the entry.
        """
        rows = self._index.tarballs(name)
        times = {each: at for each, row in rows.items() if (at := self.last_request(row))}
        latest = max(times.values(), default=None)
        return [each for each, at in times.items() if at == latest or self.includes(rows[each])]

    def includes(self, row: CachedFile) -> bool:
        """Whether an archive is in use."""
        if (at := self.last_request(row)) is None:
            return False
        if self._now() - at < IN_USE_FOR:
            return True
        with self._index.store.view() as view:
            return cached_files.prefetch_mark(view, self._index.upstream, row.path) is not None

    def last_request(self, row: CachedFile) -> datetime | None:
        """Return when an archive was last requested; None if it never was."""
        return cached_files.last_request(row, self._index.recorded_use(row.path))
