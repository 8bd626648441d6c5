"""Delays the next attempt for a file that failed in the background."""

from __future__ import annotations

from collections.abc import Callable, Hashable
from datetime import datetime, timedelta
from typing import NamedTuple

from cachetools import LRUCache

RETRY_MIN = timedelta(seconds=25)
RETRY_MAX = timedelta(hours=6)
FILES_MAX = 10_000


def retry_time(since: datetime, now: datetime) -> datetime:
    """Wait as long as the file has been failing, which doubles the delay without a counter."""
    return now + min(max(now - since, RETRY_MIN), RETRY_MAX)


class Retry(NamedTuple):
    """The next attempt, the sum of the delays up to it, and the last error."""

    at: datetime
    waited: timedelta
    reason: str


class Backoff:
    """Counts only its own delays, so that an outage without attempts does not lengthen the next."""

    def __init__(self, now: Callable[[], datetime]) -> None:
        self._now = now
        self._failures = LRUCache[Hashable, Retry](FILES_MAX)

    def pending(self, file: Hashable) -> Retry | None:
        """Return a file's next attempt; None if it may start now."""
        found = self._failures.get(file)
        return found if found and self._now() < found.at else None

    def record_failure(self, file: Hashable, reason: str = "") -> Retry:
        """Return the next attempt. An earlier failure that was not retried is forgotten."""
        now, last = self._now(), self._failures.get(file)
        waited = last.waited if last and abs(now - last.at) <= RETRY_MAX else timedelta()
        at = retry_time(now - waited, now)
        self._failures[file] = retry = Retry(at, waited + (at - now), reason)
        return retry

    def clear(self, file: Hashable) -> None:
        """Forget a file's failures."""
        self._failures.pop(file, None)
