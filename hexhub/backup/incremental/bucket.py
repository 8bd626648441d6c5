"""Reads and writes the keys of a backup destination."""

from __future__ import annotations

import asyncio
import copy
import re
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager, suppress
from typing import NamedTuple, Self, TypeVar

import msgspec

from hexhub.backup import SMALL_MAX, Header, InvalidBackup, catalog
from hexhub.backup.incremental import manifest
from hexhub.clock import SYSTEM_CLOCK, Clock
from hexhub.errors import NotFound, Unavailable
from hexhub.runtime.task_runner import for_each
from hexhub.storage import s3_client
from hexhub.storage.damage import Damaged
from hexhub.storage.s3 import Bucket, S3Blob, S3Storage
from hexhub.storage.s3_diagnosis import BACKUP_SETTINGS

T = TypeVar("T")
MANIFESTS, INTENTS, TOMBSTONES = "manifests/", "intents/", "tombstones/"
_BLOB = re.compile(r"([0-9a-f]{3})/([0-9a-f]{64})(?:\.([1-9][0-9]{0,8}))?")
_TOMBSTONE = re.compile(r"[0-9a-f]{32}")


class BlobKey(NamedTuple):
    """One stored copy of a blob. Nearly all have generation 0."""

    checksum: bytes
    generation: int


class BucketUnavailable(Unavailable):
    """The backup bucket cannot be reached, or refuses a request."""


class BackupBucket(S3Storage):
    """Content-addressed storage with manifests.

    Blobs and markers are named differently from those of a hub's storage. Garbage collection and
    pruning therefore never match each other's keys, however their prefixes overlap.
    """

    _setting_names = BACKUP_SETTINGS
    _suffix = ""

    def at_generation(self, generation: int) -> Self:
        """The same connection, addressing this generation of each blob."""
        bucket = copy.copy(self)
        bucket._suffix = f".{generation}" if generation else ""
        return bucket

    def _key_of_name(self, name: str) -> str:
        return self._key_of(f"blobs/{name[:3]}/{name}{self._suffix}")

    def _marker_key(self, name: str) -> str:
        return self._key_of(f".hexhub-backup/{name}")

    @property
    def _object_prefix(self) -> str:
        return self._key_of("blobs/")

    def _error(self, error: Exception) -> Exception:
        if super()._error(error) is error:
            return error
        return BucketUnavailable(
            f"the backup bucket {self.bucket_name} is unavailable ({self.last_error}): "
            f"{self.diagnosis}",
            5,
        )

    async def blob_keys(self, checksum: bytes | None = None) -> AsyncGenerator[BlobKey]:
        """Yield the keys of all blobs, or of all generations of one."""
        folder = self._object_prefix
        async with aclosing(self._list(self._key(checksum) if checksum else folder)) as items:
            async for item in items:
                match = _BLOB.fullmatch(item["Key"].removeprefix(folder))
                if match and match[2].startswith(match[1]):
                    yield BlobKey(bytes.fromhex(match[2]), int(match[3] or 0))

    async def open(self, checksum: bytes) -> S3Blob:
        """Open any generation of a blob. Raises NotFound."""
        with suppress(NotFound):
            return await super().open(checksum)
        generations = [key.generation async for key in self.blob_keys(checksum)]
        if not generations:
            raise NotFound
        return await S3Storage.open(self.at_generation(max(generations)), checksum)

    async def _names_in(self, folder: str) -> list[str]:
        prefix = self._key_of(folder)
        return [item["Key"].removeprefix(prefix) async for item in self._list(prefix)]

    async def _read_json(self, name: str, kind: type[T]) -> T | None:
        data = await self._read_key(self._key_of(name), SMALL_MAX)
        try:
            return None if data is None else msgspec.json.decode(data, type=kind)
        except (msgspec.MsgspecError, UnicodeDecodeError) as error:
            raise InvalidBackup(f"{self._key_of(name)} cannot be read: {error}") from None

    async def entries(self, folder: str = MANIFESTS) -> list[catalog.Entry]:
        """The backups, or with INTENTS the announced backups, oldest first."""
        names = await self._names_in(folder)
        return sorted(filter(None, (catalog.parse_name(name, manifest.SUFFIX) for name in names)))

    async def read_manifest(self, name: str) -> manifest.Manifest:
        """Raises NotFound, InvalidBackup."""
        known = catalog.parse_name(name, manifest.SUFFIX)
        data = await self._read_key(self._key_of(MANIFESTS + name), SMALL_MAX) if known else None
        if data is None:
            raise NotFound("Backup not found.")
        return manifest.decode(name, data)

    async def read_headers(self) -> dict[catalog.Entry, Header | None]:
        """The header of every backup; None if its manifest is unreadable."""
        headers: dict[catalog.Entry, Header | None] = {}

        async def read(entry: catalog.Entry) -> None:
            try:
                headers[entry] = (await self.read_manifest(entry.name)).header
            except InvalidBackup:
                headers[entry] = None
            except NotFound:  # just pruned
                pass

        await for_each(await self.entries(), read)
        return headers

    async def write_manifest(self, name: str, data: bytes) -> None:
        await self._write_key(self._key_of(MANIFESTS + name), data)

    async def delete_manifest(self, name: str) -> None:
        await self._delete_key(self._key_of(MANIFESTS + name))

    async def read_intent(self, name: str) -> list[bytes]:
        """The pages of an announced backup. Raises InvalidBackup."""
        return await self._read_json(INTENTS + name, list[bytes]) or []

    async def write_intent(self, name: str, pages: list[bytes]) -> None:
        await self._write_key(self._key_of(INTENTS + name), msgspec.json.encode(pages))

    async def delete_intent(self, name: str) -> None:
        await self._delete_key(self._key_of(INTENTS + name))

    async def read_tombstones(self) -> set[BlobKey]:
        """The keys in all tombstones. Raises InvalidBackup."""
        keys: set[BlobKey] = set()
        for name in filter(_TOMBSTONE.fullmatch, await self._names_in(TOMBSTONES)):
            keys.update(await self._read_json(TOMBSTONES + name, list[BlobKey]) or ())
        return keys

    async def write_tombstone(self, name: str, keys: list[BlobKey]) -> None:
        await self._write_key(self._key_of(TOMBSTONES + name), msgspec.json.encode(keys))

    async def delete_tombstone(self, name: str) -> None:
        await self._delete_key(self._key_of(TOMBSTONES + name))

    async def delete_blob(self, checksum: bytes) -> bool:
        """Delete a blob. Returns False after a retry, because the first request may still arrive."""
        return not (await self._delete(checksum))["ResponseMetadata"].get("RetryAttempts")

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
async def connect(settings: Bucket, clock: Clock = SYSTEM_CLOCK) -> AsyncIterator[BackupBucket]:
    """Open a client for the duration of the block. Raises CannotStart without the `s3` extra."""
    await asyncio.to_thread(s3_client.preload)
    bucket = await BackupBucket.connect(settings, clock)
    try:
        yield bucket
    finally:
        await bucket.close()
