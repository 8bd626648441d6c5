"""Buffers a node's downloads, and writes them to the history in the background."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable
from datetime import datetime
from itertools import islice
from typing import TYPE_CHECKING, Any, TypeVar

from hexhub.domain.catalog import download_history
from hexhub.formats.repository.download_events import (
    IP_LENGTH_MAX,
    DownloadedRelease,
    Downloader,
    DownloadEvent,
)
from hexhub.runtime.task_runner import Task

if TYPE_CHECKING:
    from cluster import Store

T = TypeVar("T")

FLUSH_EVERY_S = 5.0
BATCH_MAX = 100
"""Rows per transaction. With the longest names, these take under half of the size limit."""
PAIRS_MAX = 250_000
VALUES_MAX = 20_000
"""Distinct credentials, releases and IP addresses in a buffer."""
WRITTEN_MAX = 50_000


class DownloadBuffer:
    """Unwritten downloads, oldest day first. Pairs share their values, which saves most memory."""

    def __init__(self) -> None:
        self.size = 0
        self._groups: dict[tuple[str, Downloader], dict[DownloadedRelease, str]] = {}
        self._values: dict[Any, Any] = {}

    def add(self, day: str, event: DownloadEvent) -> bool:
        """Store a download. Returns False if it is new and the buffer is full."""
        downloader, release, ip = event
        is_known = release in self._groups.get((day, downloader), ())
        if self.size >= PAIRS_MAX or len(self._values) + len(self._groups) >= VALUES_MAX:
            return is_known
        group = self._groups.setdefault((day, downloader), {})
        group[self._intern(release)] = self._intern(ip[:IP_LENGTH_MAX])
        if not is_known:
            self.size += 1
        return True

    def _intern(self, value: T) -> T:
        shared: T = self._values.setdefault(value, value)
        return shared

    def next_batch(self) -> tuple[str, list[DownloadEvent]]:
        """Return a day and some of its downloads. The buffer must not be empty."""
        oldest_day = next(iter(self._groups))[0]
        events = (
            (downloader, release, ip)
            for (day, downloader), group in self._groups.items()
            if day == oldest_day
            for release, ip in group.items()
        )
        return oldest_day, list(islice(events, BATCH_MAX))

    def remove(self, day: str, events: list[DownloadEvent]) -> None:
        """Delete a batch that was written."""
        for downloader, release, _ in events:
            group = self._groups[day, downloader]
            del group[release]
            if not group:
                del self._groups[day, downloader]
        self.size -= len(events)
        # A busy buffer is never empty. The few remaining pairs retain their own values.
        if self.size < VALUES_MAX // 10:
            self._values.clear()


class DownloadRecorder:
    """Accepts downloads without I/O, and retains them until they are written."""

    def __init__(self, store: Store, now: Callable[[], datetime]) -> None:
        self._store = store
        self._now = now
        self._buffer = DownloadBuffer()
        self._dropped: Counter[str] = Counter()
        self._written: set[int] = set()
        """Hashes of recently written downloads, so that repeating one costs no table lookup."""
        self._flushing = asyncio.Lock()
        self.sources: list[Callable[[], tuple[list[DownloadEvent], int]]] = []
        """Callbacks that return the arguments of `add` for the response cache's hits."""

    def add(self, events: Iterable[DownloadEvent], dropped: int = 0) -> None:
        """Buffer today's downloads, and count those that the caller had no room for."""
        day = self._now().date().isoformat()
        for event in events:
            if _fingerprint(day, event) not in self._written and not self._buffer.add(day, event):
                dropped += 1
        if dropped:
            self._dropped[day] += dropped

    def task(self) -> Task:
        """Return the periodic flush task. It is separate, so a backlog delays no usage counter."""
        return Task("download_history", self.flush, FLUSH_EVERY_S)

    async def flush(self) -> None:
        """Write the buffer. Raises ClusterError; writing a download twice has no effect."""
        async with self._flushing:
            for collect in self.sources:
                self.add(*collect())
            for day, dropped in list(self._dropped.items()):
                await self._store.transact(download_history.record_gap, day, dropped)
                self._dropped -= Counter({day: dropped})
            # Later downloads wait for the next run, or each would get its own transaction.
            remaining = self._buffer.size
            while remaining > 0:
                remaining -= await self._write_batch()

    async def _write_batch(self) -> int:
        day, events = self._buffer.next_batch()
        await self._store.transact(download_history.record, day, events)
        self._buffer.remove(day, events)
        if len(self._written) >= WRITTEN_MAX:
            self._written.clear()
        self._written.update(_fingerprint(day, event) for event in events)
        await asyncio.sleep(0)  # a transaction without writes does not yield
        return len(events)

    def forget_written(self) -> None:
        """Check the table again for each download, because today's rows may have been deleted."""
        self._written.clear()


def _fingerprint(day: str, event: DownloadEvent) -> int:
    return hash((day, event[0], event[1]))
