"""Records when each cached entry needs a revalidation, and examines only the entries that changed."""

from __future__ import annotations

import asyncio
import zlib
from datetime import datetime, timedelta

from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.complete_mode import CompleteMode
from hexhub.mirror.cache.freshness import Freshness
from hexhub.mirror.registry.list_poller import PACKAGES, ListPoller
from hexhub.mirror.signatures.list_agreement import Agreement
from hexhub.mirror.signatures.verification import REVERTIBLE
from hexhub.schema import CachedFile

WITH_ADVISORIES = timedelta(minutes=59)
"""A complete mirror's interval for the entries that the lists never confirm."""
WEEK_S = 7 * 24 * 3600
BATCH_ROWS = 50


class RefreshSchedule:
    def __init__(
        self, index: CacheIndex, freshness: Freshness, poller: ListPoller, mode: CompleteMode
    ) -> None:
        self._index = index
        self._freshness = freshness
        self._poller = poller
        self._mode = mode
        self._changed: set[str] = set()
        self._scope: tuple[bool, bool, bool] | None = None
        """Whether the last scan was for the refreshing member, a complete mirror and a pause."""
        self._due_at: dict[str, datetime] = {}
        """A lower bound, because a validation that finds no change is not announced."""
        self.young: set[str] = set()
        """Paths of the entries that had a replaceable release when they were examined."""
        index.watchers.append(self._note_change)

    def _note_change(self, path: str | None) -> None:
        if path is None:
            self._scope = None
        elif self._scope is not None and path.startswith(PACKAGES):
            self._changed.add(path)

    async def update(self, now: datetime, *, is_refresher: bool) -> dict[str, datetime]:
        """Return the entries that are due, and since when. Other members track only young ones."""
        scope = (is_refresher, self._mode.is_active, self._index.is_offline())
        if scope != self._scope:
            self._scope = scope
            self._due_at.clear()
            self.young.clear()
            async for rows in self._index.batches(PACKAGES, BATCH_ROWS):
                for row in filter(self._index.is_usable, rows):
                    await self._examine(row, now)
        paths, self._changed = self._changed, set()
        paths.update(path for path, at in self._due_at.items() if at <= now)
        for count, path in enumerate(sorted(paths), 1):
            await self.examine(path, now)
            if count % BATCH_ROWS == 0:
                await asyncio.sleep(0)
        return {path: at for path in paths if (at := self._due_at.get(path)) and at <= now}

    async def examine(self, path: str, now: datetime) -> bool:
        """Update an entry's records, and return whether it is due."""
        self._due_at.pop(path, None)
        self.young.discard(path)
        return (row := self._index.get(path)) is not None and await self._examine(row, now)

    async def _examine(self, row: CachedFile, now: datetime) -> bool:
        path, is_refresher = row.path, bool(self._scope and self._scope[0])
        if not (is_refresher or now - row.fetched_at < REVERTIBLE):
            return False
        if (agreement := await self._poller.agreement(row)) is None:
            self._changed.add(path)
            return False
        checked_at = self._freshness.checked_at(row)
        if now - row.fetched_at < REVERTIBLE and agreement.is_young(checked_at):
            self.young.add(path)
        at = self._next(row, agreement, checked_at, now)
        if at is not None and is_refresher:
            self._due_at[path] = at
        return at is not None and at <= now

    def _next(
        self, row: CachedFile, agreement: Agreement, checked_at: datetime, now: datetime
    ) -> datetime | None:
        if agreement.differs:
            return self._poller.held_until(row, agreement) or now
        if agreement.settled_at is not None and not agreement.confirms(checked_at):
            return agreement.settled_at
        if not (self._scope and self._scope[1]):  # the mirror is not complete
            return None
        if agreement.settled_at is None:
            return checked_at + WITH_ADVISORIES
        # Each entry has its own time of the week, or those of one fill would all be due together.
        elapsed_s = (checked_at.timestamp() - zlib.crc32(row.path.encode())) % WEEK_S
        return checked_at + timedelta(seconds=WEEK_S - elapsed_s)
