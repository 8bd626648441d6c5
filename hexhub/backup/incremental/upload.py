"""Creates an incremental backup: uploads the blobs that the backend lacks, then the manifest."""

from __future__ import annotations

import asyncio
import hashlib
import shutil
import zlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import msgspec

from cluster import DiskFull, Node, Record
from cluster.export import Chunk, Exporter
from hexhub.backup import Progress, catalog
from hexhub.backup.archive import write
from hexhub.backup.incremental import manifest
from hexhub.backup.incremental.backend import Backend
from hexhub.backup.incremental.checksums import ChecksumSet
from hexhub.backup.incremental.exclusion import Lease
from hexhub.backup.incremental.inventory import Inventory
from hexhub.domain.core import mail_queue, objects
from hexhub.runtime.task_runner import for_each
from hexhub.schema import Mail
from hexhub.storage import Spooled
from hexhub.storage.copying.verified_copy import NO_COPY, copy_object
from hexhub.storage.spool import Spool

CHUNKS_PER_PAGE = 8
EXPORTS_MAX = 4


@dataclass(frozen=True, slots=True)
class _SavedChunk:
    checksum: bytes
    objects: bytes
    irreplaceable: bytes
    starts_page: bool


class Uploader:
    """Remembers the backend's blobs and the exported chunks between runs.

    New chunks wait in `folder`, so that a slow backend does not prolong the export.
    """

    def __init__(self, node: Node, folder: Path) -> None:
        self._node = node
        self._folder = folder
        self._exporter = Exporter(
            node.store, self._save_chunk, self._is_saved, omit={Mail: mail_queue.may_contain_secret}
        )
        self._staged: dict[bytes, Spooled] = {}
        self._complete_pages: set[bytes] = set()
        self.stored = Inventory()
        self.close = self._exporter.close

    async def upload(
        self,
        backend: Backend,
        lease: Lease,
        source: write.Source,
        passphrase: str | None,
        progress: Progress,
    ) -> tuple[str, manifest.Manifest]:
        """Create a backup, and return its name and manifest."""
        if source.prepare is not None:
            await source.prepare()
        spool = await asyncio.to_thread(Spool, self._folder)
        status = source.node.status()
        missing: list[bytes] = []
        upload = partial(self.stored.upload, backend)

        async def copy(checksum: bytes) -> None:
            if staged := self._staged.get(checksum):
                await upload(staged)
                progress(staged.size)
                return
            try:
                progress(await copy_object(source.storage, checksum, spool, upload))
            except NO_COPY:  # an outage fails the run instead
                missing.append(checksum)

        try:
            # An object may be deleted with its row after the export. It is only lost if the next
            # export still references it.
            for _ in range(EXPORTS_MAX):
                missed_before = set(missing)
                missing.clear()
                export = await self._exporter.export(
                    lambda view: write.build_header(
                        source, status, view, passphrase, tables_only=False
                    ),
                    lease.renew,
                )
                pages, absent = await asyncio.to_thread(self._plan, export.chunks)
                await for_each(absent, copy)
                if missed_before.issuperset(missing):
                    break
        finally:
            self._staged = {}
            await asyncio.to_thread(shutil.rmtree, self._folder, ignore_errors=True)
        self._complete_pages = set() if missing else set(pages)
        required = await asyncio.to_thread(_find_irreplaceable, export.chunks, missing)
        write.log_omitted(len(missing) - len(required))
        backup = manifest.Manifest(
            header=export.description,
            secret=await write.encrypt_root_secret(source, passphrase),
            metadata=export.metadata,
            pages=pages,
            missing=required,
            omitted=len(missing) - len(required),
        )
        name = catalog.format_name(
            backup.header.created_at, catalog.MANIFEST_SUFFIX, complete=not required
        )
        data = manifest.encode(backup)
        await backend.write_intent(name, pages)
        async with lease.confirmed():
            await backend.write_manifest(name, data)
        progress(len(data))
        return name, backup

    def _save_chunk(self, chunk: Chunk) -> _SavedChunk:
        records = list(chunk.records) if chunk.table in objects.REFERENCING_TABLES else []
        referenced = _join_checksums(records)
        is_hosted = chunk.table is not None and objects.is_hosted(chunk.table)
        return _SavedChunk(
            self._stage(zlib.compress(chunk.data, write.TABLES_LEVEL)),
            referenced,
            referenced if is_hosted else _join_checksums(filter(objects.is_irreplaceable, records)),
            # Decided by key, so that a new chunk does not shift all later pages.
            starts_page=hashlib.sha256(chunk.start).digest()[0] % CHUNKS_PER_PAGE == 0,
        )

    def _is_saved(self, chunk: _SavedChunk) -> bool:
        return chunk.checksum in self.stored or chunk.checksum in self._staged

    def _stage(self, data: bytes) -> bytes:
        checksum = hashlib.sha256(data).digest()
        if checksum not in self.stored and checksum not in self._staged:
            if not self._node.settings.room(len(data)):
                raise DiskFull("not enough disk space for a backup in the data directory")
            path = self._folder / checksum.hex()
            path.touch(0o600)
            path.write_bytes(data)
            self._staged[checksum] = Spooled(path, len(data), checksum)
        return checksum

    def _plan(self, chunks: list[_SavedChunk]) -> tuple[list[bytes], ChecksumSet]:
        """Stage the pages. Returns their checksums, and all blobs that the backend lacks."""
        pages, absent = [], ChecksumSet()
        for page in _paginate(chunks):
            checksum = self._stage(msgspec.msgpack.encode(page))
            pages.append(checksum)
            if checksum not in self._complete_pages:
                needed = manifest.split_checksums(checksum + page.chunks + page.objects)
                absent.update(each for each in needed if each not in self.stored)
        return pages, absent


def _join_checksums(rows: Iterable[Record]) -> bytes:
    return b"".join(checksum for row in rows for checksum in objects.required_checksums(row))


def _paginate(chunks: list[_SavedChunk]) -> Iterator[manifest.Page]:
    starts = [number for number, chunk in enumerate(chunks) if chunk.starts_page or not number]
    for start, stop in zip(starts, [*starts[1:], len(chunks)], strict=True):
        yield manifest.Page(
            b"".join(chunk.checksum for chunk in chunks[start:stop]),
            b"".join(chunk.objects for chunk in chunks[start:stop]),
        )


def _find_irreplaceable(chunks: list[_SavedChunk], checksums: list[bytes]) -> list[bytes]:
    """Use the exported rows, because the tables may have changed since."""
    if not checksums:
        return []
    required = b"".join(chunk.irreplaceable for chunk in chunks)
    return sorted(set(checksums).intersection(manifest.split_checksums(required)))
