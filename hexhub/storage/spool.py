"""Buffers incoming bodies in temporary files, hashing them and enforcing size limits."""

from __future__ import annotations

import asyncio
import hashlib
import io
import itertools
import os
import shutil
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from pathlib import Path

import structlog

from hexhub.errors import TooLarge, Unavailable
from hexhub.formats.crypto.checksum import sha256
from hexhub.storage import Blob, Spooled
from hexhub.storage.damage import Damaged
from hexhub.storage.disk.disk_errors import translate_write_error
from hexhub.storage.disk.disk_reserve import DiskReserve, Purpose
from hexhub.storage.disk.local import CHUNK
from hexhub.storage.disk.write_check import WriteCheck

IN_MEMORY_MAX = 256 * 1024
"""The largest body without a file. It must fit one frame to a member, and one request to a bucket."""
FLUSH_AT = 1 << 20
UPLOADS_MAX = 128
"""The limit on concurrent uploads. Each may use 1 MB of memory and 20 MB of disk."""
UPLOADS_PER_SENDER_MAX = 32
"""The limit per sender, so that one slow client cannot block all others."""


def is_small(size: int) -> bool:
    """Whether a body of this size may be stored from memory."""
    return size <= IN_MEMORY_MAX


class Spool:
    """The temporary upload directory. It is emptied at startup."""

    def __init__(self, folder: Path) -> None:
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        self._folder = folder
        self.write_check = WriteCheck(folder)
        self.reserve = DiskReserve()
        """In a node, the reserve of the data directory, which all of its writers share."""
        self._taken = 0
        self._taken_from: Counter[str] = Counter()
        self._names = itertools.count()

    def small(self, data: bytes, checksum: bytes | None = None) -> Spooled:
        """Wrap an in-memory body, and reserve a temporary path for it. `checksum` is trusted."""
        if not is_small(len(data)):
            raise ValueError(f"a body of {len(data)} bytes needs a file; use Spool.wrap")
        path = self._folder / f"{next(self._names):x}"
        return Spooled(path, len(data), checksum or sha256(data), data)

    def wrap(self, data: bytes) -> AbstractAsyncContextManager[Spooled]:
        """Like `take`, for a body of any size that is already in memory."""
        if is_small(len(data)):
            return nullcontext(self.small(data))
        return self.take(one_chunk(data), len(data))

    @asynccontextmanager
    async def take(
        self,
        chunks: AsyncIterator[bytes],
        size_max: int,
        *,
        in_memory: bool = False,
        sender: str | None = None,
        is_claimed: bool = False,
    ) -> AsyncIterator[Spooled]:
        """Write a body to a file that is deleted after the block unless it was moved.

        With `in_memory`, a small body is not written before it is stored. Raises TooLarge
        above `size_max` bytes, StorageFull without room, Unavailable when there are too many
        uploads, in all or from this sender. With `is_claimed`, the caller has claimed the space.
        """
        if self._taken >= UPLOADS_MAX:
            raise Unavailable("too many uploads in progress")
        if sender is not None and self._taken_from[sender] >= UPLOADS_PER_SENDER_MAX:
            raise Unavailable(f"too many uploads in progress for {sender}")
        self._taken += 1
        if sender is not None:
            self._taken_from[sender] += 1
        path: Path | None = None
        try:
            first = bytearray()
            async for chunk in chunks:
                first += chunk
                if len(first) > min(IN_MEMORY_MAX if in_memory else 0, size_max):
                    break
            else:
                yield self.small(bytes(first))
                return
            path = self._folder / f"{next(self._names):x}"
            descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
            with os.fdopen(descriptor, "wb", buffering=0) as file:
                reserve = DiskReserve() if is_claimed else self.reserve
                chunks = _prepend(bytes(first), chunks)
                size, checksum = await _write(chunks, file, size_max, reserve)
            yield Spooled(path, size, checksum)
        except OSError as error:
            self.write_check.is_in_doubt = True
            raise translate_write_error(error) from error
        finally:
            self._taken -= 1
            if sender is not None:
                self._taken_from[sender] -= 1
                if not self._taken_from[sender]:
                    del self._taken_from[sender]
            if path is not None:
                self._delete(path)

    def _delete(self, path: Path) -> None:
        try:
            path.unlink(missing_ok=True)  # put moves it away
        except OSError as error:  # the upload may be committed, so its request must not fail
            self.write_check.is_in_doubt = True
            structlog.get_logger().warning("temporary file not deleted", error=str(error))

    async def copy_verified(
        self,
        blob: Blob,
        checksum: bytes,
        store: Callable[[Spooled], Awaitable[None]],
        *,
        in_memory: bool = False,
    ) -> None:
        """Pass a copy of a stored object to `store`. Raises Damaged unless it has `checksum`.

        `verified_copy.copy_object` also records the damage, and tries another copy.
        """
        async with self.take(blob.chunks(0, blob.size), blob.size, in_memory=in_memory) as spooled:
            if spooled.checksum != checksum:
                raise Damaged(f"{checksum.hex()} does not match its checksum")
            await store(spooled)


async def file_chunks(path: Path) -> AsyncIterator[bytes]:
    """Stream a file without blocking the event loop."""
    with await asyncio.to_thread(path.open, "rb") as file:
        while chunk := await asyncio.to_thread(file.read, CHUNK):
            yield chunk


async def one_chunk(data: bytes) -> AsyncIterator[bytes]:
    """Stream bytes that are already in memory."""
    yield data


async def _prepend(first: bytes, chunks: AsyncIterator[bytes]) -> AsyncIterator[bytes]:
    yield first
    async for chunk in chunks:
        yield chunk


async def _write(
    chunks: AsyncIterator[bytes],
    file: io.RawIOBase | io.FileIO,
    size_max: int,
    reserve: DiskReserve,
) -> tuple[int, bytes]:
    """Write all chunks off the event loop, a megabyte at a time. Returns their size and SHA-256."""
    digest, size, waiting = hashlib.sha256(), 0, bytearray()

    def flush(data: bytearray) -> None:
        digest.update(data)
        view = memoryview(data)
        while view:
            view = view[os.write(file.fileno(), view) :]

    async for chunk in chunks:
        size += len(chunk)
        if size > size_max:
            raise TooLarge
        waiting += chunk
        if len(waiting) >= FLUSH_AT:
            async with reserve.claim(len(waiting), Purpose.PUBLISH):
                await _run_to_completion(flush, waiting)
            waiting = bytearray()
    # The reserve covers the last piece, so that probes and small downloads work on a full volume.
    await _run_to_completion(flush, waiting)
    return size, digest.digest()


async def _run_to_completion(work: Callable[[bytearray], None], data: bytearray) -> None:
    """Run work on a thread, and wait for it even when cancelled.

    The file is closed next, and its descriptor may belong to another upload before the thread
    writes again.
    """
    running = asyncio.get_running_loop().run_in_executor(None, work, data)
    try:
        await asyncio.shield(running)
    except asyncio.CancelledError:
        await asyncio.wait([running])
        raise
