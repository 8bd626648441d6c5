"""The keys of incremental backups, independent of where they are stored."""

from __future__ import annotations

import copy
import re
from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator
from typing import NamedTuple, Self, TypeVar

import msgspec

from hexhub.backup import SMALL_MAX, Header, InvalidBackup, catalog
from hexhub.backup.catalog import MANIFESTS
from hexhub.backup.incremental import manifest
from hexhub.errors import NotFound
from hexhub.runtime.task_runner import for_each
from hexhub.storage import Blob, Spooled
from hexhub.storage.damage import Damaged

T = TypeVar("T")
BLOBS, INTENTS, TOMBSTONES = "blobs/", "intents/", "tombstones/"
_BLOB = re.compile(r"([0-9a-f]{3})/([0-9a-f]{64})(?:\.([1-9][0-9]{0,8}))?")
_TOMBSTONE = re.compile(r"[0-9a-f]{32}")


class BlobKey(NamedTuple):
    """One stored copy of a blob. Nearly all have generation 0."""

    checksum: bytes
    generation: int

    @classmethod
    def parse(cls, name: str) -> BlobKey | None:
        """The key with this name below BLOBS; None for every other name."""
        match = _BLOB.fullmatch(name)
        if match is None or not match[2].startswith(match[1]):
            return None
        return cls(bytes.fromhex(match[2]), int(match[3] or 0))


class Backend(ABC):
    """Content-addressed storage with manifests. Each write is atomic and durable."""

    _suffix = ""

    @abstractmethod
    def blob_keys(self, checksum: bytes | None = None) -> AsyncGenerator[BlobKey]:
        """Yield the keys of all blobs, or of all generations of one."""

    @abstractmethod
    async def open(self, checksum: bytes) -> Blob:
        """Open any generation of a blob. Raises NotFound; reading a corrupt one raises Damaged."""

    @abstractmethod
    async def verify(self, checksum: bytes) -> int:
        """Hash a blob, and return its size. Raises NotFound, Damaged."""

    @abstractmethod
    async def upload(self, spooled: Spooled) -> None:
        """Create or replace a blob."""

    @abstractmethod
    async def delete_blob(self, checksum: bytes) -> bool:
        """Delete a blob. Returns False if a request to delete it may still arrive."""

    @abstractmethod
    def _key_of(self, name: str) -> str: ...

    @abstractmethod
    async def _names_in(self, folder: str) -> list[str]: ...

    @abstractmethod
    async def _read_key(self, key: str, size_max: int) -> bytes | None: ...

    @abstractmethod
    async def _write_key(self, key: str, content: bytes) -> None: ...

    @abstractmethod
    async def _delete_key(self, key: str) -> object: ...

    def at_generation(self, generation: int) -> Self:
        """The same backend, addressing this generation of each blob."""
        backend = copy.copy(self)
        backend._suffix = f".{generation}" if generation else ""
        return backend

    def locate_blob(self, name: str) -> str:
        """The key or path of the blob with this checksum in hex."""
        return self._key_of(f"{BLOBS}{name[:3]}/{name}{self._suffix}")

    async def _read_json(self, name: str, kind: type[T]) -> T | None:
        data = await self._read_key(self._key_of(name), SMALL_MAX)
        try:
            return None if data is None else msgspec.json.decode(data, type=kind)
        except (msgspec.MsgspecError, UnicodeDecodeError) as error:
            raise InvalidBackup(f"{self._key_of(name)} cannot be read: {error}") from None

    async def entries(self, folder: str = MANIFESTS) -> list[catalog.Entry]:
        """The backups, or with INTENTS the announced backups, oldest first."""
        names = await self._names_in(folder)
        return sorted(
            filter(None, (catalog.parse_name(name, catalog.MANIFEST_SUFFIX) for name in names))
        )

    async def read_manifest(self, name: str) -> manifest.Manifest:
        """Raises NotFound, InvalidBackup."""
        known = catalog.parse_name(name, catalog.MANIFEST_SUFFIX)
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

    async def read_table_blob(self, checksum: bytes) -> bytes:
        """Read and verify a page or table chunk. Raises InvalidBackup."""
        try:
            blob = await self.open(checksum)
            if blob.size <= SMALL_MAX:
                return await blob.read()
        except (NotFound, Damaged):
            pass
        raise InvalidBackup(f"table data is missing or damaged: {self.locate_blob(checksum.hex())}")

    async def read_page(self, checksum: bytes) -> manifest.Page:
        """Raises InvalidBackup."""
        try:
            return msgspec.msgpack.decode(await self.read_table_blob(checksum), type=manifest.Page)
        except msgspec.MsgspecError as error:
            raise InvalidBackup(
                f"{self.locate_blob(checksum.hex())} cannot be read: {error}"
            ) from None
