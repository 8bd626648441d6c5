"""Writes and reads objects in any storage."""

from __future__ import annotations

import hashlib
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from pathlib import Path

from hexhub.storage import Storage
from hexhub.storage.spool import Spool


async def pieces(body: bytes) -> AsyncIterator[bytes]:
    for start in range(0, len(body), 100_000):
        yield body[start : start + 100_000]


async def put(storage: Storage, spool: Spool, body: bytes) -> bytes:
    async with spool.take(pieces(body), 1 << 30, in_memory=True) as spooled:
        await storage.put(spooled)
    return hashlib.sha256(body).digest()


async def read(storage: Storage, checksum: bytes, start: int = 0, end: int | None = None) -> bytes:
    blob = await storage.open(checksum)
    end = blob.size if end is None else end
    return b"".join([chunk async for chunk in blob.chunks(start, end)])


@contextmanager
def inaccessible(path: Path) -> Iterator[None]:
    """Replace a file or directory with a link to itself, because root ignores permissions."""
    aside = path.with_name(f"{path.name}.aside")
    path.parent.mkdir(parents=True, exist_ok=True)
    if existed := path.exists():
        path.rename(aside)
    path.symlink_to(path.name)
    try:
        yield
    finally:
        path.unlink()
        if existed:
            aside.rename(path)
