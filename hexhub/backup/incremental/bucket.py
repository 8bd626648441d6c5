"""Reads and writes the keys of a backup destination."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import aclosing, asynccontextmanager

import msgspec

from hexhub.backup import SMALL_MAX, InvalidBackup, catalog
from hexhub.backup.incremental import manifest
from hexhub.errors import NotFound, Unavailable
from hexhub.storage import s3_client
from hexhub.storage.damage import Damaged
from hexhub.storage.s3 import Bucket, S3Storage

MANIFESTS = "manifests/"


class BucketUnavailable(Unavailable):
    """The backup bucket cannot be reached, or refuses a request."""


class BackupBucket(S3Storage):
    """Content-addressed storage with manifests.

    Blobs and markers are named differently from those of a hub's storage. Garbage collection and
    pruning therefore never match each other's keys, however their prefixes overlap.
    """

    def _key_of_name(self, name: str) -> str:
        return self._key_of(f"blobs/{name[:3]}/{name}")

    def _marker_key(self, name: str) -> str:
        return self._key_of(f".hexhub-backup/{name}")

    @property
    def _object_prefix(self) -> str:
        return self._key_of("blobs/")

    def _error(self, error: Exception) -> Exception:
        if super()._error(error) is error:
            return error
        misconfigured = self.last_error in {*s3_client.PERMANENT_ERRORS, "NoCredentialsError"}
        hint = ": check its name, region, credentials and permissions" if misconfigured else ""
        return BucketUnavailable(
            f"the backup bucket {self.bucket_name} is unavailable ({self.last_error}){hint}", 5
        )

    async def entries(self) -> list[catalog.Entry]:
        """The backups, oldest first."""
        prefix = self._key_of(MANIFESTS)
        async with aclosing(self._list(prefix)) as items:
            names = [item["Key"].removeprefix(prefix) async for item in items]
        return sorted(filter(None, (catalog.parse_name(name, manifest.SUFFIX) for name in names)))

    async def read_manifest(self, name: str) -> manifest.Manifest:
        """Raises NotFound, InvalidBackup."""
        known = catalog.parse_name(name, manifest.SUFFIX)
        data = await self._read_key(self._key_of(MANIFESTS + name), SMALL_MAX) if known else None
        if data is None:
            raise NotFound("Backup not found.")
        return manifest.decode(name, data)

    async def write_manifest(self, name: str, data: bytes) -> None:
        await self._write_key(self._key_of(MANIFESTS + name), data)

    async def delete_manifest(self, name: str) -> None:
        await self._delete_key(self._key_of(MANIFESTS + name))

    async def delete_blob(self, checksum: bytes) -> None:
        """Delete a blob. A versioned bucket retains it as a noncurrent version."""
        await self._delete(checksum)

    async def read_table_blob(self, checksum: bytes) -> bytes:
        """Read and verify a page or table chunk. Raises InvalidBackup."""
        try:
            blob = await self.open(checksum)
            if blob.size <= SMALL_MAX:
                return await blob.read()
        except (NotFound, Damaged):
            pass
        raise InvalidBackup(f"table data is missing or damaged: {self._key(checksum)}")

    async def read_page(self, checksum: bytes) -> manifest.Page:
        """Raises InvalidBackup."""
        try:
            return msgspec.msgpack.decode(await self.read_table_blob(checksum), type=manifest.Page)
        except msgspec.MsgspecError as error:
            raise InvalidBackup(f"{self._key(checksum)} cannot be read: {error}") from None


@asynccontextmanager
async def connect(settings: Bucket) -> AsyncIterator[BackupBucket]:
    """Open a client for the duration of the block. Raises CannotStart without the `s3` extra."""
    await asyncio.to_thread(s3_client.preload)
    bucket = await BackupBucket.connect(settings)
    try:
        yield bucket
    finally:
        await bucket.close()
