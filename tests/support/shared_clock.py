"""A clock that a test advances for real nodes, their reader processes and their commands.

It moves the hub's time of day, its monotonic time and its pauses, and needs no libfaketime. The
store's timers and I/O timeouts stay on real time, so a jump causes no election.
"""

import mmap
import sys
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

from hexhub import clock

WAKE_INTERVAL_S = 0.25


class SharedClock:
    """Start the nodes with `settings`."""

    def __init__(self, folder):
        folder.mkdir()
        file = folder / "offset"
        file.write_bytes(bytes(8))
        self._offset_s = _map_offset(file)
        # This runs before `python -m` adds the working directory, which selects a node's release.
        (folder / "sitecustomize.py").write_text(
            "import os, sys\nsys.path.insert(0, os.getcwd())\nimport hexhub\ndel sys.path[0]\n"
            f"from {__name__} import install\ninstall({str(file)!r})\n"
        )
        self.settings = {"PYTHONPATH": f"{folder}:{Path(__file__).parents[2]}"}

    def advance(self, duration):
        """Jump forward, and return the total offset. A periodic task becomes due once."""
        self._offset_s[0] += duration.total_seconds()
        return timedelta(seconds=self._offset_s[0])


def _map_offset(path):
    with open(path, "r+b") as file:
        return memoryview(mmap.mmap(file.fileno(), 8)).cast("d")


def install(path):
    """Make this process follow the offset in a file. Call it before the hub is imported."""
    offset_s, real_time, real_sleep = _map_offset(path), time.time, clock.Clock.sleep

    def timestamp():
        return real_time() + offset_s[0]

    async def sleep(self, seconds, *, wake=None):
        until = self.monotonic() + seconds
        while True:
            await real_sleep(self, min(until - self.monotonic(), WAKE_INTERVAL_S), wake=wake)
            if self.monotonic() >= until or (wake is not None and wake.is_set()):
                return

    clock.utc_now = lambda: datetime.fromtimestamp(timestamp(), UTC)
    clock.Clock.timestamp = staticmethod(timestamp)
    clock.Clock.monotonic = staticmethod(lambda: time.monotonic() + offset_s[0])
    clock.Clock.sleep = sleep
    if "hexhub.http.readers.process" in sys.orig_argv:  # a reader has no Clock
        time.time = timestamp
