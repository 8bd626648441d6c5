"""Decides which writes may use the remaining space of a volume.

The data directory's volume holds the Raft log, and a node exits if it cannot append to the log. On
every volume, caching stops first, so that publishing continues. Disposable data is evicted before
a write is refused. `data_directory.py` lists the writers.
"""

from __future__ import annotations

import asyncio
import math
import shutil
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import (
    AbstractAsyncContextManager,
    AbstractContextManager,
    asynccontextmanager,
    contextmanager,
)
from contextvars import ContextVar
from enum import IntEnum
from pathlib import Path
from typing import NamedTuple

from cluster.files import free_bytes
from hexhub.clock import SYSTEM_CLOCK, Clock
from hexhub.errors import StorageFull
from hexhub.formats.text import byte_counts
from hexhub.runtime.single_flight import SingleFlight
from hexhub.storage import Spooled

HEADROOM = 16 << 20
"""Copies that can wait stop this far above the reserve, so that the node still accepts writes."""
PUBLISHING_ROOM_MAX = 256 << 20
"""The space that caches leave for publishing. On a small volume, it is a quarter."""
FILL_HEADROOM_MAX = 5 << 30
"""The space that a complete mirror leaves for the packages in use. On a small volume, it is a tenth."""
NEARLY_FULL_MAX = 1 << 30
"""A volume is nearly full this far above the caching pause. On a small volume, it is a tenth."""
MEASUREMENT_S = 0.5
"""How long a measurement of the free space is used."""


class CacheRoom(NamedTuple):
    """The bytes until caching pauses, and how many of them a complete mirror's fill must leave."""

    free: float
    headroom: int


UNLIMITED = CacheRoom(math.inf, 0)


class Purpose(IntEnum):
    """Why an object is written. A later purpose must leave more space."""

    PUBLISH = 0
    COPY = 1
    """A copy of a hosted object, one that a replica needs for a read, or a prefetched file."""
    CACHED_COPY = 2
    """It has more room than CACHE, so that members with equal disks store the same objects."""
    CACHE = 3


class Disposable(NamedTuple):
    """Data in the data directory that the node can rebuild."""

    evict: Callable[[int], Awaitable[None]]
    """Deletes at least this many bytes, if it has them."""
    evicted_for: Purpose
    """The last purpose that is worth the cost of rebuilding it."""
    size: Callable[[], int] = lambda: 0
    """The bytes that count as free space. Only data that is evicted for every purpose has them."""


_cache_purpose = ContextVar("cache_purpose", default=Purpose.CACHE)


def cache_purpose() -> Purpose:
    """Return the purpose of the files that the current task caches."""
    return _cache_purpose.get()


def caching_on_request() -> AbstractContextManager[None]:
    """Let an operator's command, and the downloads that it starts, cache files during a pause."""
    return _caching_as(Purpose.COPY)


def updating_registry() -> AbstractContextManager[None]:
    """Let registry updates use half of the room for publishing, or a pause would freeze them."""
    return _caching_as(min(cache_purpose(), Purpose.CACHED_COPY))


@contextmanager
def _caching_as(purpose: Purpose) -> Iterator[None]:
    token = _cache_purpose.set(purpose)
    try:
        yield
    finally:
        _cache_purpose.reset(token)


class DiskReserve:
    """The volume of `folder`, where `size` bytes stay free. Without a folder, it admits all."""

    def __init__(
        self, folder: Path | None = None, size: int = 0, clock: Clock = SYSTEM_CLOCK
    ) -> None:
        self._clock = clock
        self._folder = folder
        self._size = size
        self._data_volume = self
        """Every object passes through the spool or the journal in the data directory."""
        self._volumes = {folder.stat().st_dev: self} if folder else {}
        self._total = 0
        self._free = 0
        """The free bytes at the last measurement, less the writes that were completed since."""
        self._writing = 0
        self._written = 0
        self._expires_at = 0.0
        self._measuring = SingleFlight[None]()  # a hung volume blocks only one thread
        self._disposables: list[Disposable] = []
        self._evicting = asyncio.Lock()

    def register(self, disposable: Disposable) -> None:
        """Evict this data when a write needs its space."""
        self._disposables.append(disposable)
        self._disposables.sort(key=lambda each: each.evicted_for, reverse=True)

    def for_folder(self, folder: Path) -> DiskReserve:
        """Return this node's reserve for the volume of an existing directory."""
        volumes, device = self._data_volume._volumes, folder.stat().st_dev
        if device not in volumes:
            volumes[device] = DiskReserve(folder, 0, self._clock)
            volumes[device]._data_volume = self._data_volume
        return volumes[device]

    def claim_spooled(
        self, objects: Sequence[Spooled], purpose: Purpose
    ) -> AbstractAsyncContextManager[None]:
        """Like `claim`, for objects that are in memory or in the spool."""
        in_files = sum(each.size for each in objects if each.data is None)
        return self.claim(sum(each.size for each in objects), purpose, in_spool=in_files)

    @asynccontextmanager
    async def claim(
        self, size: int, purpose: Purpose = Purpose.PUBLISH, *, in_spool: int = 0
    ) -> AsyncIterator[None]:
        """Set `size` bytes aside while the block writes them. Raises StorageFull, OSError.

        `in_spool` of them are already in the data directory.
        """
        if self._data_volume is self:
            async with self._set_aside(size, purpose, in_spool):
                yield
            return
        async with (
            self._data_volume._set_aside(size, min(purpose, Purpose.COPY), in_spool),
            self._set_aside(size, purpose, 0),
        ):
            yield

    async def admit(self, size: int, purpose: Purpose) -> None:
        """Like `claim`, for one piece of a stream that is written next."""
        async with self.claim(size, purpose):
            pass

    def room(self, purpose: Purpose) -> float:
        """The bytes that a purpose could use after an eviction, as of the last measurement."""
        if not self._total:
            return math.inf
        return self._free - self._writing + self._evictable() - self._needed(0, purpose)

    async def measure(self) -> None:
        """Measure the free space. Raises OSError."""
        if self._folder is not None:
            await self._measuring.run(None, self._measure)

    async def evict_if_full(self) -> None:
        """Make room for the writers that claim none, such as the Raft log. Raises OSError."""
        await self.measure()
        await self._evict(0, Purpose.PUBLISH, 0)

    async def is_caching_paused(self) -> bool:
        """Whether even the smallest file would not be cached now. Raises OSError."""
        await self.measure()
        if self._data_volume is not self:
            await self._data_volume.measure()
        return min(self.room(Purpose.CACHE), self._data_volume.room(Purpose.COPY)) < 0

    async def cache_room(self) -> CacheRoom:
        """Measure the space for mirror files. Raises OSError."""
        is_paused = await self.is_caching_paused()
        if not (is_paused or self._total):
            return UNLIMITED
        free = 0 if is_paused else self.room(Purpose.CACHE)
        return CacheRoom(free, min(FILL_HEADROOM_MAX, self._total // 10))

    async def space_warning(self, evictable: int = 0) -> str | None:
        """Describe a nearly full volume. A cache frees `evictable` bytes itself. Raises OSError."""
        room = await self.cache_room()
        if room.free + evictable > min(NEARLY_FULL_MAX, self._total // 10):
            return None
        left = byte_counts.size(max(0, self._free + self._evictable() - self._size))
        return f"{self._folder} has space for only {left} more above its reserve"

    @asynccontextmanager
    async def _set_aside(self, size: int, purpose: Purpose, written: int) -> AsyncIterator[None]:
        if self._folder is not None:
            is_outdated = written or self._clock.monotonic() >= self._expires_at
            if is_outdated or not self._admits(size, purpose, written):
                await self.measure()
            if not self._admits(size, max(purpose, Purpose.COPY), written):
                await self._evict(size, purpose, written)
        if not self._admits(size, purpose, written):
            raise StorageFull(f"no space left on the server's disk: {self._describe(purpose)}")
        size -= written
        self._writing += size
        try:
            yield
        finally:
            self._writing -= size
            self._written += size
            self._free -= size

    async def _evict(self, size: int, purpose: Purpose, written: int) -> None:
        """Evict for a write, and for the headroom that its transaction needs afterward."""
        async with self._evicting:
            for each in self._disposables:
                needed = self._needed(size, max(purpose, Purpose.COPY))
                # Data that cannot be rebuilt in the headroom is not deleted merely to restore it.
                if each.evicted_for <= (Purpose.PUBLISH if size else Purpose.COPY):
                    needed -= HEADROOM // 2
                missing = needed - (self._free - self._writing + written)
                # During a caching pause, every download would otherwise empty the other caches.
                is_futile = purpose > Purpose.COPY and missing > self._evictable()
                if self._total and missing > 0 and purpose <= each.evicted_for and not is_futile:
                    await each.evict(missing)
                    self._measuring.forget(None)
                    await self.measure()

    def _evictable(self) -> int:
        return sum(each.size() for each in self._disposables)

    def _admits(self, size: int, purpose: Purpose, written: int) -> bool:
        if not self._total:  # some FUSE mounts report no size
            return True
        return self._free - self._writing + written >= self._needed(size, purpose)

    def _needed(self, size: int, purpose: Purpose) -> int:
        for_copies = self._size + HEADROOM if self._size else 0
        room = min(PUBLISHING_ROOM_MAX, max(0, self._total - for_copies) // 4)
        needed = {
            Purpose.PUBLISH: self._size + size,
            Purpose.COPY: for_copies + size,
            Purpose.CACHED_COPY: for_copies + room // 2 + size,
            # The last file may cross the limit, so the free space alone shows that it was reached.
            Purpose.CACHE: for_copies + room + max(0, size - room // 4),
        }
        return needed[purpose]

    def _describe(self, purpose: Purpose) -> str:
        if purpose > Purpose.COPY:
            return "caching is paused to leave room for publishing; free some space"
        volume = "the data directory" if self._data_volume is self else "the storage volume"
        return f"{volume} is nearly full; free some space"

    async def _measure(self) -> None:
        folder, before = self._folder, self._written
        assert folder is not None
        free, self._total = await asyncio.to_thread(
            lambda: (free_bytes(folder), shutil.disk_usage(folder).total)
        )
        self._free = free - (self._written - before)
        self._expires_at = self._clock.monotonic() + MEASUREMENT_S
