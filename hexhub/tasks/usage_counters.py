"""Tracks download counts and the last use of keys and sessions.

Each write costs a Raft log entry, so values are buffered and flushed periodically and at shutdown.
A crash loses the counts of the last five seconds.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

import structlog

from cluster import ClusterError
from hexhub.domain.accounts import sessions
from hexhub.domain.auth import keys
from hexhub.domain.catalog import downloads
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
        """Return the periodic flush task. It is shielded: canceling would count a batch twice."""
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
            while self._downloads:
                batch = dict(list(self._downloads.items())[:BATCH_MAX])
                await self._store.transact(downloads.add, batch)
                self._downloads.subtract(batch)
                for row in batch:  # other zero counts are yet to be written
                    if not self._downloads[row]:
                        del self._downloads[row]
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
