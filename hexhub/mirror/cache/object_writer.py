"""Stores small downloaded files in batches, which share one sync and one check of the policy.

Until they are stored, files are served from memory, up to 24 MiB.
"""

from __future__ import annotations

import asyncio
from collections import deque
from contextlib import suppress
from contextvars import Context

from hexhub.errors import StorageFull
from hexhub.storage import Spooled, Storage
from hexhub.storage.backends import layers_of
from hexhub.storage.batches import BatchStorage
from hexhub.storage.disk.disk_reserve import Purpose, cache_purpose
from hexhub.storage.spool import Spool
from hexhub.timings import Timings

PENDING_MAX = 1000
PENDING_BYTES_MAX = 24 << 20
"""Limits on the files that are served from memory before they are stored."""
BATCH_MAX = 200
BATCH_BYTES_MAX = 4 << 20
UPLOADS_MAX = 16
"""Concurrent writes to a storage that has no batches, such as a bucket."""


class ObjectWriter:
    def __init__(self, storage: Storage, spool: Spool, timings: Timings) -> None:
        self._storage = storage
        self._batches = storage if isinstance(storage, BatchStorage) else None
        self._spool = spool
        self._timings = timings
        self._queue: deque[tuple[Spooled, asyncio.Future[None]]] = deque()
        self._due = asyncio.Event()
        self._writing: asyncio.Task[None] | None = None
        self._uploads = asyncio.Semaphore(UPLOADS_MAX)
        self.pending = 0
        """The number of files that are queued or being written."""
        self._pending_bytes = 0

    @property
    def is_local(self) -> bool:
        """Whether each member stores its own copy of an object."""
        return self._batches is not None

    @property
    def has_room(self) -> bool:
        """False while the storage lags behind the upstream. Clients must then wait for the write."""
        return self.pending < PENDING_MAX and self._pending_bytes < PENDING_BYTES_MAX

    async def store(self, data: bytes, checksum: bytes, *, can_wait: bool) -> None:
        """Return when an object is durable. With `can_wait`, it first waits for others to join it."""
        spooled = self._spool.small(data, checksum)
        self.pending += 1
        self._pending_bytes += spooled.size
        try:
            if self._batches is None:
                async with self._uploads:
                    await self._storage.keep(spooled)
                return
            loop = asyncio.get_running_loop()
            self._queue.append((spooled, stored := loop.create_future()))
            if not can_wait:
                self.hurry()
            if self._writing is None or self._writing.done():
                # A batch has the files of all callers, so it must not inherit this one's purpose.
                self._writing = loop.create_task(self._write(self._batches), context=Context())
            try:
                await stored
            except StorageFull:
                if cache_purpose() is Purpose.CACHE:
                    raise
                await self._storage.keep(spooled)
        finally:
            self.pending -= 1
            self._pending_bytes -= spooled.size

    async def copy_to_quorum(self, held: bytes | Spooled, checksum: bytes) -> None:
        """Make a stored object survive the loss of this node. A bucket needs no copy."""
        if (peers := layers_of(self._storage).peers) is not None:
            await peers.copy_to_quorum(
                self._spool.small(held, checksum) if isinstance(held, bytes) else held
            )

    def hurry(self) -> None:
        """Write the queued objects without waiting for more."""
        if self._queue:
            self._due.set()

    async def _write(self, storage: BatchStorage) -> None:
        while self._queue:
            with suppress(TimeoutError):
                async with asyncio.timeout(self._timings.mirror_store_delay_s):
                    await self._due.wait()
            self._due.clear()
            batch, size = list[tuple[Spooled, asyncio.Future[None]]](), 0
            while self._queue and len(batch) < BATCH_MAX and size < BATCH_BYTES_MAX:
                batch.append(self._queue.popleft())
                size += batch[-1][0].size
            self.hurry()  # the rest has already waited
            failure = None
            try:
                await storage.keep_many([spooled for spooled, _ in batch])
            except Exception as error:  # every caller must receive it
                failure = error
            for _, stored in batch:
                if stored.done():  # its caller was canceled
                    continue
                if failure is None:
                    stored.set_result(None)
                else:
                    stored.set_exception(failure)

    async def close(self) -> None:
        """Stop writing. Cancel the callers of `store` first."""
        if self._writing is not None:
            self._writing.cancel()
            await asyncio.gather(self._writing, return_exceptions=True)
