"""Lets a miss wait for an identical one, so that a burst of installs runs each handler once.

No result passes between requests. A request that has waited repeats the ordinary lookup, which
checks its own credential and IP address.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Hashable

WAIT_S = 0.25
"""Limits the delay that a slow upstream or client causes for other requests."""
WAITS_MAX = 2
"""Per request: once for the response, and once for its credential's grant."""


class PendingMiss:
    """A request whose handler is running, and the requests that wait for it."""

    __slots__ = ("_key", "_pending", "_timer", "_waiters")

    def __init__(self, pending: dict[Hashable, PendingMiss], key: Hashable) -> None:
        self._pending, self._key = pending, key
        self._waiters: list[Callable[[], None]] = []
        self._timer: asyncio.TimerHandle | None = None
        pending[key] = self

    def wait(self, resume: Callable[[], None]) -> None:
        """Call `resume` after the handler, or after `WAIT_S`."""
        self._waiters.append(resume)
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(WAIT_S, self.finish)

    def finish(self) -> None:
        """Resume the waiting requests. Later calls have no effect."""
        if self._pending.get(self._key) is not self:
            return
        del self._pending[self._key]
        if self._timer is not None:
            self._timer.cancel()
        for resume in self._waiters:
            asyncio.get_running_loop().call_soon(resume)
