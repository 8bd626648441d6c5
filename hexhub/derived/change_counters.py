"""Change counters in memory that all processes of a node share, and until when its lease is valid.

Only the main process writes. A value made from rows is kept together with the counters of that
moment, and is valid while they stay the same: a counter moves before anyone learns that a change
was applied. Each is one aligned word, so no process reads half of it.
"""

from __future__ import annotations

import mmap
import os
import tempfile
import threading
import time
from collections.abc import Iterable

EVERYTHING, NETWORKS, LEASE = range(3)
"""Three counters of their own: for changes that may matter to
everything, for address rules, and the lease.
"""
FIRST = 8
SLOTS = 1 << 16
SIZE = 8 * (FIRST + SLOTS)

Stamp = tuple[tuple[int, int], ...]
"""Counters by their place, and the values they had."""


class ChangeCounters:
    """The counters. `fd` is the shared memory of another process; without it new memory is made."""

    def __init__(self, fd: int | None = None) -> None:
        self.fd = _memory() if fd is None else fd
        self._map = mmap.mmap(self.fd, SIZE)
        self.words = memoryview(self._map).cast("Q")
        self._lock = threading.Lock()

    def move(self, places: Iterable[int]) -> None:
        """Move counters, from any thread of the main process."""
        with self._lock:
            for place in places:
                self.words[place] += 1

    def number(self, place: int) -> int:
        return self.words[place]

    def stamp(self, places: Iterable[int]) -> Stamp:
        """The current values, to be taken before reading the rows that they stand for."""
        return tuple([(place, self.words[place]) for place in places])

    def holds(self, stamp: Stamp) -> bool:
        """Whether none of these counters has moved."""
        words = self.words
        for place, number in stamp:  # noqa: SIM110 - a generator would cost more than the rest
            if words[place] != number:
                return False
        return True

    def set_lease(self, seconds: float) -> None:
        """Allow reads with credentials to be answered without the
        leader for so many seconds; 0 ends it.
        """
        until = time.monotonic_ns() + int(seconds * 1e9) if seconds > 0 else 0
        self.words[LEASE] = until

    def lease_valid(self) -> bool:
        """Whether the lease is valid. All processes of a machine share one monotonic clock."""
        return time.monotonic_ns() < self.words[LEASE]

    def close(self) -> None:
        self.words.release()
        self._map.close()
        os.close(self.fd)


def place(*parts: str) -> int:
    """The counter for a name. Two names may share one, and then change together."""
    return FIRST + hash(parts) % SLOTS


def _memory() -> int:
    if hasattr(os, "memfd_create"):
        fd = os.memfd_create("hexhub-change-counters", os.MFD_CLOEXEC)
    else:
        with tempfile.TemporaryFile() as file:
            fd = os.dup(file.fileno())
    os.ftruncate(fd, SIZE)
    return fd
