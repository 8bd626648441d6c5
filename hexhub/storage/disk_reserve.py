"""Keeps copies of objects from filling the disk of the data directory.

That disk holds the Raft log, and a node exits if it cannot append to the log.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from cluster.files import free_bytes
from hexhub.clock import SYSTEM_CLOCK, Clock
from hexhub.errors import StorageFull

HEADROOM = 16 << 20
"""Copies that can wait stop this far above the reserve, so that the node still accepts writes."""
MEASUREMENT_S = 0.5
"""How long a measurement of the free space is used."""


class DiskReserve:
    """Admits writes while `size` bytes remain free on the disk of `folder`; all without a folder."""

    def __init__(
        self, folder: Path | None = None, size: int = 0, clock: Clock = SYSTEM_CLOCK
    ) -> None:
        self._clock = clock
        self._folder = folder
        self._size = size
        self._free = 0
        """The free bytes at the last measurement, less the writes that were completed since."""
        self._writing = 0
        self._written = 0
        self._expires_at = 0.0

    @asynccontextmanager
    async def claim(
        self, size: int, *, headroom: bool = False, for_read: bool = False
    ) -> AsyncIterator[None]:
        """Set `size` bytes aside while the block writes them. Raises StorageFull.

        Reads continue on a full disk, so a write that one needs may use half of the reserve.
        """
        if self._folder is None:
            yield
            return
        needed = (
            (self._size // 2 if for_read else self._size) + size + (HEADROOM if headroom else 0)
        )
        if self._free - self._writing < needed or self._clock.monotonic() >= self._expires_at:
            await self._measure(self._folder)
        if self._free - self._writing < needed:
            raise StorageFull(
                "no space left on the server's disk: the data directory is nearly full; "
                "free some space"
            )
        self._writing += size
        try:
            yield
        finally:
            self._writing -= size
            self._written += size
            self._free -= size

    async def _measure(self, folder: Path) -> None:
        before = self._written
        free = await asyncio.to_thread(free_bytes, folder)
        self._free = free - (self._written - before)
        self._expires_at = self._clock.monotonic() + MEASUREMENT_S
