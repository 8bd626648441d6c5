"""Writes and reads objects in any storage."""

from __future__ import annotations

import hashlib
from collections.abc import AsyncIterator

from hexhub.storage import Storage
from hexhub.storage.spool import Spool


async def pieces(body: bytes) -> AsyncIterator[bytes]:
    for start in range(0, len(body), 100_000):
        yield body[start : start + 100_000]


async def put(storage: Storage, spool: Spool, body: bytes) -> bytes:
    async with spool.take(pieces(body), 1 << 30, in_memory=256 * 1024) as spooled:
        await storage.put(spooled)
    return hashlib.sha256(body).digest()


async def read(storage: Storage, checksum: bytes, start: int = 0, end: int | None = None) -> bytes:
    blob = await storage.open(checksum)
    end = blob.size if end is None else end
    return b"".join([chunk async for chunk in blob.chunks(start, end)])
