"""Scheduled incremental backups to a directory: checks the stored blobs, uploads and prunes.

Listing a directory is free, and operators delete files in it, so no run relies on a cached listing.
"""

from __future__ import annotations

import asyncio
import shutil
from contextlib import closing, suppress
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import ClassVar

import structlog

from cluster import ClusterError
from hexhub.backup import Progress
from hexhub.backup.archive import write
from hexhub.backup.archive.read import Summary
from hexhub.backup.directory_listing import BackupFolder
from hexhub.backup.incremental import exclusion, prune
from hexhub.backup.incremental.checksums import ChecksumSet
from hexhub.backup.incremental.directory_backend import PRUNING_ROOM, BackupDirectory
from hexhub.backup.incremental.inventory import Inventory
from hexhub.backup.incremental.upload import Uploader
from hexhub.backup.schedules.base import require_complete
from hexhub.backup.schedules.bucket import RESCAN_EVERY
from hexhub.backup.schedules.directory import DirectorySchedule
from hexhub.backup.schedules.directory_archives import minimum_size
from hexhub.derived import table_scans
from hexhub.domain.operations.backups import Outcome, outcomes
from hexhub.errors import HubError, NotFound, StorageFull, Unavailable
from hexhub.formats.text import byte_counts
from hexhub.runtime.task_runner import for_each
from hexhub.storage.disk.marker_files import NO_SPACE

CHECK_CONCURRENCY = 2
"""Leaves threads for the health probe and the ownership markers."""
FREE_BYTES_MIN = 128 << 20
FREE_SHARE = 0.2
"""With this much of the volume free, even a large backup causes no warning."""


@dataclass(kw_only=True)
class IncrementalDirectorySchedule(DirectorySchedule):
    """`scratch` is a directory in DATA_DIR for the data that awaits its copy."""

    incremental: ClassVar[bool] = True

    scratch: Path
    _intact: ChecksumSet = field(default_factory=ChecksumSet)
    """The blobs that were checked since `_check_began_at`, so that a retry resumes the check."""
    _check_began_at: datetime | None = None

    async def forecast_space(self, source: write.Source) -> str | None:
        with source.node.store.view() as view:
            size = max((each.size for each in outcomes(view).values()), default=0)
        with suppress(FileNotFoundError):  # the first backup creates the directory
            usage = await asyncio.to_thread(shutil.disk_usage, self.folder)
            # A FUSE mount that reports no size gets no warning.
            if usage.free < min(max(2 * size, FREE_BYTES_MIN), usage.total * FREE_SHARE):
                return f"{self.folder} has space for only {byte_counts.size(usage.free)} more"
        return None

    async def _create(self, source: write.Source, progress: Progress, rescan: bool) -> Outcome:
        folder = await self._open_for_backup(source)
        backend = BackupDirectory(self.folder, self._reserve(source))
        began_at = self._check_began_at
        if rescan or began_at is None or abs(source.now() - began_at) >= RESCAN_EVERY:
            self._intact, self._check_began_at = ChecksumSet(), source.now()
        async with exclusion.hold(folder, source, self.ownership(source)) as lease:
            await backend.delete_temporary_files()
            while True:
                try:
                    return await self._upload(backend, lease, source, progress)
                except (OSError, StorageFull) as error:
                    if isinstance(error, OSError) and error.errno not in NO_SPACE:
                        raise
                    if not await self._free_space(backend, lease, source):
                        raise StorageFull(await self._describe_shortage(backend, source)) from error

    async def verify(self, name: str, progress: Progress) -> Summary:
        began_at, self._check_began_at = self._check_began_at, None  # a failure repeats the check
        summary = await super().verify(name, progress)
        if not (summary.missing or summary.omitted):
            self._check_began_at = began_at
        return summary

    async def _upload(
        self,
        backend: BackupDirectory,
        lease: exclusion.Lease,
        source: write.Source,
        progress: Progress,
    ) -> Outcome:
        before = self.written_bytes
        with closing(Uploader(source.node, self.scratch)) as uploader:
            stored = uploader.stored
            await stored.load(backend)
            corrupt = await self._find_corrupt(backend, stored)
            name, backup = await uploader.upload(backend, lease, source, self.passphrase, progress)
        if not backup.missing:
            self.last = backup.header.created_at
        warning = await self._prune(backend, lease, stored, source, name)
        warning = warning or await _describe_unreplaced(backend, stored, corrupt)
        size, omitted = self.written_bytes - before, backup.omitted or 0
        await require_complete(source, name, set(backup.missing), omitted)
        return Outcome(at=source.now(), file=name, size=size, warning=warning, omitted=omitted)

    async def _find_corrupt(self, backend: BackupDirectory, stored: Inventory) -> list[bytes]:
        """Hash the stored blobs. All backups share them, so one bad file would damage each."""
        corrupt: list[bytes] = []

        async def check(checksum: bytes) -> None:
            if checksum in self._intact:
                return
            try:
                await backend.verify(checksum)
            except (NotFound, Unavailable):  # also a file that root has put there
                corrupt.append(checksum)
                stored.mark_corrupt(checksum)
            else:
                self._intact.add(checksum)

        await for_each(stored, check, CHECK_CONCURRENCY)
        if corrupt:
            structlog.get_logger().warning(
                "corrupt objects found in the backups", objects=len(corrupt), path=self.location
            )
        return corrupt

    async def _prune(
        self,
        backend: BackupDirectory,
        lease: exclusion.Lease,
        stored: Inventory,
        source: write.Source,
        newest: str | datetime,
    ) -> str | None:
        """Prune, and return a warning if that fails."""
        try:
            keep = await self._retention(BackupFolder(self.folder), source)
            await prune.prune(backend, lease, stored, newest, keep, self._own_clusters(source))
        except (HubError, ClusterError, OSError) as error:
            return self._report_prune_failure(error)
        return None

    async def _free_space(
        self, backend: BackupDirectory, lease: exclusion.Lease, source: write.Source
    ) -> bool:
        """Delete the failed run's blobs and the expired backups. Returns whether any had expired."""
        stored, before = Inventory(), await backend.entries()
        await stored.load(backend)
        if problem := await self._prune(backend, lease, stored, source, source.now()):
            raise StorageFull(f"No space left for the backup in {self.folder}, and {problem}")
        return len(await backend.entries()) < len(before)

    async def _describe_shortage(self, backend: BackupDirectory, source: write.Source) -> str:
        advice = ""
        if any(not each.is_incremental for each in await self.entries()):
            advice = "move older archives elsewhere, or "
        elif await self._fits_with_shortest_retention(backend, source):
            advice = "lower HEXHUB_BACKUP_KEEP to 1, or "
        return f"No space left for the backup in {self.folder}: {advice}enlarge its volume"

    async def _fits_with_shortest_retention(
        self, backend: BackupDirectory, source: write.Source
    ) -> bool:
        """Backups share their objects, so deleting restore points often frees next to nothing."""
        retained, freed = await prune.find_retained_blobs(backend, source.now(), 1), 0
        async for key in backend.blob_keys():
            if key.checksum not in retained:
                freed += (await backend.open(key.checksum)).size
        needed = await table_scans.read_in_thread(source.node.store, minimum_size, retained)
        room = await self._measure_room(source)
        return room < needed + PRUNING_ROOM <= room + freed


async def _describe_unreplaced(
    backend: BackupDirectory, stored: Inventory, corrupt: list[bytes]
) -> str | None:
    """Describe the corrupt blobs that a retained backup needs, and that the hub no longer has."""
    keys = [key for each in corrupt if each not in stored async for key in backend.blob_keys(each)]
    if not keys:
        return None
    path = backend.at_generation(keys[0].generation).locate_blob(keys[0].checksum.hex())
    return (
        f"corrupt or unreadable files of earlier backups that the hub cannot replace: {len(keys)}, such as {path}. "
        "Check the disk, and replace the file from a copy of the backups, or delete it"
    )
