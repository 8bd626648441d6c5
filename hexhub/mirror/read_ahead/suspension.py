"""Reports why read-ahead caches no new releases, and for how long that has lasted."""

from __future__ import annotations

import math
from collections.abc import Callable
from datetime import datetime, timedelta

from hexhub.mirror.background_downloads.queue import DownloadQueue
from hexhub.mirror.client.upstream import Upstream

DEGRADED_AFTER = timedelta(days=1)


class Suspension:
    def __init__(
        self, upstream: Upstream, queue: DownloadQueue, now: Callable[[], datetime]
    ) -> None:
        self._upstream = upstream
        self._queue = queue
        self._now = now
        self._found: tuple[datetime, str] | None = None

    @property
    def reason(self) -> str | None:
        """None if read-ahead works, or is disabled."""
        if not self._queue.has_read_ahead:
            return None
        lack = self._queue.space.lack(is_fill=False, counts_for_quota=True)
        if lack == "volume":
            return "the volume is full; free some space"
        if lack and math.isfinite(self._queue.space.quota.used):
            return "the files in use fill the cache's quota; raise it, or evict files"
        return self._upstream.background_obstacle()

    def track(self) -> None:
        """Note whether read-ahead is suspended. An offline or paused mirror is intentional."""
        reason = None if self._upstream.settings.offline else self.reason
        since = self._found[0] if self._found else self._now()
        self._found = (since, reason) if reason else None

    @property
    def lasting(self) -> tuple[datetime, str] | None:
        """The start and the current reason of a suspension that has lasted a day on this node."""
        found = self._found
        return found if found and self._now() - found[0] >= DEGRADED_AFTER else None
