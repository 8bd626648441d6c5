"""Tracks which blobs a backup may reuse, and deletes blobs so that no backup can lose one.

S3 cannot reject the request of a process that has lost its lease, so a DELETE may arrive at any
later time. A pruner therefore stores a tombstone that lists the keys, then confirms its lease, and
only then deletes. A later lease holder reads the tombstones and never relies on those keys: it
uploads the content under the key of the next generation.
"""

from __future__ import annotations

import asyncio
import itertools
import secrets
from collections.abc import Iterator
from contextlib import aclosing

from hexhub.backup.incremental.backend import Backend, BlobKey
from hexhub.backup.incremental.checksums import ChecksumSet
from hexhub.backup.incremental.exclusion import Lease
from hexhub.runtime.task_runner import for_each
from hexhub.storage import Spooled


class Inventory:
    """The blobs in the backend. `checksum in inventory` means that a backup may reference it."""

    def __init__(self) -> None:
        self._reusable = ChecksumSet()
        self._other_keys: set[BlobKey] = set()
        self._condemned: set[BlobKey] = set()

    def __contains__(self, checksum: bytes) -> bool:
        return checksum in self._reusable

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._reusable)

    def mark_corrupt(self, checksum: bytes) -> None:
        """Make a backup that needs this blob replace it. Pruning still finds it."""
        self._reusable.discard(checksum)
        self._other_keys.add(self._safe_key(checksum))

    async def load(self, backend: Backend) -> None:
        """List the backend. Call this once, while holding the lease."""
        # Tombstones come first: one that is already removed has no deletion outstanding.
        self._condemned = await backend.read_tombstones()
        async with aclosing(backend.blob_keys()) as keys:
            async for key in keys:
                if key == self._safe_key(key.checksum):
                    self._reusable.add(key.checksum)
                else:
                    self._other_keys.add(key)

    async def upload(self, backend: Backend, spooled: Spooled) -> None:
        """Upload a blob under a key that no outstanding deletion names."""
        await backend.at_generation(self._safe_key(spooled.checksum).generation).upload(spooled)
        self._reusable.add(spooled.checksum)

    async def unused(self, needed: ChecksumSet) -> list[BlobKey]:
        """The keys of all generations of the blobs that are not in `needed`."""

        def find() -> list[BlobKey]:
            keys = {self._safe_key(each) for each in self._reusable if each not in needed}
            return list(keys | {each for each in self._other_keys if each.checksum not in needed})

        return await asyncio.to_thread(find)

    async def delete(self, backend: Backend, lease: Lease, keys: list[BlobKey]) -> None:
        """Delete one batch. Its tombstone stays unless every request is known to have finished."""
        tombstone, added = secrets.token_hex(16), set(keys) - self._condemned
        for key in keys:
            self._reusable.discard(key.checksum)
        self._other_keys.update(keys)
        self._condemned |= added
        finished: list[bool] = []

        async def delete_key(key: BlobKey) -> None:
            finished.append(await backend.at_generation(key.generation).delete_blob(key.checksum))
            self._other_keys.discard(key)

        await backend.write_tombstone(tombstone, keys)
        async with lease.confirmed():
            await for_each(keys, delete_key)
        if all(finished):
            await backend.delete_tombstone(tombstone)
            self._condemned -= added

    def _safe_key(self, checksum: bytes) -> BlobKey:
        keys = (BlobKey(checksum, generation) for generation in itertools.count())
        return next(key for key in keys if key not in self._condemned)
