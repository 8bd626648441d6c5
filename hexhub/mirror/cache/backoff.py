"""Delays the next attempt for a file that failed in the background."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from datetime import datetime, timedelta

from cachetools import LRUCache

RETRY_MIN = timedelta(seconds=25)
RETRY_MAX = timedelta(hours=6)
FILES_MAX = 10_000


def retry_time(since: datetime, now: datetime) -> datetime:
    """Wait as long as the file has been failing, which doubles the delay without a counter."""
    return now + min(max(now - since, RETRY_MIN), RETRY_MAX)


class Backoff:
    def __init__(self, now: Callable[[], datetime]) -> None:
        self._now = now
        self._failures = LRUCache[Hashable, tuple[datetime, datetime]](FILES_MAX)

    def waits_until(self, file: Hashable) -> datetime | None:
        """Return the time of a file's next attempt; None if it may start now."""
        found = self._failures.get(file)
        return found[1] if found and self._now() < found[1] else None

    def record_failure(self, file: Hashable) -> datetime:
        """Return the time of the next attempt. An earlier failure that was not retried is forgotten."""
        now, (since, retry_at) = self._now(), self._failures.get(file, (None, None))
        if since is None or retry_at is None or abs(now - retry_at) > RETRY_MAX:
            since = now
        self._failures[file] = (since, retry_at := retry_time(since, now))
        return retry_at

    def clear(self, file: Hashable) -> None:
        """Forget a file's failures."""
        self._failures.pop(file, None)
