"""Stores incremental backups in S3."""

from __future__ import annotations

import asyncio
import copy
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager, suppress
from typing import Self

from hexhub.backup.incremental.backend import BLOBS, Backend, BlobKey
from hexhub.clock import SYSTEM_CLOCK, Clock
from hexhub.errors import NotFound, Unavailable
from hexhub.storage.s3.client import Bucket, preload
from hexhub.storage.s3.connection import Connection
from hexhub.storage.s3.diagnosis import BACKUP_SETTINGS
from hexhub.storage.s3.downloads import S3Blob
from hexhub.storage.s3.storage import S3Storage


class BucketUnavailable(Unavailable):
    """The backup bucket cannot be reached, or refuses a request."""


class _BackupConnection(Connection):
    _setting_names = BACKUP_SETTINGS

    def record_error(self, error: Exception) -> Exception:
        if super().record_error(error) is error:
            return error
        return BucketUnavailable(
            f"the backup bucket {self.bucket.name} is unavailable ({self.last_error}): "
            f"{self.diagnosis}",
            5,
        )


class BackupBucket(S3Storage, Backend):
    """A bucket and prefix.

    Blobs and markers are named differently from those of a hub's storage. Garbage collection and
    pruning therefore never match each other's keys, however their prefixes overlap.
    """

    _connection_type = _BackupConnection

    def _key_of_name(self, name: str) -> str:
        return self.locate_blob(name)

    def _marker_key(self, name: str) -> str:
        return self._key_of(f".hexhub-backup/{name}")

    @property
    def _object_prefix(self) -> str:
        return self._key_of(BLOBS)

    def at_generation(self, generation: int) -> Self:
        """The copy records its own errors, so one failed blob shortens no other request's timeout."""
        backend = super().at_generation(generation)
        backend.connection = copy.copy(self.connection)
        return backend

    async def blob_keys(self, checksum: bytes | None = None) -> AsyncGenerator[BlobKey]:
        folder = self._object_prefix
        prefix = self._key(checksum) if checksum else folder
        async with aclosing(self.connection.list_keys(prefix)) as items:
            async for item in items:
                if key := BlobKey.parse(item["Key"].removeprefix(folder)):
                    yield key

    async def open(self, checksum: bytes) -> S3Blob:
        with suppress(NotFound):
            return await super().open(checksum)
        generations = [key.generation async for key in self.blob_keys(checksum)]
        if not generations:
            raise NotFound
        return await S3Storage.open(self.at_generation(max(generations)), checksum)

    async def _names_in(self, folder: str) -> list[str]:
        return await self.connection.list_names(self._key_of(folder))

    async def _read_key(self, key: str, size_max: int) -> bytes | None:
        return await self.connection.read_key(key, size_max)

    async def _write_key(self, key: str, content: bytes) -> None:
        await self.connection.write_key(key, content)

    async def _delete_key(self, key: str) -> object:
        return await self.connection.delete_key(key)

    async def delete_blob(self, checksum: bytes) -> bool:
        """Delete a blob. Returns False after a retry, because the first request may still arrive."""
        return not (await self._delete(checksum))["ResponseMetadata"].get("RetryAttempts")


@asynccontextmanager
async def connect(settings: Bucket, clock: Clock = SYSTEM_CLOCK) -> AsyncIterator[BackupBucket]:
    """Open a client for the duration of the block. Raises CannotStart without the `s3` extra."""
    await asyncio.to_thread(preload)
    bucket = await BackupBucket.connect(settings, clock)
    try:
        yield bucket
    finally:
        await bucket.close()
