"""Stores incremental backups in a directory. Every blob is a copy, never a link to a live object."""

from __future__ import annotations

import errno
import hashlib
import io
import os
import re
import secrets
import shutil
from collections.abc import AsyncGenerator, AsyncIterator, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import BinaryIO

from cluster.files import replacing, sync_directory_if_possible
from hexhub.backup import PART, catalog
from hexhub.backup.incremental.backend import BLOBS, INTENTS, TOMBSTONES, Backend, BlobKey
from hexhub.backup.incremental.checksums import ChecksumSet
from hexhub.backup.incremental.manifest import split_checksums
from hexhub.backup.reserve import Reserve
from hexhub.backup.threads import run_in_thread
from hexhub.errors import HubError, NotFound, Unavailable
from hexhub.runtime.task_runner import for_each
from hexhub.storage import Spooled
from hexhub.storage.damage import Damaged
from hexhub.storage.disk.disk_errors import is_unreadable
from hexhub.storage.disk.local import CHUNK

PRUNING_ROOM = 1 << 20
"""Blobs leave this much free, because deleting one begins with writing a tombstone."""
GROUPS_PER_CALL = 16
LATEST = "latest-manifest"
"""Names the newest manifest. rsync copies this file first, and the manifests last."""
NAMES = {each.rstrip("/") for each in (BLOBS, INTENTS, TOMBSTONES, catalog.MANIFESTS, LATEST)}
"""Everything that the backups create in their directory, besides the ownership markers."""
_TEMPORARY = re.compile(rf"[0-9a-f]{{32}}\{PART}")
_GROUP = re.compile(r"[0-9a-f]{3}")


class BackupDirectory(Backend):
    """Every method can raise OSError."""

    def __init__(self, path: Path, reserve: Reserve | None = None) -> None:
        self._path = path
        self._blobs = path / BLOBS
        self._reserve = reserve
        self._durable_folders = {path}
        self._writing: list[int] = []
        """The sizes of the running uploads. The copies from `at_generation` share this list."""

    async def blob_keys(self, checksum: bytes | None = None) -> AsyncGenerator[BlobKey]:
        groups = [checksum.hex()[:3]] if checksum else await self._names_in(BLOBS)
        for start in range(0, len(groups), GROUPS_PER_CALL):
            batch = groups[start : start + GROUPS_PER_CALL]
            for key in await run_in_thread(self._list_keys, batch, checksum):
                yield key

    def _list_keys(self, groups: list[str], checksum: bytes | None) -> list[BlobKey]:
        keys = (
            BlobKey.parse(f"{group}/{name}")
            for group in filter(_GROUP.fullmatch, groups)
            for name in catalog.list_names(self._blobs / group)
            if checksum is None or name.startswith(checksum.hex())
        )
        return list(filter(None, keys))

    async def open(self, checksum: bytes) -> _FileBlob:
        return await run_in_thread(self._open, checksum)

    def _open(self, checksum: bytes) -> _FileBlob:
        with _reading(self._blobs / (group := checksum.hex()[:3])):
            keys = self._list_keys([group], checksum)
        if not keys:
            raise NotFound
        # The newest generation is the one that a backup has checked or replaced.
        path = Path(self.at_generation(max(keys).generation).locate_blob(checksum.hex()))
        with _reading(path):
            return _FileBlob(path, path.stat().st_size, checksum)

    async def verify(self, checksum: bytes) -> int:
        return await run_in_thread(lambda: sum(map(len, self._open(checksum).pieces())))

    async def upload(self, spooled: Spooled) -> None:
        def copy() -> None:
            # On this thread, or a finished file would count twice until the event loop notices it.
            self._writing.append(spooled.size)
            try:
                if self._reserve and self._reserve.room() - sum(self._writing) < PRUNING_ROOM:
                    raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
                data = spooled.data
                with spooled.path.open("rb") if data is None else io.BytesIO(data) as source:
                    self._write(Path(self.locate_blob(spooled.checksum.hex())), source)
            finally:
                self._writing.remove(spooled.size)

        await run_in_thread(copy)

    async def delete_blob(self, checksum: bytes) -> bool:
        await self._delete_key(self.locate_blob(checksum.hex()))
        return True

    async def write_manifest(self, name: str, data: bytes) -> None:
        await super().write_manifest(name, data)
        await self._write_key(self._key_of(LATEST), name.encode())

    async def find_absent_manifest(self) -> catalog.Entry | None:
        """Return the newest finished backup, if this directory lacks its manifest."""
        name = await self._read_key(self._key_of(LATEST), CHUNK) or b""
        entry = catalog.parse_name(name.decode(errors="replace"), catalog.MANIFEST_SUFFIX)
        return None if entry in await self.entries() else entry

    async def find_intact(self, entries: list[catalog.Entry]) -> catalog.Entry | None:
        """Return the last of these backups that has all its files. Only table data is hashed."""
        stored = ChecksumSet()
        with suppress(OSError):
            async for key in self.blob_keys():
                stored.add(key.checksum)
        for entry in reversed(entries):
            with suppress(HubError, OSError):
                if not entry.is_incremental or await self._has_files(entry, stored):
                    return entry
        return None

    async def _has_files(self, entry: catalog.Entry, stored: ChecksumSet) -> bool:
        backup, absent = await self.read_manifest(entry.name), set[bytes]()
        for checksum in backup.pages:
            page = await self.read_page(checksum)
            await for_each(split_checksums(page.chunks), self.read_table_blob)
            absent.update(each for each in split_checksums(page.objects) if each not in stored)
        # The manifest accounts for the objects that the hub itself could not read.
        return len(absent.difference(backup.missing)) <= (backup.omitted or 0)

    async def delete_temporary_files(self) -> None:
        """Delete the files of killed processes. Call this while holding the lease."""
        for name in filter(_TEMPORARY.fullmatch, await self._names_in(BLOBS)):
            await self._delete_key(self._key_of(BLOBS + name))

    def _key_of(self, name: str) -> str:
        return str(self._path / name)

    async def _names_in(self, folder: str) -> list[str]:
        return await run_in_thread(catalog.list_names, self._path / folder)

    async def _read_key(self, key: str, size_max: int) -> bytes | None:
        def read(path: Path) -> bytes:
            return path.read_bytes() if path.stat().st_size <= size_max else b""

        try:
            return await run_in_thread(read, Path(key))
        except FileNotFoundError:
            return None

    async def _write_key(self, key: str, content: bytes) -> None:
        await run_in_thread(self._write, Path(key), io.BytesIO(content))

    async def _delete_key(self, key: str) -> None:
        def delete(path: Path) -> None:
            with suppress(FileNotFoundError):
                path.unlink()
                sync_directory_if_possible(path.parent)  # a manifest must not outlast its blobs

        await run_in_thread(delete, Path(key))

    def _write(self, path: Path, source: BinaryIO) -> None:
        for folder in (self._blobs, path.parent):
            if folder not in self._durable_folders:
                folder.mkdir(exist_ok=True, mode=0o700)
                sync_directory_if_possible(folder.parent)
                self._durable_folders.add(folder)
        with replacing(path, self._blobs / f"{secrets.token_hex(16)}{PART}") as file:
            shutil.copyfileobj(source, file, CHUNK)


class _FileBlob:
    """A blob that is hashed while it is read."""

    path: Path | None = None

    def __init__(self, file: Path, size: int, checksum: bytes) -> None:
        self._file = file
        self._checksum = checksum
        self.size = size

    async def read(self) -> bytes:
        return await run_in_thread(b"".join, self.pieces())

    async def chunks(self, start: int, end: int) -> AsyncIterator[bytes]:
        assert (start, end) == (0, self.size), "only a whole blob can be verified"
        read_next = partial(next, self.pieces(), b"")
        while chunk := await run_in_thread(read_next):
            yield chunk

    def pieces(self) -> Iterator[bytes]:
        """Read the file, which blocks. The end of a corrupt one raises Damaged."""
        digest = hashlib.sha256()
        with _reading(self._file), self._file.open("rb") as file:
            while piece := file.read(CHUNK):
                digest.update(piece)
                yield piece
        if digest.digest() != self._checksum:
            raise Damaged(f"{self._file} does not match its checksum")


@contextmanager
def _reading(path: Path) -> Iterator[None]:
    """A bad sector costs one object. Wrong permissions are an error, because the file is intact."""
    try:
        yield
    except FileNotFoundError:
        raise NotFound from None
    except OSError as error:
        is_lost = is_unreadable(error) and not isinstance(error, PermissionError)
        kind = Damaged if is_lost else Unavailable
        raise kind(f"{path} cannot be read: {error.strerror}") from None
