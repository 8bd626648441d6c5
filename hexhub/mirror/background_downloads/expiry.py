"""Deletes the unrequested files that neither read-ahead nor the complete mirror needs any longer."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable
from datetime import datetime, timedelta

from hexhub.domain.operations import complete_mirror
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.complete_mode import CompleteMode
from hexhub.mirror.cache.totals import CacheTotals
from hexhub.mirror.cache.usage import IN_USE_FOR
from hexhub.mirror.registry.list_poller import PACKAGES
from hexhub.schema import CachedFile

RUN_EVERY = timedelta(days=1)
REMOVAL_GRACE = timedelta(seconds=25)
"""Another member may have served a tarball just before its removal."""


class Expiry:
    def __init__(
        self,
        index: CacheIndex,
        totals: CacheTotals,
        mode: CompleteMode,
        now: Callable[[], datetime],
    ) -> None:
        self._index = index
        self._totals = totals
        self._mode = mode
        self._now = now
        self._ran_at: datetime | None = None

    def delete_removed(self) -> None:
        """Delete the unrequested tarballs that the upstream has removed."""
        for row in filter(None, map(self._index.get_any, list(self._index.removed))):
            if row.removed_at is not None and self._now() - row.removed_at >= REMOVAL_GRACE:
                self._index.drop_unrequested(row)

    async def retain(self, selected: Iterable[str]) -> None:
        """Make read-ahead's files its own if the fill fetched them first, so that backups have them."""
        index, size = self._index, complete_mirror.BATCH_MAX
        paths = [row.path for row in map(index.get_any, selected) if row and row.is_fill]
        for start in range(0, len(paths), size):
            for path in (batch := paths[start : start + size]):
                await index.wait_until_stored(path)
            await index.commit(batch)
            await index.store.transact(complete_mirror.leave_to_read_ahead, batch)

    async def is_due(self) -> bool:
        """Whether a day has passed, or the complete mirror was turned off."""
        if self._ran_at is None or abs(self._now() - self._ran_at) >= RUN_EVERY:
            return True
        return await self._has_obsolete_fill()

    async def _has_obsolete_fill(self) -> bool:
        return not self._mode.is_enabled and (await self._totals.read()).overall.fill_files > 0

    async def run(self, selected: Container[str]) -> None:
        """Delete the expired files, except those that a walk has `selected`. Raises ClusterError."""
        await self._delete_old_records()
        if await self._has_obsolete_fill():
            await self._index.store.barrier()  # stale tables may lack the setting
        for prefix in ("tarballs/", "installs/", "builds/", PACKAGES):
            async for rows in self._index.batches(prefix, complete_mirror.BATCH_MAX):
                if self._mode.is_enabled or self._index.is_offline():
                    break
                await self._delete(rows, selected)
        self._ran_at = self._now()

    async def _delete(self, rows: list[CachedFile], selected: Container[str]) -> None:
        index, discarded, retained = self._index, list[str](), list[str]()
        await index.commit(row.path for row in rows if row.is_fill)
        for row in rows:
            if row.read_ahead_at is None:
                continue
            if row.is_fill:
                is_needed = not index.is_unrequested(row) or self._is_needed(row, selected)
                (retained if is_needed else discarded).append(row.path)
            elif self._now() - row.read_ahead_at >= IN_USE_FOR and not self._is_needed(
                row, selected
            ):
                index.drop_unrequested(row)
        if retained:
            await index.store.transact(complete_mirror.leave_to_read_ahead, retained)
        if discarded:
            await index.store.transact(complete_mirror.discard, discarded, self._now())
        await index.commit(row.path for row in rows if row.read_ahead_at)

    def _is_needed(self, row: CachedFile, selected: Container[str]) -> bool:
        if row.path in selected:
            return True
        # Only an entry reveals the removal of its tarballs.
        is_entry = row.path.startswith(PACKAGES)
        return is_entry and bool(self._index.all_tarballs(row.path.removeprefix(PACKAGES)))

    async def _delete_old_records(self) -> None:
        store, size = self._index.store, complete_mirror.EXPIRED_MAX
        with store.view() as view:
            ids = complete_mirror.expired_discards(view, self._now())
        for start in range(0, len(ids), size):
            await store.transact(complete_mirror.delete_discards, ids[start : start + size])
