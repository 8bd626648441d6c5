"""Scheduled backups to a directory: one full archive each, with a retention count."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from hexhub.backup import Progress, catalog, ignore_progress, read, write
from hexhub.backup.catalog import ARCHIVE_SUFFIX, Entry
from hexhub.backup.restore import FileBackup
from hexhub.backup.schedule import IncompleteBackup, Schedule
from hexhub.domain.operations.backups import Outcome
from hexhub.errors import NotFound


@dataclass(kw_only=True)
class DirectorySchedule(Schedule):
    folder: Path
    tables_only: bool

    @property
    def location(self) -> str:
        return str(self.folder)

    async def entries(self) -> list[Entry]:
        return await asyncio.to_thread(catalog.list_directory, self.folder)

    def due(self, now: datetime) -> bool:
        """Whether a backup is due, based on the newest file in the directory."""
        return self._is_due_after(catalog.list_directory(self.folder), now)

    async def _is_due(self, source: write.Source) -> bool:
        return await asyncio.to_thread(self.due, source.now())

    async def _create(self, source: write.Source, progress: Progress, rescan: bool) -> Outcome:
        path = await self.create_backup(source, progress)
        return Outcome(at=source.now(), file=path.name, size=path.stat().st_size)

    async def create_backup(
        self, source: write.Source, progress: Progress = ignore_progress
    ) -> Path:
        """Write an archive and delete all but the newest `keep`. Raises OSError, ClusterError.

        If objects cannot be read, the file is retained and IncompleteBackup is raised.
        """
        self.folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        now = source.now()
        path = self.folder / catalog.format_name(now, ARCHIVE_SUFFIX, complete=False)
        missing: list[bytes] = []
        pieces = write.stream(
            source,
            passphrase=self.passphrase,
            tables_only=self.tables_only,
            on_missing=missing.append,
        )
        await write.to_file(path, _with_progress(pieces, progress))
        if not missing:
            name = catalog.format_name(now, ARCHIVE_SUFFIX, complete=True)
            path, self.last = path.rename(self.folder / name), now
        await asyncio.to_thread(self._prune)
        if missing:
            raise IncompleteBackup(path.name, len(missing))
        return path

    def _prune(self) -> None:
        """Retain the newest `keep` files, and the newest complete backup.

        That backup may hold the only copy of an object that the later ones lack.
        """
        entries = catalog.list_directory(self.folder)
        complete = [each for each in entries if each.complete]
        # `last` differs from the newest name if a wrong clock dated a file in the future.
        last = self.last and self.last.replace(microsecond=0)
        for old in entries[: -self.keep]:
            if old not in complete[-1:] and old.at != last:
                (self.folder / old.name).unlink(missing_ok=True)

    def find(self, name: str) -> Path:
        """The backup with this file name. Raises NotFound for every other name."""
        path = self.folder / name
        if catalog.parse_name(name, ARCHIVE_SUFFIX) is None or not path.is_file():
            raise NotFound("Backup not found on this node.")
        return path

    async def verify(self, name: str, progress: Progress) -> read.Summary:
        backup = await asyncio.to_thread(FileBackup, self.find(name))
        return await backup.verify(progress)


async def _with_progress(pieces: AsyncIterator[bytes], progress: Progress) -> AsyncIterator[bytes]:
    async for piece in pieces:
        progress(len(piece))
        yield piece
