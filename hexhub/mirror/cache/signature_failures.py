"""Tracks the registry files whose current upstream version fails its signature.

Unlike an outage, this does not end by itself, and the cached copy hides every later advisory. The
row of a cached file records the failure, so that it applies on all members and after a restart.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta

import msgspec
from cachetools import LRUCache

from hexhub.errors import SignatureFailure
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.schema import CachedFile

TOLERATED_FOR = timedelta(minutes=5)
REMEMBERED_MAX = 10_000


@dataclass(frozen=True, slots=True)
class _Failure:
    since: datetime
    hides_changes: bool


class SignatureFailures:
    def __init__(
        self,
        index: CacheIndex,
        validated_at: Callable[[CachedFile], datetime],
        now: Callable[[], datetime],
    ) -> None:
        self._index = index
        self._validated_at = validated_at
        self._now = now
        self._seen: LRUCache[str, _Failure] = LRUCache(REMEMBERED_MAX)
        """This node's failures, including those of uncached files."""

    def add(self, path: str, error: SignatureFailure) -> None:
        """Record a rejected download. Only the first of a series is replicated."""
        since = self.since(path) or self._now()
        self._seen[path] = _Failure(since, error.hides_changes)
        if (row := self._index.get(path)) is not None and row.signature_failed_at != since:
            self._index.put(msgspec.structs.replace(row, signature_failed_at=since))

    def end(self, path: str, checked_at: datetime) -> None:
        """End a failure, unless it began after the upstream served a valid file."""
        if path not in self._seen and path not in self._index.failing:
            return
        row = self._index.get(path)
        if row is not None and row.signature_failed_at is not None:
            if checked_at < row.signature_failed_at:
                return
            self._index.put(msgspec.structs.replace(row, signature_failed_at=None))
        self.discard(path)

    def discard(self, path: str) -> None:
        """Forget the failure of a file that is not cached."""
        self._seen.pop(path, None)

    def since(self, path: str) -> datetime | None:
        """Return when a file's failure began; None if it has none."""
        if (row := self._index.get(path)) is None:
            return seen.since if (seen := self._seen.get(path)) else None
        at = row.signature_failed_at
        return at if at is not None and at >= self._validated_at(row) else None

    def hides_changes(self, path: str) -> bool:
        """Whether the rejected version of a cached file has other content."""
        seen = self._seen.get(path)
        return seen is not None and seen.hides_changes and self.since(path) is not None

    def prevents_check(self, path: str) -> bool:
        """Whether a file's failure may have hidden a change for more than five minutes.

        The time counts from the last valid response, because an idle hub notices a failure late.
        """
        if (since := self.since(path)) is None:
            return False
        row = self._index.get(path)
        return self._now() - (self._validated_at(row) if row else since) >= TOLERATED_FOR

    def current(self) -> dict[str, datetime]:
        """Return the start of each failure, by path."""
        paths = self._index.failing.union(self._seen)
        return {path: since for path in sorted(paths) if (since := self.since(path))}

    def lasting(self) -> dict[str, datetime]:
        """Like `current`, for the failures that were first seen at least five minutes ago."""
        latest = self._now() - TOLERATED_FOR
        return {path: since for path, since in self.current().items() if since <= latest}
