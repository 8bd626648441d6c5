"""Buffers a git process's output in a temporary file, which clients read at their own pace."""

from __future__ import annotations

import asyncio
import os
import tempfile
import threading
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing, suppress
from pathlib import Path
from typing import IO

from hexhub.errors import StorageFull
from hexhub.mirror.sources.git_program import PIECE
from hexhub.storage.disk.disk_reserve import DiskReserve, Purpose


class SharedOutput:
    """The output is a file, followed by a tail in memory. A short output needs no file.

    Without disk space, the producer waits until every reader has received the tail. It first
    awaits `before_pacing`.
    """

    def __init__(
        self,
        chunks: AsyncGenerator[bytes, None],
        folder: Path,
        reserve: DiskReserve,
        before_pacing: Callable[[], Awaitable[None]],
    ) -> None:
        self._before_pacing = before_pacing
        self._folder = folder
        self._reserve = reserve
        self._file: IO[bytes] | None = None
        self._is_closed = False
        self._file_lock = threading.Lock()  # the thread of a canceled task may still be running
        self._tail = bytearray()
        self._tail_at = 0
        self._positions: dict[object, int] = {}
        self._changed = asyncio.Event()
        self._has_gap = False
        """Whether some output was sent without being stored."""
        self._producer = asyncio.create_task(self._produce(chunks))
        self._producer.add_done_callback(lambda _: self._notify())

    @property
    def is_shareable(self) -> bool:
        """Whether a new reader would receive the whole output."""
        has_failed = self._producer.done() and (
            self._producer.cancelled() or self._producer.exception() is not None
        )
        return not (self._has_gap or self._is_closed or has_failed)

    async def read(self) -> AsyncGenerator[bytes, None]:
        """Yield the output, or raise its error. The last reader stops the producer."""
        reader = object()
        position = self._positions[reader] = 0
        try:
            while True:
                if position < self._tail_at:
                    size = min(PIECE, self._tail_at - position)
                    chunk = await asyncio.to_thread(self._read, position, size)
                elif not (chunk := bytes(self._tail[position - self._tail_at :])):
                    if self._producer.done():
                        self._producer.result()
                        return
                    await self._changed.wait()
                    continue
                position = self._positions[reader] = position + len(chunk)
                if self._has_gap:
                    self._notify()
                yield chunk
        finally:
            del self._positions[reader]
            self._notify()
            if not self._positions:
                await self._close()

    async def _produce(self, chunks: AsyncGenerator[bytes, None]) -> None:
        async with aclosing(chunks):
            async for chunk in chunks:
                self._tail += chunk
                self._notify()
                if len(self._tail) >= PIECE:
                    await self._release_tail()

    async def _release_tail(self) -> None:
        end = self._tail_at + len(self._tail)
        if not (self._has_gap or await self._store_tail()):
            self._has_gap = True
            await self._before_pacing()
        if self._has_gap:
            await self._until(lambda: all(each == end for each in self._positions.values()))
        self._tail, self._tail_at = bytearray(), end

    async def _store_tail(self) -> bool:
        with suppress(StorageFull, OSError):
            # A file that is being read cannot be evicted, so it must leave room for publishing.
            async with self._reserve.claim(len(self._tail), Purpose.CACHED_COPY):
                await asyncio.to_thread(self._append, self._tail)
            return True
        return False

    async def _until(self, condition: Callable[[], bool]) -> None:
        while not condition():
            await self._changed.wait()

    def _notify(self) -> None:
        self._changed.set()
        self._changed = asyncio.Event()

    async def _close(self) -> None:
        self._is_closed = True
        self._producer.cancel()
        await asyncio.gather(self._producer, return_exceptions=True)
        if self._tail_at or len(self._tail) >= PIECE:
            await asyncio.to_thread(self._delete)

    def _append(self, data: bytearray) -> None:
        with self._file_lock:
            if self._is_closed:
                return
            if self._file is None:
                self._file = tempfile.TemporaryFile(dir=self._folder, buffering=0)  # noqa: SIM115
            written = 0
            while written < len(data):
                written += os.write(self._file.fileno(), memoryview(data)[written:])

    def _read(self, position: int, size: int) -> bytes:
        with self._file_lock:
            assert self._file is not None
            return os.pread(self._file.fileno(), size, position)

    def _delete(self) -> None:
        with self._file_lock:
            if self._file is not None:
                self._file.close()
