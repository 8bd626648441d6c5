"""Gives each cached entry the time of its next revalidation, and examines only those that changed.

Every node schedules the entries that clients use, because the lists do not show every change. The
member that refreshes packages also schedules all others.
"""

from __future__ import annotations

import asyncio
import zlib
from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import NamedTuple

from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.complete_mode import CompleteMode
from hexhub.mirror.cache.freshness import Freshness
from hexhub.mirror.cache.policies import PEER_MAX_AGE
from hexhub.mirror.registry.list_poller import IDLE_AFTER, PACKAGES, ListPoller
from hexhub.mirror.registry.transparent_use import RELAYED_FOR
from hexhub.mirror.signatures.list_agreement import CDN_LAG, Agreement
from hexhub.schema import PUBLIC, CachedFile

UNCONFIRMED = timedelta(seconds=55)
"""For a used entry that the lists cannot confirm. Clients would wait for a copy of twice that age."""
NEXT_BUILD_WITHIN = timedelta(hours=1)
"""How long after a request that applies to an entry with advisories."""
AFTER_USE = timedelta(minutes=10)
"""A requested entry is revalidated if its last validation is older than this."""
REVALIDATE_AFTER = timedelta(minutes=50)
"""For an entry that was used within `IDLE_AFTER`. It precedes `CONFIRMS_FOR`."""
WITH_ADVISORIES = timedelta(minutes=59)
"""A complete mirror's interval for the other entries that the lists never confirm."""
RENEW_HEADER_AFTER = timedelta(hours=12)
"""For an entry that was used within `RELAYED_FOR`. hex.pm's header lasts twice as long."""
WEEK_S = 7 * 24 * 3600
BATCH_ROWS = 50


class Due(NamedTuple):
    """An entry that needs a revalidation now. The most urgent one sorts first."""

    max_age: timedelta
    """Another member's validation of this age counts, so a cluster sends no more requests."""
    checked_at: datetime
    path: str
    is_used: bool
    agreement: Agreement | None


class _Scope(NamedTuple):
    """The conditions of the last scan of all entries."""

    is_refresher: bool
    is_complete: bool
    is_offline: bool
    renews_headers: bool


class RefreshSchedule:
    def __init__(
        self, index: CacheIndex, freshness: Freshness, poller: ListPoller, mode: CompleteMode
    ) -> None:
        self._index = index
        self._freshness = freshness
        self._poller = poller
        self._mode = mode
        self._changed: set[str] = set()
        self._scope: _Scope | None = None
        self._due_at: dict[str, datetime] = {}
        """A lower bound, because a validation that finds no change is not announced."""
        self._requested_at: dict[str, datetime] = {}
        """The recent requests on this node. The tables have them only to the hour."""
        index.watchers.append(self._note_change)
        index.use_watchers.append(self._note_change)

    def _note_change(self, path: str | None) -> None:
        if path is None:
            self._scope = None
        elif self._scope is not None and path.startswith(PACKAGES):
            self._changed.add(path)

    async def update(self, now: datetime, *, is_refresher: bool) -> list[Due]:
        """Return the entries that are due."""
        requests, self._poller.requests = self._poller.requests, {}
        self._requested_at |= requests
        scope = _Scope(
            is_refresher,
            self._mode.is_active,
            self._index.is_offline(),
            self._poller.renews_headers,
        )
        if scope != self._scope:
            self._scope = scope
            self._due_at.clear()
            async for rows in self._index.batches(PACKAGES, BATCH_ROWS):
                for row in filter(self._index.is_usable, rows):
                    await self._examine(row, now)
        paths, self._changed, due = self._changed, set(), []
        paths.update(requests, (path for path, at in self._due_at.items() if at <= now))
        for count, path in enumerate(sorted(paths), 1):
            due.append(await self.examine(path, now))
            if count % BATCH_ROWS == 0:
                await asyncio.sleep(0)
        return list(filter(None, due))

    async def examine(self, path: str, now: datetime) -> Due | None:
        """Update an entry's due time, and return it if that has passed."""
        self._due_at.pop(path, None)
        if (row := self._index.get(path)) is None:
            self._requested_at.pop(path, None)
            return None
        return await self._examine(row, now)

    async def _examine(self, row: CachedFile, now: datetime) -> Due | None:
        path, scope = row.path, self._scope
        is_refresher = scope is not None and scope.is_refresher
        uses = (self._requested_at.get(path), self._index.recorded_use(path))
        used_at = max(filter(None, uses), default=None)
        is_relayed = scope and scope.renews_headers and used_at and now - used_at < RELAYED_FOR
        used_at = used_at if used_at and now - used_at < IDLE_AFTER else None
        if not (is_refresher or used_at or is_relayed):
            return None
        if (agreement := await self._poller.agreement(row)) is None:
            self._changed.add(path)
        elif held_until := self._poller.held_until(row, agreement):
            self._due_at[path] = held_until
            return None
        checked_at = self._freshness.checked_at(row)
        times = list(self._for_use(path, agreement, checked_at, used_at, now)) if used_at else []
        if is_relayed:
            # Without a copy of the header, the loss of one member in an outage would fail builds.
            lacks_header = self._freshness.headers.get(row) is None
            renew_at = now if lacks_header else checked_at + RENEW_HEADER_AFTER
            times.append((renew_at, RENEW_HEADER_AFTER))
        if is_refresher and agreement is not None:
            later = self._for_changes(row, agreement, checked_at, now)
            times += ((at, max(PEER_MAX_AGE, now - at)) for at in later)
        if times:
            self._due_at[path] = min(times)[0]
        max_age = min((age for at, age in times if at <= now), default=None)
        return None if max_age is None else Due(max_age, checked_at, path, bool(used_at), agreement)

    def _for_use(
        self,
        path: str,
        agreement: Agreement | None,
        checked_at: datetime,
        used_at: datetime,
        now: datetime,
    ) -> Iterator[tuple[datetime, timedelta]]:
        yield checked_at + REVALIDATE_AFTER, REVALIDATE_AFTER
        if (requested_at := self._requested_at.get(path)) is not None:
            if requested_at - checked_at >= AFTER_USE:
                yield requested_at, AFTER_USE
            elif now - requested_at >= NEXT_BUILD_WITHIN:
                del self._requested_at[path]
        if agreement is None or self._index.upstream != PUBLIC:  # a vendor may meter requests
            return
        is_awaited = agreement.has_advisories and now - used_at < NEXT_BUILD_WITHIN
        if is_awaited or agreement.is_young(checked_at):
            yield checked_at + UNCONFIRMED, UNCONFIRMED

    def _for_changes(
        self, row: CachedFile, agreement: Agreement, checked_at: datetime, now: datetime
    ) -> Iterator[datetime]:
        if agreement.differs:
            yield now
            return
        # Only the date in `names` shows that a release was replaced.
        if (changed_at := agreement.changed_at) and row.fetched_at < changed_at:
            yield from (at for at in (changed_at, changed_at + CDN_LAG) if checked_at < at)
        if agreement.settled_at is not None and not agreement.confirms(checked_at):
            yield agreement.settled_at
        elif self._mode.is_active and agreement.has_advisories:
            yield checked_at + WITH_ADVISORIES
        elif self._mode.is_active:
            # Each entry has its own time of the week, or those of one fill would be due together.
            elapsed_s = (checked_at.timestamp() - zlib.crc32(row.path.encode())) % WEEK_S
            yield checked_at + timedelta(seconds=WEEK_S - elapsed_s)
