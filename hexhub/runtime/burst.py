"""Detects a burst of builds on a cold cache, to which background work then yields."""

from __future__ import annotations

import asyncio
import math

from hexhub.clock import Clock

REQUESTS_MIN = 100
"""Uncached downloads in progress on one node. One build has at most 32, and needs read-ahead."""
LASTS_S = 2.0
"""Bridges the gaps in a burst, such as that between its registry entries and its tarballs."""


class Burst:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._requests = 0
        self._ends_at = -math.inf

    def count(self, change: int) -> None:
        """Add uncached downloads that have arrived, or subtract those that have ended."""
        if self._requests >= REQUESTS_MIN:
            self._ends_at = self._clock.monotonic() + LASTS_S
        self._requests += change

    @property
    def is_active(self) -> bool:
        """Whether background work should wait."""
        return self._requests >= REQUESTS_MIN or self._clock.monotonic() < self._ends_at

    async def wait(self, max_s: float, urgent: asyncio.Event) -> None:
        """Return after any burst, after `max_s`, or when `urgent` is set."""
        latest = self._clock.monotonic() + max_s
        while self.is_active and not urgent.is_set():
            if (left_s := latest - self._clock.monotonic()) <= 0:
                return
            await self._clock.sleep(min(left_s, LASTS_S / 4), wake=urgent)
