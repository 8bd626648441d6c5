"""The backup schedule, independent of the destination."""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Callable
from contextlib import (
    AbstractAsyncContextManager,
    AbstractContextManager,
    asynccontextmanager,
    suppress,
)
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import ClassVar

import structlog

from cluster import ClusterError, Node
from hexhub.backup import Header, Progress, ignore_progress
from hexhub.backup.archive.read import Summary
from hexhub.backup.archive.write import Source
from hexhub.backup.catalog import MANIFESTS, Entry
from hexhub.backup.ownership import BackupOwnership, NotOwner, describe_problem, is_suspended
from hexhub.backup.schedules import assignment
from hexhub.derived import table_scans
from hexhub.domain.core import objects
from hexhub.domain.core.encryption import StaleRootSecret
from hexhub.domain.operations import backups
from hexhub.domain.operations.backups import BackupRunning, Outcome
from hexhub.errors import HubError, NotFound
from hexhub.health.member_health import MemberHealth, unwatched
from hexhub.health.reports import BACKUP, ESSENTIAL
from hexhub.health.verdict import Verdict
from hexhub.runtime.task_runner import Task, describe
from hexhub.storage.ownership.fence import FENCE, Destination
from hexhub.storage.ownership.owner_markers import Status

RETRY_S = 60.0
ASSIGNMENT_POLL_S = 1.0
NAMED_MAX = 3


class IncompleteBackup(HubError):
    """A backup was written without the objects that could not be read, or did not fit."""

    def __init__(self, name: str, problem: str, omitted: int = 0) -> None:
        super().__init__(f"{name} {problem}")
        self.name, self.omitted = name, omitted


async def require_complete(source: Source, name: str, missing: set[bytes], omitted: int) -> None:
    """Raise IncompleteBackup if the backup lacks irreplaceable objects."""
    if missing:
        labels = await table_scans.read_in_thread(
            source.node.store, lambda view: objects.describe_irreplaceable(view, missing)
        )
        names = sorted(labels.values())
        named = ", ".join(names[:NAMED_MAX]) + (", …" if len(missing) > NAMED_MAX else "")
        problem = (
            f"is missing {len(missing)} of its objects{f' ({named})' if names else ''}: "
            "run `hexhub storage verify --deep --repair`"
            + ", or `hexhub mirror evict`"
            * any(each.startswith("mirror ") for each in names)
        )
        raise IncompleteBackup(name, problem, omitted)


@dataclass(kw_only=True)
class Schedule(ABC):
    """The backup schedule and its state. `last` is the start of the newest complete backup."""

    incremental: ClassVar[bool] = False
    in_bucket: ClassVar[bool] = False
    """All voters use the same bucket, but each may have its own directory."""
    check_interval_s: ClassVar[float] = 60.0
    token_pause_s: ClassVar[float] = 1.0

    every: timedelta
    keep: int
    passphrase: str | None
    is_secret_generated: bool = False
    """Whether the operator may have no copy of the root secret."""
    needs_rescan: bool = False
    """Whether the destination lost data, so that the next run must not rely on earlier ones."""
    failures: int = 0
    prune_failures: int = 0
    written_bytes: int = 0
    last: datetime | None = None
    last_failure: tuple[float, type[Exception], str] | None = None
    """The monotonic time, error type and message of this node's last backup, if that failed."""
    health: MemberHealth | None = None
    _turn: asyncio.Lock = field(default_factory=asyncio.Lock)
    _ownership: BackupOwnership | None = None
    _resumed: asyncio.Event = field(default_factory=asyncio.Event)

    @property
    def needs_passphrase(self) -> bool:
        """Whether the backups omit a root secret that would be lost with the hub."""
        return self.is_secret_generated and self.passphrase is None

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
    async def inspect(self, entry: Entry) -> Header:
        """Check a listed backup with a few reads. Raises NotFound, InvalidBackup."""

    @abstractmethod
    async def has_only_empty_hubs(self) -> bool:
        """Whether every backup at the destination is that of a hub without releases, keys or rules."""

    @abstractmethod
    async def _is_due(self, source: Source) -> bool: ...

    @abstractmethod
    async def _create(self, source: Source, progress: Progress, rescan: bool) -> Outcome: ...

    @abstractmethod
    def _open_briefly(self) -> AbstractAsyncContextManager[Destination]:
        """Open the destination for a few requests."""

    async def forecast_space(self, source: Source) -> str | None:
        """Describe the shortage of space that the backups are approaching, if any."""
        return None

    async def _stored_clusters(self) -> set[str]:
        """The clusters whose backups a claim must take over, besides those in the markers."""
        return set()

    async def _register_member(self, destination: Destination, node: Node) -> None:
        """Record that this voter uses the destination, if the other voters cannot know that."""
        return

    async def _check_ownership(self, destination: Destination, source: Source) -> Status:
        return await self.ownership(source).check(destination)

    def ownership(self, source: Source) -> BackupOwnership:
        """The guard of the destination, for the source's node."""
        if self._ownership is None or self._ownership.rule.node is not source.node:
            self._ownership = BackupOwnership(source.node, source.clock)
        return self._ownership

    async def read_ownership(self, source: Source) -> Status:
        """Read the destination's ownership markers."""
        async with self._open_briefly() as destination:
            return await self._check_ownership(destination, source)

    async def probe_destination(self) -> None:
        """Read one marker, and raise if that fails."""
        async with self._open_briefly() as destination:
            await destination.read_marker(FENCE)

    async def poll_original(self, source: Source) -> bool:
        """See `Rule.poll_original`."""
        async with self._open_briefly() as destination:
            return await self.ownership(source).rule.poll_original(destination)

    async def claim(self, source: Source, *, force: bool = False) -> None:
        """Make this cluster the owner. The previous owner stops before its next change."""
        found = await self._stored_clusters()
        async with self._open_briefly() as destination:
            await self.ownership(source).claim(destination, found, force=force)
        await _clear_refusal(source)
        self._resumed.set()

    def ownership_task(self, source: Callable[[], Source]) -> Task:
        """Return the task that checks the markers and advances the fencing token."""
        ownership = self.ownership(source())
        node = ownership.rule.node
        epoch = ownership.rule.fence.read_ledger().epoch

        async def step() -> None:
            nonlocal epoch
            before, epoch = epoch, ownership.rule.fence.read_ledger().epoch
            with self._watch() as suspect:
                try:
                    await check()
                except (HubError, OSError):
                    suspect()
                    raise
            if epoch != before:  # a takeover ran on another member
                self._resumed.set()

        async def check() -> None:
            # A bucket is shared, so one member is enough to notice a copy.
            if self.in_bucket and not self._is_assigned(node) and ownership.status.state == "owned":
                return
            if not node.replica:
                async with self._open_briefly() as destination:
                    status = await self._check_ownership(destination, source())
                    await ownership.rule.renew(destination, status)
                    # An empty node that has yet to join must leave the destination untouched.
                    is_joined = status.state == "empty" and len(node.members()) > 1
                    if status.state == "owned" or is_joined:
                        await self._register_member(destination, node)
                        await _clear_refusal(source())  # another member may have taken over

        return ownership.rule.fence.task("backup_ownership", step, self.token_pause_s)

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

        async with self._attempt(source):
            rescan, self.needs_rescan = rescan or self.needs_rescan, False
            outcome = await self._create(source, count, rescan)
            self.last_failure = None
            path = f"{self.location}/{MANIFESTS if self.incremental else ''}{outcome.file}"
            structlog.get_logger().info("backup created", path=path)
            await _record(source, outcome)
            return outcome

    @asynccontextmanager
    async def _attempt(self, source: Source) -> AsyncIterator[None]:
        """Exclude this node's other backups, and record a failure."""
        source.require_member()  # a refusal is not a failed backup
        async with self._turn:
            try:
                yield
            except (BackupRunning, StaleRootSecret):  # a record would outlast the restart
                raise
            except Exception as error:
                await self._record_failure(source, error)
                raise

    def task(self, source: Callable[[], Source]) -> Task:
        """Return the task that creates due backups on one voter, usually the leader."""

        refused = False

        async def step() -> None:
            nonlocal refused
            if refused and describe_problem(self.ownership(source()).status):
                return  # `ownership_task` notices a takeover
            refused = False
            try:
                async with self._turn:  # a manual backup may be about to finish
                    with self._watch():
                        due = await self._is_due(source())
            except NotOwner as error:  # reported as the ownership state, not as a task failure
                refused = True
                structlog.get_logger().warning("backups are suspended", reason=str(error))
                await self._record_failure(source(), error)
                return
            except Exception as error:
                await self._record_failure(source(), error)
                raise
            if due:
                with suppress(BackupRunning):
                    await self._run_scheduled(source())

        return Task(
            "backup",
            lambda: self._run_until_replaced(asyncio.create_task(step()), source().node),
            self.check_interval_s,
            initial_delay_s=0,
            is_assigned=lambda: self._is_assigned(source().node),
            wake=self._resumed,
            retry_s=RETRY_S if self.in_bucket else None,
        )

    async def _run_scheduled(self, source: Source) -> None:
        await self.run(source)

    def _report_prune_failure(self, error: Exception) -> str:
        """Return the warning. The backup itself is valid."""
        self.prune_failures += 1
        structlog.get_logger().warning("backup pruning failed", error=describe(error))
        return f"old backups were not pruned: {describe(error)}"

    def _is_assigned(self, node: Node) -> bool:
        return assignment.is_assigned(node, self.health.verdict if self.health else Verdict())

    async def _run_until_replaced(self, run: asyncio.Task[None], node: Node) -> None:
        """Cancel a broken member's run, because it holds the lease that a substitute needs."""
        try:
            while not (await asyncio.wait([run], timeout=ASSIGNMENT_POLL_S))[0]:
                is_avoided = self.health and self.health.substitutes(BACKUP, *ESSENTIAL)
                if is_avoided and not self._is_assigned(node):
                    return
            run.result()
        finally:
            run.cancel()
            await asyncio.gather(run, return_exceptions=True)

    def _watch(self) -> AbstractContextManager[Callable[[], None]]:
        return self.health.watch(BACKUP) if self.health else unwatched()

    def _is_due_after(self, entries: list[Entry], now: datetime) -> bool:
        # A backup that a wrong clock dated far in the future must not suspend the schedule.
        entries = [each for each in entries if each.at - now < self.every]
        self.last = max((each.at for each in entries if each.complete), default=None)
        # Until this hub has backed up after a takeover, a restore would select the replaced one.
        began = self._ownership and self._ownership.rule.fence.read_ledger().epoch_began_at
        if began and began <= now:
            entries = [each for each in entries if each.at >= began.replace(microsecond=0)]
        # Incomplete backups count too, or one lost object would cause a backup at every check.
        return all(now - each.at >= self.every for each in entries)

    async def _record_failure(self, source: Source, error: Exception) -> None:
        self.failures += 1
        message = self._describe_failure(error)
        self.last_failure = source.clock.monotonic(), type(error), message
        if self.health is not None:
            self.health.suspect(BACKUP)
        is_refusal = isinstance(error, NotOwner) and is_suspended(self.ownership(source).status)
        await _record(source, Outcome(at=source.now(), error=message, is_refusal=is_refusal))

    def _describe_failure(self, error: Exception) -> str:
        if isinstance(error, OSError) and error.strerror:
            return f"cannot write to {error.filename or self.location}: {error.strerror}"
        return describe(error)


def require_schedule(schedule: Schedule | None) -> Schedule:
    """Return a node's schedule. Raises NotFound if it has none."""
    if schedule is None:
        raise NotFound("Backups are not configured on this node. Set HEXHUB_BACKUP_DIR.")
    return schedule


async def _record(source: Source, outcome: Outcome) -> None:
    """Replicate the result of a backup. A backup is valid even if this fails."""
    with suppress(ClusterError):
        await source.node.store.transact(backups.record_outcome, source.node.settings.name, outcome)


async def _clear_refusal(source: Source) -> None:
    """Stop advising a takeover now, because the next backup can take hours."""
    store, name = source.node.store, source.node.settings.name
    with store.view() as view:
        is_recorded = backups.has_refusal(view, name)
    if is_recorded:
        with suppress(ClusterError):
            await store.transact(backups.clear_refusal, name)
