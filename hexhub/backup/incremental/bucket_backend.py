"""Stores incremental backups in S3."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager, suppress

from hexhub.backup.incremental.backend import BLOBS, Backend, BlobKey
from hexhub.clock import SYSTEM_CLOCK, Clock
from hexhub.errors import NotFound, Unavailable
from hexhub.storage.s3 import client as s3_client
from hexhub.storage.s3.diagnosis import BACKUP_SETTINGS
from hexhub.storage.s3.storage import Bucket, S3Blob, S3Storage


class BucketUnavailable(Unavailable):
    """The backup bucket cannot be reached, or refuses a request."""


class BackupBucket(S3Storage, Backend):
    """A bucket and prefix.

    Blobs and markers are named differently from those of a hub's storage. Garbage collection and
    pruning therefore never match each other's keys, however their prefixes overlap.
    """

    _setting_names = BACKUP_SETTINGS

    def _key_of_name(self, name: str) -> str:
        return self.locate_blob(name)

    def _marker_key(self, name: str) -> str:
        return self._key_of(f".hexhub-backup/{name}")

    @property
    def _object_prefix(self) -> str:
        return self._key_of(BLOBS)

    def _error(self, error: Exception) -> Exception:
        if super()._error(error) is error:
            return error
        return BucketUnavailable(
            f"the backup bucket {self.bucket_name} is unavailable ({self.last_error}): "
            f"{self.diagnosis}",
            5,
        )

    async def blob_keys(self, checksum: bytes | None = None) -> AsyncGenerator[BlobKey]:
        folder = self._object_prefix
        async with aclosing(self._list(self._key(checksum) if checksum else folder)) as items:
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
        prefix = self._key_of(folder)
        return [item["Key"].removeprefix(prefix) async for item in self._list(prefix)]

    async def delete_blob(self, checksum: bytes) -> bool:
        """Delete a blob. Returns False after a retry, because the first request may still arrive."""
        return not (await self._delete(checksum))["ResponseMetadata"].get("RetryAttempts")


@asynccontextmanager
async def connect(settings: Bucket, clock: Clock = SYSTEM_CLOCK) -> AsyncIterator[BackupBucket]:
    """Open a client for the duration of the block. Raises CannotStart without the `s3` extra."""
    await asyncio.to_thread(s3_client.preload)
    bucket = await BackupBucket.connect(settings, clock)
    try:
        yield bucket
    finally:
        await bucket.close()
