"""The clock of an in-process hub. It runs like the system's, and a test can advance or stop it."""

import asyncio
import time
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from hexhub.clock import Clock
from hexhub.timings import Timings
from tests.support.polling import PATIENCE_S, eventually


def quick_timings():
    """Generous timeouts, so that a busy machine fails no test, and short pauses."""
    return Timings(
        render_wait_s=PATIENCE_S,
        diff_s=PATIENCE_S,
        diff_highlight_s=PATIENCE_S,
        s3_connect_s=PATIENCE_S,
        s3_probe_s=PATIENCE_S,
        reachability_wait_s=PATIENCE_S,
        backlog_query_s=PATIENCE_S,
        backup_listing_s=PATIENCE_S,
        inline_read_s=PATIENCE_S,
        mirror_store_wait_s=PATIENCE_S,
        scan_settle_s=0,
        leave_drain_s=0,
        s3_retry_s=0.01,
        backfill_retry_s=0.1,
        backfill_retry_max_s=0.1,
        sharing_interval_s=0.1,
        sharing_retry_s=0.5,
        migration_interval_s=0.1,
        migration_poll_s=0.1,
        live_metrics_interval_s=0.01,
    )


class ManualClock(Clock):
    def __init__(self, timings=None):
        super().__init__(timings or quick_timings())
        self.moved = lambda: None
        """Called after each jump, because reader processes have their own clocks."""
        self._ahead_s = 0.0
        self._advanced_s = 0.0
        self._stopped_at = self._stopped_timestamp = None
        self._sleepers = {}

    def timestamp(self):
        return (self._stopped_timestamp or time.time()) + self._ahead_s

    def monotonic(self):
        return (self._stopped_at or time.monotonic()) + self._advanced_s

    def align(self, interval_s):
        """Tests advance the time by exact intervals."""
        return interval_s

    def now(self):
        return datetime.fromtimestamp(self.timestamp(), UTC)

    @property
    def ahead(self):
        """The offset from the system's time. Lowering it does not affect the monotonic time."""
        return timedelta(seconds=self._ahead_s)

    @ahead.setter
    def ahead(self, ahead):
        self.advance(ahead.total_seconds() - self._ahead_s)

    def advance(self, seconds):
        """Jump, as after a suspension: a periodic task becomes due once. Any thread may call it."""
        self._ahead_s += seconds
        self._advanced_s += max(seconds, 0) + 1e-6  # rounding must not leave a deadline ahead
        self._reschedule()
        self.moved()

    def stop(self):
        """From now on, only `advance` moves the time, so nothing expires on a slow machine."""
        if self._stopped_at is None:
            self._stopped_at, self._stopped_timestamp = time.monotonic(), time.time()
        self._reschedule()

    async def wait_for_sleeper(self, seconds):
        """Wait until a task is in a pause of this length, so that `advance` can end it."""

        def is_sleeping():
            now = self.monotonic()
            return any(each[2] == seconds and each[1] > now for each in self._sleepers.values())

        await eventually(is_sleeping, f"a pause of {seconds} s")

    async def sleep(self, seconds, *, wake=None):
        until = self.monotonic() + seconds
        with suppress(TimeoutError):
            async with asyncio.timeout(self._real_seconds(until)) as timeout:
                self._sleepers[timeout] = asyncio.get_running_loop(), until, seconds
                try:
                    await (wake or asyncio.Event()).wait()
                finally:
                    del self._sleepers[timeout]

    def _real_seconds(self, until):
        left = until - self.monotonic()
        return None if self._stopped_at and left > 0 else left

    def _reschedule(self):
        def reschedule(timeout, loop, until):
            if timeout in self._sleepers and not timeout.expired():
                left = self._real_seconds(until)
                timeout.reschedule(None if left is None else loop.time() + left)

        for timeout, (loop, until, _) in list(self._sleepers.items()):
            loop.call_soon_threadsafe(reschedule, timeout, loop, until)
