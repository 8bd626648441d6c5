"""Limits concurrent upstream requests, and gives cache misses priority over revalidations."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager


class ConnectionSlots:
    """Urgent requests are admitted first, and a quarter of the slots is reserved for them.

    Without the reserve, a miss would wait for a slow revalidation before its own request starts.
    """

    def __init__(self, limit: int) -> None:
        self._limit = limit
        self._held = {True: 0, False: 0}
        self._queues: dict[bool, deque[asyncio.Future[None]]] = {True: deque(), False: deque()}

    def resize(self, limit: int) -> None:
        """Change the limit. Requests in progress keep their slots."""
        self._limit = limit
        self._admit()

    @asynccontextmanager
    async def hold(self, *, urgent: bool) -> AsyncIterator[None]:
        """Wait for a slot and hold it for the block."""
        admitted: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._queues[urgent].append(admitted)
        self._admit()
        try:
            await admitted
            yield
        finally:
            admitted.cancel()  # no effect once admitted; otherwise `_admit` skips it
            if not admitted.cancelled():
                self._held[urgent] -= 1
                self._admit()

    def _admit(self) -> None:
        shared = max(1, self._limit * 3 // 4)
        for urgent, limit in ((True, self._limit), (False, shared)):
            queue = self._queues[urgent]
            while queue and self._held[urgent] < limit and sum(self._held.values()) < self._limit:
                admitted = queue.popleft()
                if not admitted.done():
                    self._held[urgent] += 1
                    admitted.set_result(None)
