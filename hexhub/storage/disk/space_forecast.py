"""Warns before a volume fills, from its free space and its recent growth."""

from __future__ import annotations

import asyncio
import shutil
from collections import defaultdict, deque
from pathlib import Path

from hexhub.formats.text.byte_counts import size

SAMPLE_EVERY_S = 3600.0
PERIOD_S = 7 * 86400.0
GROWTH_MIN = 128 << 20
"""Assumed after a start, when the growth is unknown. It is below the room that caches leave."""
FREE_SHARE = 0.2
"""With this much free, growth such as a first import causes no warning."""


class SpaceForecast:
    """Remembers the used space of each volume for a week, in memory."""

    def __init__(self) -> None:
        self._samples = defaultdict[Path, deque[tuple[float, int]]](deque)

    async def check(self, folder: Path, now: float, *, reserve: int = 0, expected: int = 0) -> str:
        """Return a warning if the recent or `expected` growth would not fit again. Raises OSError."""
        usage, samples = await asyncio.to_thread(shutil.disk_usage, folder), self._samples[folder]
        if not samples or now - samples[-1][0] >= SAMPLE_EVERY_S:
            samples.append((now, usage.used))
        while now - samples[0][0] > PERIOD_S:
            samples.popleft()
        growth, room = usage.used - min(used for _, used in samples), max(0, usage.free - reserve)
        # A FUSE mount that reports no size gets no warning.
        if room >= min(max(growth, expected, GROWTH_MIN), usage.total * FREE_SHARE):
            return ""
        grown = f", and its volume grew by {size(growth)} within a week" if growth > room else ""
        return f"{folder} has space for only {size(room)} more{grown}"
