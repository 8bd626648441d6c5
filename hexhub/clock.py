"""The clock of a hub: the current time, and pauses between units of work.

Expiry times, schedules and backoffs use it, so that a test can advance time instead of waiting.
A duration that is only measured, such as a latency or a time slice, uses `time.perf_counter`.

The system time remains where it is compared with something outside the hub: file times, S3's
timestamps, and the read lease that reader processes share. The store has its own timers. The event
loop's time measures the deadlines of a request, and spaces out fencing tokens.
"""

from __future__ import annotations

import asyncio
import time
from contextlib import suppress
from datetime import UTC, datetime

from hexhub.timings import Timings


def utc_now() -> datetime:
    """The system's current time."""
    return datetime.now(UTC)  # noqa: TID251 - this is hub.now


class Clock:
    """The system clock, and the timings that apply to it."""

    # The response cache reads the time for every request, so these add no call.
    timestamp = staticmethod(time.time)
    monotonic = staticmethod(time.monotonic)

    def __init__(self, timings: Timings | None = None) -> None:
        self.timings = timings or Timings()

    def now(self) -> datetime:
        """The current time in UTC. Unlike `monotonic`, it can jump."""
        return utc_now()

    def align(self, interval_s: float) -> float:
        """Round a pause of a second or more to end on a whole second, so that timers share a wakeup."""
        if interval_s < 1:
            return interval_s
        now = self.monotonic()
        return round(now + interval_s) - now

    async def sleep(self, seconds: float, *, wake: asyncio.Event | None = None) -> None:
        """Pause for this long, or until `wake` is set."""
        if wake is None:
            await asyncio.sleep(seconds)
            return
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await wake.wait()


SYSTEM_CLOCK = Clock()
"""For commands, which have no hub."""
