"""Makes the complete mirror's files required while an offline hub serves them.

Backups, migrations and replication may omit a file with `is_fill`, because the mirror can download
it again. An offline hub cannot, so it marks these files like imported ones until it reconnects.
"""

from __future__ import annotations

from hexhub.domain.operations import complete_mirror
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.totals import CacheTotals
from hexhub.mirror.client.upstream import Upstream


class OfflineFill:
    def __init__(self, upstream: Upstream, index: CacheIndex, totals: CacheTotals) -> None:
        self._upstream = upstream
        self._index = index
        self._totals = totals

    @property
    def is_offline(self) -> bool:
        """Whether the node is configured as offline. A pause is temporary, and does not count."""
        return self._upstream.settings.offline and not self._upstream.settings.paused

    async def update(self) -> None:
        """Change the rows that do not match the node's mode. Raises ClusterError."""
        counts, retain = (await self._totals.read()).overall, self.is_offline
        if retain and not self._upstream.settings.complete:
            return
        if counts.retained_fill_files == (counts.fill_files if retain else 0):
            return
        async for rows in self._index.batches(size=complete_mirror.BATCH_MAX):
            if paths := [row.path for row in rows if complete_mirror.needs_change(row, retain)]:
                await self._index.store.transact(complete_mirror.set_retained, paths, retain)
