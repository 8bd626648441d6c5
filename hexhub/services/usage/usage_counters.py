"""Tracks download counts, the daily totals, and the last use of keys and sessions.

Each write costs a Raft log entry, so values are buffered and flushed periodically and at shutdown.
A crash loses the counts of the last five seconds.
"""

from __future__ import annotations

import asyncio
import secrets
from collections import Counter, defaultdict
from collections.abc import Callable
from datetime import datetime, timedelta
from itertools import count, islice
from typing import TYPE_CHECKING

import structlog

from cluster import ClusterError
from hexhub.domain.accounts import sessions
from hexhub.domain.auth import keys
from hexhub.domain.catalog import daily_usage
from hexhub.runtime.task_runner import Task
from hexhub.schema import Key, KeyUse, Release, SessionUse

if TYPE_CHECKING:
    from cluster import Store

FLUSH_EVERY_S = 5.0
KEY_USE_EVERY = timedelta(minutes=5)
BATCH_MAX = 200
"""Rows per transaction. With the longest keys, these take half of the size limit."""
WAITING_MAX = 50_000
USER_AGENT_LENGTH_MAX = 255


class UsageCounters:
    """The usage buffer of one node. A crash loses at most the last few seconds."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self._downloads: Counter[tuple[str, str, str, str]] = Counter()
        self._days: defaultdict[str, daily_usage.Counts] = defaultdict(daily_usage.Counts)
        self._writer, self._numbers = secrets.token_hex(8), count()
        self._unconfirmed: daily_usage.Batch | None = None
        """A batch that may have committed, so it must be repeated unchanged."""
        self._uses: dict[str, KeyUse] = {}
        self._flushing = asyncio.Lock()
        self._session_uses: dict[str, SessionUse] = {}
        self.sources: list[Callable[[], None]] = []
        """Callbacks that add external counts before each flush."""

    def download(self, release: Release, now: datetime) -> None:
        """Count one download of a tarball."""
        self.downloads(release.repository, release.package, release.version, now, 1)

    def downloads(
        self, repository: str, package: str, version: str, now: datetime, times: int
    ) -> None:
        """Count several downloads of a tarball. Zero only marks the release as in use."""
        row = (repository, package, version, now.date().isoformat())
        if row in self._downloads or len(self._downloads) < WAITING_MAX:
            self._downloads[row] += times

    def add_to_total(self, name: str, now: datetime, amount: int, package: str = "") -> None:
        """Increase a daily total, and with `package` the downloads of that public package."""
        counts = self._days[now.date().isoformat()]
        counts.totals[name] += amount
        if package and (package in counts.packages or len(counts.packages) < WAITING_MAX):
            counts.packages[package] += amount

    def key_use(self, key: Key, now: datetime, ip: str, user_agent: str) -> None:
        """Record the use of a key, at most every five minutes."""
        if key.lookup in self._uses or len(self._uses) >= WAITING_MAX:
            return
        with self._store.view() as view:
            last = view.get(KeyUse, key.lookup)
        if last is None or now - last.used_at >= KEY_USE_EVERY:
            self._uses[key.lookup] = KeyUse(
                lookup=key.lookup,
                used_at=now,
                ip=ip,
                user_agent=user_agent[:USER_AGENT_LENGTH_MAX],
            )

    def session_use(self, session: str, now: datetime, ip: str, user_agent: str) -> None:
        """Record the use of a session, at most every five minutes, for LRU session eviction."""
        if session in self._session_uses or len(self._session_uses) >= WAITING_MAX:
            return
        with self._store.view() as view:
            last = view.get(SessionUse, session)
        if last is None or now - last.used_at >= KEY_USE_EVERY:
            self._session_uses[session] = SessionUse(
                session=session,
                used_at=now,
                ip=ip,
                user_agent=user_agent[:USER_AGENT_LENGTH_MAX],
            )

    def task(self) -> Task:
        """Return the periodic flush task. It is shielded, so that a shutdown awaits its batch."""
        return Task("usage_counters", lambda: asyncio.shield(self._flush()), FLUSH_EVERY_S)

    async def flush(self) -> None:
        """Write the counts now. If that fails, they are retained for the next flush."""
        try:
            await self._flush()
        except ClusterError as error:
            structlog.get_logger().warning("usage counters were not written", error=str(error))

    async def _flush(self) -> None:
        async with self._flushing:
            for collect in self.sources:
                collect()
            await self._write_unconfirmed()
            # Counts that arrive meanwhile wait, or steady traffic would cause continuous writes.
            releases = Counter(row[3] for row in self._downloads)
            for day in sorted({*releases, *self._days}):
                for _ in range(0, max(releases[day], 1), BATCH_MAX):
                    self._unconfirmed = self._take_batch(day)
                    await self._write_unconfirmed()
            while self._uses:
                uses = list(self._uses.values())[:BATCH_MAX]
                await self._store.transact(keys.record_uses, uses)
                for use in uses:
                    del self._uses[use.lookup]
            while self._session_uses:
                seen = list(self._session_uses.values())[:BATCH_MAX]
                await self._store.transact(sessions.record_uses, seen)
                for session_use in seen:
                    del self._session_uses[session_use.session]

    def _take_batch(self, day: str) -> daily_usage.Batch:
        rows = list(islice((row for row in self._downloads if row[3] == day), BATCH_MAX))
        releases = {row: self._downloads.pop(row) for row in rows}
        counts = self._days.pop(day, daily_usage.Counts())
        return daily_usage.Batch(self._writer, next(self._numbers), day, counts, releases)

    async def _write_unconfirmed(self) -> None:
        if self._unconfirmed is not None:
            await self._store.transact(daily_usage.add, self._unconfirmed)
            self._unconfirmed = None
