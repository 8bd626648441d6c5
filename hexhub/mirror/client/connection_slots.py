"""Limits concurrent upstream requests, and gives cache misses priority over revalidations."""

from __future__ import annotations

import asyncio
import heapq
import itertools
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Literal, TypeAlias, get_args

from hexhub.mirror.client.progress import Progress

Lane: TypeAlias = Literal["urgent", "large archive", "archive", "background", "read-ahead", "fill"]
"""In the order of admission."""
FILL_MAX = 6
"""One member fills. With a poll and a revalidation, the cluster then has eight connections."""


@dataclass(slots=True)
class Slot:
    lane: Lane


class ConnectionSlots:
    """Urgent requests are admitted first, and each other lane leaves some of the slots free.

    Otherwise, a miss would wait for a slow revalidation or archive before its own request starts.
    An archive's slot moves to the large ones when its response shows its size, and those leave
    some slots to the other archives.
    Read-ahead and the fill wait while half of all slots are in use. The fill also shrinks to one
    connection while a client may be waiting for the upstream.
    """

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._held = dict.fromkeys(get_args(Lane), 0)
        self._queues = {
            lane: list[tuple[int, int, asyncio.Future[None]]]() for lane in get_args(Lane)
        }
        self._arrivals = itertools.count()
        self.queue = Progress()
        """Advances when a request that had to wait receives a slot."""

    def resize(self, limit: int) -> None:
        """Change the limit. Requests in progress keep their slots."""
        self._limit = limit
        self._admit()

    def size(self, lane: Lane) -> int:
        """Return a lane's limit."""
        if lane == "archive":
            return self.size("large archive") + self._limit // 8 - self._held["large archive"]
        if lane == "fill":
            is_awaited = any(self._held[each] for each in ("urgent", "large archive", "archive"))
            return 1 if is_awaited else max(1, FILL_MAX - self._held["read-ahead"])
        return self._limit if lane == "urgent" else max(1, self._limit * 3 // 4)

    def is_full(self, lane: Lane) -> bool:
        """Whether a request would wait for the others in its lane."""
        return self._held[lane] >= self.size(lane)

    def move(self, slot: Slot, lane: Lane) -> bool:
        """Move a held slot to a lane unless that is full. Return whether the slot is in it."""
        if slot.lane != lane and not self.is_full(lane):
            self._held[slot.lane] -= 1
            self._held[lane] += 1
            slot.lane = lane
        return slot.lane == lane

    @asynccontextmanager
    async def hold(self, lane: Lane, priority: int = 0) -> AsyncIterator[Slot]:
        """Wait for a slot and hold it for the block. In a lane, a lower `priority` goes first."""
        admitted: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        heapq.heappush(self._queues[lane], (priority, next(self._arrivals), admitted))
        self._admit()
        slot = Slot(lane)
        try:
            if not admitted.done():
                await admitted
                self.queue.advance()
            yield slot
        finally:
            admitted.cancel()  # no effect once admitted; otherwise `_admit` skips it
            if not admitted.cancelled():
                self._held[slot.lane] -= 1
                self._admit()

    def _admit(self) -> None:
        for lane, queue in self._queues.items():
            if not queue:
                continue
            limit = self.size(lane)
            total = max(1, self._limit // 2) if lane in ("read-ahead", "fill") else self._limit
            while queue and self._held[lane] < limit and sum(self._held.values()) < total:
                *_, admitted = heapq.heappop(queue)
                if not admitted.done():
                    self._held[lane] += 1
                    admitted.set_result(None)
