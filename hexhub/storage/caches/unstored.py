"""Verified files that storage has not accepted, held briefly so that clients still receive them.

Each is an open descriptor of a deleted spool file, so a crash leaves nothing behind.
"""

from __future__ import annotations

import asyncio
import os
import weakref
from collections.abc import AsyncIterator
from pathlib import Path

from hexhub.storage import Spooled

SIZE_MAX = 256 << 20
FREE_SHARE_MAX = 0.25
"""The spool shares its volume with the tables, and often with the full storage."""
FILES_MAX = 128
HELD_FOR_S = 60.0
CHUNK = 1 << 20


class OpenFile:
    """A `Blob` that remains readable after its file is moved or deleted."""

    path: Path | None = None

    def __init__(self, spooled: Spooled) -> None:
        self.size, self.checksum = spooled.size, spooled.checksum
        self._descriptor = os.open(spooled.path, os.O_RDONLY)
        # A response may still be sending it when its period ends.
        weakref.finalize(self, os.close, self._descriptor)

    def free_bytes(self) -> int:
        """Return the free space on the file's volume."""
        stats = os.fstatvfs(self._descriptor)
        return stats.f_bavail * stats.f_frsize

    async def read(self) -> bytes:
        """Read the whole file into memory."""
        return await asyncio.to_thread(self._read, 0, self.size)

    async def chunks(self, start: int, end: int) -> AsyncIterator[bytes]:
        """Stream the bytes in [start, end)."""
        for offset in range(start, end, CHUNK):
            yield await asyncio.to_thread(self._read, offset, min(CHUNK, end - offset))

    def _read(self, offset: int, size: int) -> bytes:
        return os.pread(self._descriptor, size, offset)


class UnstoredFiles:
    def __init__(self, size_max: int = SIZE_MAX) -> None:
        self._size_max = size_max
        self._held: dict[bytes, tuple[OpenFile, asyncio.TimerHandle]] = {}
        self._in_use: weakref.WeakSet[OpenFile] = weakref.WeakSet()
        """Also those that only a response still has."""

    def get(self, checksum: bytes) -> OpenFile | None:
        """Return a held file."""
        return found[0] if (found := self._held.get(checksum)) else None

    def hold(self, file: OpenFile) -> bool:
        """Hold a file in place of the oldest ones. Return False if running responses need the room."""
        self.discard(file.checksum)
        self._in_use.discard(file)
        while not self._has_room(file):
            if not self._held:
                return False
            self.discard(next(iter(self._held)))
        timer = asyncio.get_running_loop().call_later(HELD_FOR_S, self.discard, file.checksum)
        self._held[file.checksum] = (file, timer)
        self._in_use.add(file)
        return True

    def discard(self, checksum: bytes) -> None:
        """Release a file, once the responses that are sending it have ended."""
        if (found := self._held.pop(checksum, None)) is not None:
            found[1].cancel()

    def _has_room(self, file: OpenFile) -> bool:
        """A single file always fits, because it is already on the disk."""
        size = file.size + sum(each.size for each in self._in_use)
        limit = min(self._size_max, (file.free_bytes() + size) * FREE_SHARE_MAX)
        return not self._in_use or (len(self._in_use) < FILES_MAX and size <= limit)
