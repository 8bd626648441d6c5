"""Lets a miss wait for an identical one, so that a burst of installs runs each handler once.

No result passes between requests. A request that has waited repeats the ordinary lookup, which
checks its own credential and IP address.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Hashable

WAIT_S = 10.0
"""For all waits of a request, from its arrival. Its own handler would only join the same fetch."""
SENDING_WAIT_S = 0.25
"""Limits the delay that a slow client causes for other requests."""
WAITS_MAX = 2
"""Per request: once for the response, and once for its credential's grant."""


class PendingMiss:
    """A request whose handler is running, and the requests that wait for it."""

    __slots__ = ("_count", "_key", "_pending", "_timer", "_until", "_waiters")

    def __init__(
        self, pending: dict[Hashable, PendingMiss], key: Hashable, count: Callable[[int], None]
    ) -> None:
        """`count` receives each change in the number of these requests."""
        self._pending, self._key, self._count = pending, key, count
        self._waiters: list[Callable[[], None]] = []
        self._timer: asyncio.TimerHandle | None = None
        self._until = float("inf")
        pending[key] = self
        count(1)

    def wait(self, resume: Callable[[], None], until: float) -> None:
        """Call `resume` after the handler, or at the latest when the loop's time is `until`."""
        self._waiters.append(resume)
        self._count(1)
        self._end_by(until)

    def begin_sending(self) -> None:
        """From now on, only the first request's client can delay the others."""
        self._end_by(asyncio.get_running_loop().time() + SENDING_WAIT_S)

    def _end_by(self, until: float) -> None:
        if self._timer is not None and until < self._until:
            self._timer.cancel()
            self._timer = None
        self._until = min(self._until, until)
        if self._timer is None and self._waiters:
            self._timer = asyncio.get_running_loop().call_at(self._until, self.finish)

    def finish(self) -> None:
        """Resume the waiting requests. Later calls have no effect."""
        if self._pending.get(self._key) is not self:
            return
        del self._pending[self._key]
        self._count(-1 - len(self._waiters))
        if self._timer is not None:
            self._timer.cancel()
        for resume in self._waiters:
            asyncio.get_running_loop().call_soon(resume)
