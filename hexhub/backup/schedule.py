"""Scheduled backups to a directory, with a retention count."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path

import structlog

from hexhub.backup import write
from hexhub.domain.operations.backups import Outcome
from hexhub.errors import HubError, NotFound
from hexhub.task_runner import Task, describe

CHECK_INTERVAL_S = 60.0
STAMP = "%Y%m%dT%H%M%SZ"
INCOMPLETE = "-incomplete"
NAME = re.compile(rf"hexhub-(\d{{8}}T\d{{6}}Z)(?:{INCOMPLETE})?\.tar\.gz")

OutcomeCallback = Callable[[Outcome], Awaitable[None]]


class IncompleteBackup(HubError):
    """A backup was written without the objects that could not be read."""


def _is_complete(path: Path) -> bool:
    return INCOMPLETE not in path.name


def _ignore_progress(count: int) -> None:
    """The default progress callback."""


@dataclass(kw_only=True)
class Schedule:
    """The backup schedule and its state. `last` is the start of the newest complete backup."""

    folder: Path
    every: timedelta
    keep: int
    passphrase: str | None
    tables_only: bool
    failures: int = 0
    last: datetime | None = None
    _turn: asyncio.Lock = field(default_factory=asyncio.Lock)

    def due(self, now: datetime) -> bool:
        """Whether a backup is due, based on the newest file in the directory."""
        files = self.kept()
        self.last = max((moment for moment, path in files if _is_complete(path)), default=None)
        # Incomplete files count too, or one lost object would cause a full backup at every check.
        return all(now - moment >= self.every for moment, _ in files)

    async def create_backup(
        self, source: write.Source, progress: Callable[[int], None] = _ignore_progress
    ) -> Path:
        """Create a backup now and delete all but the newest `keep`. Raises OSError, ClusterError.

        `progress` gets the size of each piece that is written. If objects cannot be read, the file
        is retained and IncompleteBackup is raised.
        """
        async with self._turn:
            return await self._create_backup(source, progress)

    async def _create_backup(self, source: write.Source, progress: Callable[[int], None]) -> Path:
        self.folder.mkdir(parents=True, exist_ok=True, mode=0o700)
        now = source.now()
        stem = f"hexhub-{now.astimezone(UTC).strftime(STAMP)}"
        path = self.folder / f"{stem}{INCOMPLETE}.tar.gz"
        missing: list[bytes] = []
        pieces = write.stream(
            source,
            passphrase=self.passphrase,
            tables_only=self.tables_only,
            on_missing=missing.append,
        )
        await write.to_file(path, _with_progress(pieces, progress))
        if missing:
            self._prune()
            raise IncompleteBackup(
                f"{path.name} is missing {len(missing)} of its objects: "
                "run `hexhub storage verify --deep --repair`"
            )
        path = path.rename(self.folder / f"{stem}.tar.gz")
        self.last = now
        self._prune()
        return path

    def _prune(self) -> None:
        """Retain the newest `keep` files, and the newest complete backup.

        That backup may hold the only copy of an object that the later ones lack.
        """
        files = [path for _, path in sorted(self.kept())]
        newest_complete = max(filter(_is_complete, files), default=None)
        for old in files[: -self.keep]:
            if old != newest_complete:
                old.unlink(missing_ok=True)

    def task(self, source: write.Source, note: OutcomeCallback) -> Task:
        """Return the leader's task that creates due backups. `note` receives each result."""

        async def step() -> None:
            try:
                if not await asyncio.to_thread(self.due, source.now()):
                    return
                path = await self.create_backup(source)
                outcome = Outcome(at=source.now(), file=path.name, size=path.stat().st_size)
            except Exception as error:
                self.failures += 1
                await note(Outcome(at=source.now(), error=describe(error)))
                raise
            structlog.get_logger().info("backup created", path=str(path))
            await note(outcome)

        return Task("backup", step, CHECK_INTERVAL_S, initial_delay_s=0, leader_only=True)

    def find(self, name: str) -> Path:
        """The backup with this file name. Raises NotFound for every other name."""
        path = self.folder / name
        if NAME.fullmatch(name) is None or not path.is_file():
            raise NotFound("Backup not found on this node.")
        return path

    def kept(self) -> list[tuple[datetime, Path]]:
        """The backups in the folder: when each was started, and its file."""
        if not self.folder.is_dir():
            return []
        matches = [(NAME.fullmatch(path.name), path) for path in self.folder.iterdir()]
        return [
            (datetime.strptime(match[1], STAMP).replace(tzinfo=UTC), path)
            for match, path in matches
            if match
        ]


async def _with_progress(
    pieces: AsyncIterator[bytes], progress: Callable[[int], None]
) -> AsyncIterator[bytes]:
    async for piece in pieces:
        progress(len(piece))
        yield piece
