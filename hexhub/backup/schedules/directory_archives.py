"""Scheduled archives: one full file each, with a retention count."""

from __future__ import annotations

from collections.abc import AsyncIterator, Container
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from cluster import View
from cluster.files import rename_durably
from hexhub.backup import Header, Manifest, Progress, catalog
from hexhub.backup.archive import write
from hexhub.backup.catalog import ARCHIVE_SUFFIX, Entry
from hexhub.backup.directory_listing import BackupFolder
from hexhub.backup.reserve import Reserve
from hexhub.backup.schedules.base import IncompleteBackup, require_complete
from hexhub.backup.schedules.directory import DirectorySchedule
from hexhub.backup.threads import run_in_thread
from hexhub.derived import table_scans
from hexhub.domain.core.objects import checksums_of
from hexhub.domain.operations.backups import Outcome
from hexhub.errors import StorageFull
from hexhub.formats.text.byte_counts import size as format_size
from hexhub.formats.text.plurals import pluralize
from hexhub.schema import CachedFile, Release, SourceFile
from hexhub.storage.disk.marker_files import NO_SPACE

GROWTH_MARGIN = 1.5
"""A finding appears once the retained archives could not grow by this factor."""


@dataclass(kw_only=True)
class ArchiveSchedule(DirectorySchedule):
    async def _create(self, source: write.Source, progress: Progress, rescan: bool) -> Outcome:
        """If objects cannot be read or do not fit, the file is retained and IncompleteBackup is raised."""
        folder = await self._begin(source)
        now = source.now()
        path = self.folder / catalog.format_name(now, ARCHIVE_SUFFIX, complete=False)
        try:
            await self._require_room(source)
            size, manifest = await self._write(source, path, progress, tables_only=self.tables_only)
        except (OSError, StorageFull) as error:
            if self.tables_only or (isinstance(error, OSError) and error.errno not in NO_SPACE):
                raise
            await self._write(source, path, progress, tables_only=True)
            await self._prune(folder, source)
            raise IncompleteBackup(
                path.name,
                f"has only the tables, because the packages do not fit in {self.folder}. Set "
                "HEXHUB_BACKUP_TYPE=incremental, which stores each package once, and make room for "
                f"one copy. To continue with archives, {self._room_advice}",
            ) from error
        missing, omitted = set(map(bytes.fromhex, manifest.missing)), len(manifest.omitted)
        if not missing:
            name = catalog.format_name(now, ARCHIVE_SUFFIX, complete=True)
            await run_in_thread(rename_durably, path, self.folder / name)
            path, self.last = self.folder / name, now
        await self._prune(folder, source)
        await require_complete(source, path.name, missing, omitted)
        return Outcome(at=source.now(), file=path.name, size=size, omitted=omitted)

    async def _write(
        self, source: write.Source, path: Path, progress: Progress, *, tables_only: bool
    ) -> tuple[int, Manifest]:
        written: list[Manifest] = []
        pieces = write.stream(
            source, passphrase=self.passphrase, tables_only=tables_only, on_manifest=written.append
        )
        try:
            size = await write.to_file(
                path, _with_progress(pieces, progress), self._reserve(source)
            )
        except OSError as error:
            if error.errno not in NO_SPACE:
                raise
            raise OSError(
                error.errno, f"{error.strerror} ({self.folder}): {self._advice}"
            ) from error
        return size, written[0]

    @property
    def _room_advice(self) -> str:
        free = "lower HEXHUB_BACKUP_KEEP" if self.keep > 1 else "free up space"
        return f"{free}, or enlarge the volume"

    @property
    def _advice(self) -> str:
        # In this order, because the archives are no longer pruned after the switch.
        switch = ". After the next backup, set HEXHUB_BACKUP_TYPE=incremental"
        return self._room_advice + ("" if self.tables_only else switch)

    def _reserve(self, source: write.Source) -> Reserve:
        return replace(super()._reserve(source), advice=f"Either {self._advice}")

    async def _begin(self, source: write.Source) -> BackupFolder:
        folder = await self._open_for_backup(source)
        await self.ownership(source).begin_backup(folder)
        await self._delete_leftovers(source.node)
        await self._prune(folder, source)  # a lowered limit must free a full disk
        return folder

    async def _require_room(self, source: write.Source) -> None:
        """Raise StorageFull if the objects certainly do not fit, instead of filling the disk."""
        if not self.tables_only:
            measure = partial(minimum_size, omitted=source.storage.damage)
            needed = await table_scans.read_in_thread(source.node.store, measure)
            if needed > await self._measure_room(source):
                raise StorageFull(f"no space left in {self.folder}")

    async def forecast_space(self, source: write.Source) -> str | None:
        sizes = [each.size or 0 for each in sorted(await self._own_archives(source))]
        keep = await self._retention(BackupFolder(self.folder), source)
        # The oldest archive is deleted only after the next one is complete.
        size_max = (await self._measure_room(source) + sum(sizes)) / (keep + 1)
        if not sizes or sizes[-1] * GROWTH_MARGIN <= size_max:
            return None
        return (
            f"{self.folder} has space to retain {pluralize(keep, 'archive')} of {format_size(int(size_max))}, "
            f"and the newest has {format_size(sizes[-1])}. Larger archives stop the backups"
        )

    async def _own_archives(self, source: write.Source) -> dict[Entry, Header]:
        headers = await BackupFolder(self.folder).read_headers()
        clusters = self._own_clusters(source)
        return {
            entry: header
            for entry, header in headers.items()
            if header and header.cluster in clusters and not entry.is_incremental
        }

    async def _prune(self, folder: BackupFolder, source: write.Source) -> None:
        """Retain this hub's newest `keep` files, complete backups, and archives with objects.

        Any of those may hold the only intact copy of an object: before 0.8.0, an archive with a
        corrupt object was named complete. A file is deleted only if its header names this cluster,
        or one that it replaced.
        """
        guard, ours = self.ownership(source), await self._own_archives(source)
        await guard.require_owner(folder)
        entries = catalog.order(ours, guard.rule.cluster)
        complete = [each for each in entries if each.complete]
        # `last` is not the newest in log order after a rollback under an older release.
        last = self.last and self.last.replace(microsecond=0)
        keep = await self._retention(folder, source)
        with_objects = [each for each in entries if not ours[each].tables_only]
        whole = [each for each in with_objects if each.complete]
        retained = {*complete[-keep:], *with_objects[-keep:], *whole[-keep:]}
        for old in entries[:-keep]:
            if old not in retained and old.at != last:
                await run_in_thread(partial((self.folder / old.name).unlink, missing_ok=True))


def minimum_size(view: View, omitted: Container[bytes]) -> int:
    """A lower bound for a backup, which stores each other object once and uncompressed."""
    sizes = {row.checksum: row.size for row in view.scan(CachedFile) if not row.is_fill}
    sizes.update((row.checksum, row.size) for row in view.scan(SourceFile) if not row.evicted)
    for release in view.scan(Release):
        sizes.update(
            zip(checksums_of(release), (release.size, release.docs_size or 0), strict=False)
        )
    return sum(size for checksum, size in sizes.items() if checksum not in omitted)


async def _with_progress(pieces: AsyncIterator[bytes], progress: Progress) -> AsyncIterator[bytes]:
    async for piece in pieces:
        progress(len(piece))
        yield piece
