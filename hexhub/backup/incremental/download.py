"""Reads an incremental backup, to verify or restore it. Every blob is checked against its name."""

from __future__ import annotations

import asyncio
import zlib
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import replace
from pathlib import Path

from cluster import Damaged as DamagedTables
from cluster.export import write_snapshot
from hexhub.backup import TABLES, Header, InvalidBackup, Progress, table_check
from hexhub.backup.archive.read import Summary
from hexhub.backup.incremental.backend import Backend
from hexhub.backup.incremental.checksums import ChecksumSet
from hexhub.backup.incremental.manifest import Manifest, split_checksums
from hexhub.backup.restored_objects import StoreObject
from hexhub.derived import time_slices
from hexhub.errors import NotFound
from hexhub.runtime.task_runner import for_each
from hexhub.storage.damage import Damaged
from hexhub.storage.spool import Spool


class IncrementalBackup:
    """One backup. Damaged tables raise InvalidBackup; damaged objects are reported."""

    def __init__(self, backend: Backend, manifest: Manifest) -> None:
        self._backend = backend
        self._manifest = manifest
        self.header: Header = manifest.header
        self.secret = manifest.secret

    async def verify(self, progress: Progress) -> Summary:
        """Download and verify every blob, and check the tables as a restore does."""
        with table_check.scratch_directory() as folder:
            summary = await self._download(folder, self._backend.verify, progress)
            return await asyncio.to_thread(_check_tables, folder / TABLES, summary)

    async def check_briefly(self) -> None:
        """Read the first and the last page, which detects lost blobs. Raises InvalidBackup."""
        for checksum in {*self._manifest.pages[:1], *self._manifest.pages[-1:]}:
            await self._backend.read_page(checksum)

    async def unpack(self, folder: Path, store: StoreObject, progress: Progress) -> Summary:
        """Write the tables as a snapshot below `folder`, and pass each intact object to `store`."""
        spool = Spool(folder / "downloads")

        async def save_object(checksum: bytes) -> int:
            blob = await self._backend.open(checksum)
            await spool.copy_verified(blob, checksum, store)
            return blob.size

        return await self._download(folder, save_object, progress)

    async def _download(
        self, folder: Path, take_object: Callable[[bytes], Awaitable[int]], progress: Progress
    ) -> Summary:
        downloads = folder / "downloads"
        downloads.mkdir(exist_ok=True)

        async def save_chunk(checksum: bytes) -> int:
            data = await self._backend.read_table_blob(checksum)
            return await asyncio.to_thread((downloads / checksum.hex()).write_bytes, data)

        summary, chunks = await self._walk(save_chunk, take_object, progress)
        rows = _decompress(downloads, chunks)
        try:
            await asyncio.to_thread(write_snapshot, folder / TABLES, self._manifest.metadata, rows)
        except DamagedTables as error:
            raise InvalidBackup(str(error)) from None
        return summary

    async def _walk(
        self,
        take_chunk: Callable[[bytes], Awaitable[int]],
        take_object: Callable[[bytes], Awaitable[int]],
        progress: Progress,
    ) -> tuple[Summary, list[bytes]]:
        chunks: list[bytes] = []
        missing: list[str] = []
        objects, total = ChecksumSet(), 0
        for checksum in self._manifest.pages:
            page = await self._backend.read_page(checksum)
            chunks += split_checksums(page.chunks)
            await time_slices.gather(map(objects.add, split_checksums(page.objects)))

        def count(size: int) -> None:
            nonlocal total
            total += size
            progress(size)

        async def read_chunk(checksum: bytes) -> None:
            count(await take_chunk(checksum))

        async def read_object(checksum: bytes) -> None:
            # An object that the manifest lists as missing may have been uploaded by a later run.
            try:
                count(await take_object(checksum))
            except (NotFound, Damaged):
                missing.append(checksum.hex())

        await for_each(chunks, read_chunk)
        await for_each(objects, read_object)
        found = len(objects) - len(missing)
        files = len(self._manifest.pages) + len(chunks) + found
        lost = tuple(sorted(missing))
        summary = Summary(self.header, files, found, total, lost, unreadable=lost)
        return replace(summary, omitted_at_creation=self._manifest.omitted), chunks


def _check_tables(folder: Path, summary: Summary) -> Summary:
    with table_check.open_tables(folder, summary.header) as view:
        return summary.classify(view)


def _decompress(folder: Path, chunks: list[bytes]) -> Iterator[bytes]:
    for checksum in chunks:
        try:
            yield zlib.decompress((folder / checksum.hex()).read_bytes())
        except zlib.error as error:
            raise InvalidBackup(f"table chunk {checksum.hex()} cannot be read: {error}") from None
