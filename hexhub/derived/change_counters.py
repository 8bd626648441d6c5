"""Change counters and the read lease deadline, in memory shared by a node's processes.

Only the main process writes. A cached value stores the counters it was built under, and is valid
while they are unchanged. A counter is incremented before its change is acknowledged. Each counter
is one aligned word, so reads are never torn.
"""

from __future__ import annotations

import mmap
import os
import threading
import time
import weakref
from collections.abc import Iterable
from datetime import datetime

from hexhub.derived import shared_memory

EVERYTHING, NETWORKS, LEASE, UPSTREAM_LISTS = range(4)
"""Reserved slots: global changes, IP address rules, the lease deadline, and the time of the last
poll of the upstream's lists."""
FIRST = 8
SLOTS = 1 << 16
SIZE = 8 * (FIRST + SLOTS)

Stamp = tuple[tuple[int, int], ...]
"""Pairs of a counter's slot and its value at one point in time."""


class ChangeCounters:
    """Maps the shared memory in `fd`, or creates new shared memory if `fd` is None."""

    def __init__(self, fd: int | None = None) -> None:
        self.fd = _memory() if fd is None else fd
        self._map = mmap.mmap(self.fd, SIZE)
        self.words = memoryview(self._map).cast("Q")
        self._lock = threading.Lock()
        # Caches may read the counters after their hub has closed, so it cannot close them itself.
        self._close_file = weakref.finalize(self, os.close, self.fd)

    def increment(self, places: Iterable[int]) -> None:
        """Increment counters. Safe on any thread of the main process."""
        with self._lock:
            for place in places:
                self.words[place] += 1

    def number(self, place: int) -> int:
        """Return the current value of the counter in slot `place`."""
        return self.words[place]

    def stamp(self, places: Iterable[int]) -> Stamp:
        """Snapshot counters. Call this before reading the rows that they cover."""
        return tuple([(place, self.words[place]) for place in places])

    def is_current(self, stamp: Stamp) -> bool:
        """Whether every counter in the stamp is unchanged."""
        words = self.words
        for place, number in stamp:  # noqa: SIM110 - a generator would cost more than the rest
            if words[place] != number:
                return False
        return True

    def set_time(self, place: int, at: datetime) -> None:
        """Store a time in a reserved slot, in Unix milliseconds."""
        self.words[place] = int(at.timestamp() * 1000)

    def set_lease(self, seconds: float) -> None:
        """Allow authenticated reads without contacting the leader. 0 revokes the lease."""
        until = time.monotonic_ns() + int(seconds * 1e9) if seconds > 0 else 0
        self.words[LEASE] = until

    def lease_valid(self) -> bool:
        """Whether the lease is valid. All processes of a machine share one monotonic clock."""
        return time.monotonic_ns() < self.words[LEASE]

    def close(self) -> None:
        self.words.release()
        self._map.close()
        self._close_file()


def slot_for(*parts: str) -> int:
    """Return the counter slot for a key. A collision only causes extra invalidations."""
    return FIRST + hash(parts) % SLOTS


def _memory() -> int:
    fd = shared_memory.create("hexhub-change-counters")
    os.ftruncate(fd, SIZE)
    return fd
