"""Records when a download last advanced, which distinguishes a slow one from a stalled one."""

from __future__ import annotations

import asyncio
import math
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

STEP = 4096
"""Fewer bytes are no progress: a scanning proxy trickles some while it withholds a file."""


class Progress:
    """All times are on the event loop's clock."""

    __slots__ = ("_at", "_bytes", "_followed", "is_awaited")

    def __init__(self, *, is_awaited: bool = True) -> None:
        self.is_awaited = is_awaited
        """False for a download of read-ahead, until a request joins it."""
        self._at = -math.inf
        self._bytes = 0
        self._followed: Progress | None = None

    @property
    def at(self) -> float:
        """When the download last advanced; minus infinity if it never has."""
        return self._at if self._followed is None else max(self._at, self._followed.at)

    @property
    def idle_s(self) -> float:
        """The time since the download last advanced."""
        return asyncio.get_running_loop().time() - self.at

    def count(self, size: int) -> bool:
        """Count received bytes, and return whether they advanced the download."""
        steps, self._bytes = divmod(self._bytes + size, STEP)
        if steps:
            self.advance()
        return bool(steps)

    def advance(self, ago_s: float = 0.0) -> None:
        """Record progress, which another member reports with a delay."""
        self._at = max(self._at, asyncio.get_running_loop().time() - ago_s)

    def follow(self, other: Progress) -> None:
        """From now on, also advance with the other downloads that delay this one."""
        self._at, self._followed = self.at, other

    @asynccontextmanager
    async def timeout(
        self, after_s: float, *, idle_s: float, max_s: float = math.inf
    ) -> AsyncIterator[asyncio.Timeout]:
        """Raise TimeoutError after `after_s`, unless the download advanced within `idle_s`.

        Progress extends the block to at most `max_s`.
        """
        loop = asyncio.get_running_loop()
        latest = loop.time() + max_s
        timer: asyncio.TimerHandle

        def check() -> None:
            nonlocal timer
            if (when := min(latest, self.at + idle_s)) > loop.time():
                timer = loop.call_at(when, check)
            elif not deadline.expired():
                deadline.reschedule(loop.time())

        async with asyncio.timeout(None) as deadline:
            timer = loop.call_later(max(0.0, after_s), check)
            try:
                yield deadline
            finally:
                timer.cancel()
