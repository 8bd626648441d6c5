"""Caches the blocked releases of packages."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Hashable
from dataclasses import dataclass
from datetime import datetime

from cachetools import LRUCache

from hexhub.domain.rules.release_rules import Blocked
from hexhub.runtime.single_flight import SingleFlight

VERDICTS_MAX = 50_000
"""The cache size, in releases. A single package may exceed it."""


def next_expiry(blocked: Blocked) -> datetime | None:
    """Return when the first cooldown ends; None if time unblocks no release."""
    return min((verdict.until for verdict in blocked.values() if verdict.until), default=None)


@dataclass(frozen=True, slots=True)
class _Entry:
    source: object
    until: datetime | None
    blocked: Blocked


class BlockedMemo:
    """LRU cache of blocked releases, valid until their source changes or a cooldown ends."""

    def __init__(self) -> None:
        self._entries: LRUCache[Hashable, _Entry] = LRUCache(
            VERDICTS_MAX, lambda entry: min(len(entry.blocked) + 25, VERDICTS_MAX // 2)
        )
        self._building = SingleFlight[Blocked]()

    async def get(
        self,
        key: Hashable,
        source: Hashable,
        now: datetime,
        build: Callable[[], Awaitable[Blocked]],
    ) -> Blocked:
        """Return the cached result for `source`, or build it. Concurrent callers share a build."""
        entry = self._entries.get(key)
        if entry and entry.source == source and not (entry.until and entry.until <= now):
            return entry.blocked

        async def build_and_store() -> Blocked:
            blocked = await build()
            self._entries[key] = _Entry(source, next_expiry(blocked), blocked)
            return blocked

        return await self._building.run((key, source), build_and_store)
