"""Copies an object out of a storage, for archives, incremental backups and migrations.

A directory remembers that it has verified a file, which can decay afterwards. Only a hash of the
copied bytes proves that a copy is intact.
"""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

from hexhub.errors import HubError, NotFound, TooLarge
from hexhub.storage import Blob, Spooled, Storage
from hexhub.storage.backends import layers_of
from hexhub.storage.caches.replica_cache import bulk_reads
from hexhub.storage.damage import Damaged
from hexhub.storage.disk.group_commit import OBJECT_MAX
from hexhub.storage.disk.local import StoredBlob
from hexhub.storage.peers.fetching import NoRoomToFetch
from hexhub.storage.spool import Spool

T = TypeVar("T")
NO_COPY = (NotFound, Damaged, NoRoomToFetch, TooLarge)
"""The errors that concern one object, as opposed to an outage of the storage."""


async def read_verified(
    storage: Storage,
    checksum: bytes,
    consume: Callable[[Blob], Awaitable[T]],
    *,
    bypass_cache: bool = False,
) -> T:
    """Pass an object to `consume`, which must read all of it before it uses any part.

    The end of a corrupt copy raises Damaged there. `consume` then runs again with the copy of a
    peer, the bucket or its cache. Without one, the damage stays recorded. Raises NotFound, Damaged.
    """

    async def read_from(source: Storage) -> T:
        with bulk_reads():
            blob = await source.open(checksum)
        return await consume(_HashedBlob(blob, checksum, source))

    cache = layers_of(storage).bucket_cache
    try:
        return await read_from(cache.bucket if cache and bypass_cache else storage)
    except NotFound:
        if cache is None:
            raise
    except Damaged:
        pass
    if cache and bypass_cache:
        with suppress(HubError, OSError):  # the cache can supply it even if the bucket refuses it
            await cache.upload_cached(checksum)
    return await read_from(storage)  # opening replaces a file that is recorded as corrupt


async def copy_object(
    storage: Storage, checksum: bytes, spool: Spool, store: Callable[[Spooled], Awaitable[None]]
) -> int:
    """Pass a verified copy to `store`, and return its size. Raises like `read_verified`."""

    async def consume(blob: Blob) -> int:
        await spool.copy_verified(blob, checksum, store, in_memory=True)
        return blob.size

    # Reading through the cache would evict the objects that clients use.
    return await read_verified(storage, checksum, consume, bypass_cache=True)


class _HashedBlob:
    """Hashes every read, and records a mismatch in the layer that supplied the bytes."""

    path: Path | None = None

    def __init__(self, blob: Blob, checksum: bytes, storage: Storage) -> None:
        self._blob = blob
        self._checksum = checksum
        self._damage = blob.damage if isinstance(blob, StoredBlob) else storage.damage
        self.size = blob.size

    async def read(self) -> bytes:
        return b"".join([chunk async for chunk in self.chunks(0, self.size)])

    async def chunks(self, start: int, end: int) -> AsyncIterator[bytes]:
        assert (start, end) == (0, self.size), "only a whole object can be verified"
        digest = hashlib.sha256()
        async for chunk in self._blob.chunks(start, end):
            if len(chunk) > OBJECT_MAX:
                await asyncio.to_thread(digest.update, chunk)
            else:
                digest.update(chunk)
            yield chunk
        if digest.digest() != self._checksum:
            self._damage.record(self._checksum, "corrupt")
            raise Damaged(f"{self._checksum.hex()} does not match its checksum")
