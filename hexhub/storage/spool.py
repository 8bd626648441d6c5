"""Buffers incoming bodies in temporary files, hashing them and enforcing size limits."""

from __future__ import annotations

import asyncio
import hashlib
import io
import itertools
import os
import shutil
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from pathlib import Path

import structlog

from hexhub.errors import TooLarge
from hexhub.formats.crypto.checksum import sha256
from hexhub.storage import Blob, Spooled
from hexhub.storage.damage import Damaged
from hexhub.storage.disk.disk_errors import translate_write_error
from hexhub.storage.disk.disk_reserve import DiskReserve, Purpose
from hexhub.storage.disk.local import CHUNK
from hexhub.storage.disk.upload_slots import UploadSlots
from hexhub.storage.disk.write_check import WriteCheck

IN_MEMORY_MAX = 256 * 1024
"""The largest body without a file. It must fit one frame to a member, and one request to a bucket."""
FLUSH_AT = 256 * 1024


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
        self._slots = UploadSlots(lambda: self.reserve.room(Purpose.PUBLISH))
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
        expected_size: int = 0,
        is_claimed: bool = False,
    ) -> AsyncIterator[Spooled]:
        """Write a body to a file that is deleted after the block unless it was moved.

        With `in_memory`, a small body is not written before it is stored. With `is_claimed`, the
        caller has claimed the space. Raises TooLarge above `size_max` bytes, StorageFull without
        room, and Unavailable if no slot becomes free.
        """
        path: Path | None = None
        async with self._slots.hold(sender, expected_size):
            try:
                first = bytearray()
                if await _read_small(
                    chunks, first, min(IN_MEMORY_MAX if in_memory else 0, size_max)
                ):
                    yield self.small(bytes(first))
                    return
                path = self._folder / f"{next(self._names):x}"
                descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
                with os.fdopen(descriptor, "wb", buffering=0) as file:
                    reserve = DiskReserve() if is_claimed else self.reserve
                    size, checksum = await _write(first, chunks, file, size_max, reserve)
                yield Spooled(path, size, checksum)
            except OSError as error:
                self.write_check.is_in_doubt = True
                raise translate_write_error(error) from error
            finally:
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
        is_claimed: bool = False,
    ) -> None:
        """Pass a copy of a stored object to `store`. Raises Damaged unless it has `checksum`.

        `verified_copy.copy_object` also records the damage, and tries another copy.
        """
        async with self.take(
            blob.chunks(0, blob.size), blob.size, in_memory=in_memory, is_claimed=is_claimed
        ) as spooled:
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


async def _read_small(chunks: AsyncIterator[bytes], buffer: bytearray, size_max: int) -> bool:
    """Read until the buffer exceeds `size_max`. Returns whether the body ended first."""
    async for chunk in chunks:
        buffer += chunk
        if len(buffer) > size_max:
            return False
    return True


async def _write(
    buffer: bytearray,
    chunks: AsyncIterator[bytes],
    file: io.RawIOBase | io.FileIO,
    size_max: int,
    reserve: DiskReserve,
) -> tuple[int, bytes]:
    """Write the buffer and all chunks off the event loop. Returns their size and SHA-256."""
    digest, size, has_ended = hashlib.sha256(), 0, False

    def flush(data: bytearray) -> None:
        digest.update(data)
        written = 0
        while written < len(data):
            written += os.write(file.fileno(), memoryview(data)[written:])
        data.clear()

    while not has_ended:
        limit = min(FLUSH_AT, size_max - size)
        has_ended = len(buffer) <= limit and await _read_small(chunks, buffer, limit)
        size += len(buffer)
        if size > size_max:
            raise TooLarge
        # The reserve covers the last piece, so that small downloads work on a full volume.
        async with nullcontext() if has_ended else reserve.claim(len(buffer), Purpose.PUBLISH):
            await _run_to_completion(flush, buffer)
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
