"""The backup schedule, independent of the destination."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import ClassVar

import structlog

from cluster import ClusterError
from hexhub.backup import Progress, ignore_progress
from hexhub.backup.catalog import Entry
from hexhub.backup.read import Summary
from hexhub.backup.write import Source
from hexhub.domain.operations import backups
from hexhub.domain.operations.backups import BackupRunning, Outcome
from hexhub.errors import HubError, NotFound, StateConflict
from hexhub.task_runner import Task, describe

RETRY_S = 60.0


class IncompleteBackup(HubError):
    """A backup was written without the objects that could not be read."""

    def __init__(self, name: str, missing: int) -> None:
        super().__init__(
            f"{name} is missing {missing} of its objects: "
            "run `hexhub storage verify --deep --repair`"
        )
        self.name = name


@dataclass(kw_only=True)
class Schedule(ABC):
    """The backup schedule and its state. `last` is the start of the newest complete backup."""

    incremental: ClassVar[bool] = False
    check_interval_s: ClassVar[float] = 60.0

    every: timedelta
    keep: int
    passphrase: str | None
    failures: int = 0
    prune_failures: int = 0
    written_bytes: int = 0
    last: datetime | None = None
    _turn: asyncio.Lock = field(default_factory=asyncio.Lock)

    @property
    @abstractmethod
    def location(self) -> str:
        """The directory or S3 URL."""

    @abstractmethod
    async def entries(self) -> list[Entry]:
        """The backups at the destination, oldest first."""

    @abstractmethod
    async def verify(self, name: str, progress: Progress) -> Summary:
        """Read a whole backup and verify every checksum. Raises NotFound, InvalidBackup."""

    @abstractmethod
    async def _is_due(self, source: Source) -> bool: ...

    @abstractmethod
    async def _create(self, source: Source, progress: Progress, rescan: bool) -> Outcome: ...

    async def run(
        self,
        source: Source,
        progress: Progress = ignore_progress,
        *,
        rescan: bool = False,
    ) -> Outcome:
        """Create a backup now, apply the retention policy and record the result.

        With `rescan`, an incremental backup relies on nothing that earlier runs cached.
        """

        def count(size: int) -> None:
            self.written_bytes += size
            progress(size)

        if source.node.former_member:  # backups of its empty hub would displace the cluster's
            raise StateConflict("this node is no longer a cluster member: back up a member")
        async with self._turn:
            try:
                outcome = await self._create(source, count, rescan)
            except BackupRunning:
                raise
            except Exception as error:
                await self._record_failure(source, error)
                raise
            structlog.get_logger().info("backup created", path=f"{self.location}/{outcome.file}")
            await _record(source, outcome)
            return outcome

    def task(self, source: Callable[[], Source]) -> Task:
        """Return the leader's task that creates due backups."""

        async def step() -> None:
            try:
                async with self._turn:  # a manual backup may be about to finish
                    due = await self._is_due(source())
            except Exception as error:
                await self._record_failure(source(), error)
                raise
            if due:
                with suppress(BackupRunning):
                    await self.run(source())

        return Task(
            "backup",
            step,
            self.check_interval_s,
            initial_delay_s=0,
            leader_only=True,
            retry_s=RETRY_S if self.incremental else None,
        )

    def _is_due_after(self, entries: list[Entry], now: datetime) -> bool:
        # A backup that a wrong clock dated far in the future must not suspend the schedule.
        entries = [each for each in entries if each.at - now < self.every]
        self.last = max((each.at for each in entries if each.complete), default=None)
        # Incomplete backups count too, or one lost object would cause a backup at every check.
        return all(now - each.at >= self.every for each in entries)

    async def _record_failure(self, source: Source, error: Exception) -> None:
        self.failures += 1
        await _record(source, Outcome(at=source.now(), error=describe(error)))


def require_schedule(schedule: Schedule | None) -> Schedule:
    """Return a node's schedule. Raises NotFound if it has none."""
    if schedule is None:
        raise NotFound("Backups are not configured on this node. Set HEXHUB_BACKUP_DIR.")
    return schedule


async def _record(source: Source, outcome: Outcome) -> None:
    """Replicate the result of a backup. A backup is valid even if this fails."""
    with suppress(ClusterError):
        await source.node.store.transact(backups.record_outcome, source.node.settings.name, outcome)
