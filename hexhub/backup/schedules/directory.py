"""Scheduled backups to a directory, of either type: ownership, listing and retries."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, nullcontext, suppress
from dataclasses import dataclass, field
from pathlib import Path

from cluster import Node
from hexhub.backup import Header, Progress, catalog
from hexhub.backup.archive import read, write
from hexhub.backup.catalog import ARCHIVE_SUFFIX, Entry
from hexhub.backup.directory_listing import BackupFolder
from hexhub.backup.incremental.directory_backend import BackupDirectory
from hexhub.backup.incremental.download import IncrementalBackup
from hexhub.backup.reserve import Reserve
from hexhub.backup.restoring.restore import Backup, FileBackup
from hexhub.backup.schedules.base import RETRY_S, IncompleteBackup, Schedule
from hexhub.backup.threads import run_in_thread
from hexhub.domain.operations import backups
from hexhub.errors import NotFound, StorageFull, Unavailable
from hexhub.runtime.task_runner import describe
from hexhub.storage.ownership import owner_markers
from hexhub.storage.ownership.fence import Destination

MEMBER = "member-"
"""Each voter that uses the directory has a marker. Paths do not reveal whether it is shared."""
BACKOFF_FACTOR, BACKOFF_MAX_S = 4, 6 * 3600.0
FREED_MIN = 1 << 20
"""With a tenth of the previous room, this much ends a backoff. The node's own files fluctuate."""


@dataclass(frozen=True)
class _Backoff:
    """A costly failure, and the conditions under which it occurred."""

    error: str
    at: float
    delay_s: float
    room: float
    keep: int


@dataclass(kw_only=True)
class DirectorySchedule(Schedule):
    folder: Path
    tables_only: bool = False
    check_volume: Callable[[], None] | None = None
    """Raises OSError if the directory's volume is not mounted."""
    _cleaning: asyncio.Lock = field(default_factory=asyncio.Lock)
    _is_clean: bool = False
    _backoff: _Backoff | None = None

    @property
    def location(self) -> str:
        return str(self.folder)

    async def entries(self) -> list[Entry]:
        return await BackupFolder(self.folder).entries()

    async def has_only_empty_hubs(self) -> bool:
        headers = await BackupFolder(self.folder).read_headers()
        return all(header and header.is_dispensable for header in headers.values())

    async def probe_destination(self) -> None:
        await self._require_mounted()
        await super().probe_destination()

    async def _require_mounted(self) -> None:
        """A takeover omits this check, because it must succeed without the volume."""
        if self.check_volume is not None:
            await run_in_thread(self.check_volume)

    def _open_briefly(self) -> AbstractAsyncContextManager[BackupFolder]:
        return nullcontext(BackupFolder(self.folder))

    async def _stored_clusters(self) -> set[str]:
        headers = await BackupFolder(self.folder).read_headers()
        return {header.cluster for header in headers.values() if header}

    async def _check_ownership(
        self, destination: Destination, source: write.Source
    ) -> owner_markers.Status:
        """Check the markers, after adopting a directory from a release that wrote none."""
        guard = self.ownership(source)
        status = await guard.check(destination)
        if status.state == "unclaimed" and guard.rule.is_member() and await self._is_ours(source):
            await owner_markers.write_claim(destination, guard.rule.marker())
            return await guard.check(destination)
        if status.state == "owned":
            await self._delete_leftovers(source.node)
        return status

    async def _delete_leftovers(self, node: Node) -> None:
        """Delete the partial archives of killed processes, before this process writes its first."""
        async with self._cleaning:
            if not self._is_clean:
                status = node.status()
                await BackupFolder(self.folder).delete_partial(status.cluster, status.node)
                self._is_clean = True

    async def _register_member(self, destination: Destination, node: Node) -> None:
        marker = MEMBER + node.member_name
        if node.clustered and await destination.read_marker(marker) is None:
            await destination.write_marker(marker, b"")

    async def _retention(self, folder: BackupFolder, source: write.Source) -> int:
        """The longest retention of the voters that share this directory."""
        markers = await folder.list_markers()
        members = [each.removeprefix(MEMBER) for each in markers if each.startswith(MEMBER)]
        return max(self.keep, source.longest_retention(members))

    async def _is_ours(self, source: write.Source) -> bool:
        """Whether this cluster is the last one that used the unmarked directory."""
        rule, headers = self.ownership(source).rule, await BackupFolder(self.folder).read_headers()
        ours = self._own_clusters(source)
        own = [each for each, h in headers.items() if h and h.cluster in ours]
        others = {each: h for each, h in headers.items() if each.size != 0 and each not in own}
        has_releases = not rule.may_be_replacement()
        if own and has_releases:  # an unreadable file is no evidence of another hub
            others = {each: h for each, h in others.items() if h}
        if not others:
            return True
        # A node backs up its empty hub before it joins a cluster.
        all_empty = all(h and h.empty for h in others.values())
        # The others are leftovers if this hub has created a backup since, here or on another member.
        with source.node.store.view() as view:
            names = [each.file for each in backups.outcomes(view).values()]
        created = [catalog.parse_name(name.partition(".")[0], "") for name in names]
        superseded = any(each and each.at > max(others).at for each in (*own, *created))
        # A hub without releases may have backed itself up after a disaster.
        return (all_empty or superseded) if has_releases else (all_empty and superseded)

    async def _is_due(self, source: write.Source) -> bool:
        await self._require_mounted()
        # Another hub's backups do not count.
        guard = self.ownership(source)
        guard.require_usable(await self.read_ownership(source))
        headers = await BackupFolder(self.folder).read_headers()
        own = [each for each, h in headers.items() if h is None or h.cluster == guard.rule.cluster]
        is_due = self._is_due_after(own, source.now())
        self._backoff = self._backoff if is_due else None
        return is_due

    async def _run_scheduled(self, source: write.Source) -> None:
        """Back off after a failure that wrote data, because each attempt can fill the disk."""
        last, written = self._backoff, self.written_bytes
        if last and source.clock.monotonic() < last.at + last.delay_s:
            has_freed = await self._measure_room(source) > 1.1 * last.room + FREED_MIN
            if self.keep >= last.keep and not has_freed:
                raise Unavailable(f"the next backup is postponed after a failure: {last.error}")
        try:
            await self.run(source)
        except IncompleteBackup:
            raise  # the next one is not due yet
        except Exception as error:
            if self.written_bytes > written or isinstance(error, StorageFull):
                delay_s = last.delay_s * BACKOFF_FACTOR if last else RETRY_S
                delay_s = min(delay_s, BACKOFF_MAX_S, self.every.total_seconds())
                room, now = await self._measure_room(source), source.clock.monotonic()
                self._backoff = _Backoff(describe(error), now, delay_s, room, self.keep)
            raise

    def _reserve(self, source: write.Source) -> Reserve:
        settings = source.node.settings
        return Reserve(self.folder, settings.directory, settings.disk_reserve)

    async def _measure_room(self, source: write.Source) -> float:
        with suppress(OSError):  # the first backup creates the directory
            return await run_in_thread(self._reserve(source).room)
        return math.inf

    def _own_clusters(self, source: write.Source) -> set[str]:
        """This cluster and those that it replaced. Only their backups expire."""
        rule = self.ownership(source).rule
        return {rule.cluster, *rule.replaced_clusters()}

    async def _open_for_backup(self, source: write.Source) -> BackupFolder:
        folder = BackupFolder(self.folder)
        await self._require_mounted()
        await source.require_attached()
        await self._check_ownership(folder, source)
        return folder

    def find(self, name: str) -> Path:
        """The archive with this file name. Raises NotFound for every other name."""
        path = self.folder / name
        if catalog.parse_name(name, ARCHIVE_SUFFIX) is None or not path.is_file():
            raise NotFound("Backup not found on this node.")
        return path

    async def inspect(self, entry: Entry) -> Header:
        backup = await open_backup(self.folder / entry.path)
        if isinstance(backup, IncrementalBackup):
            await backup.check_briefly()
        return backup.header

    async def verify(self, name: str, progress: Progress) -> read.Summary:
        entry = catalog.parse_name(name, catalog.MANIFEST_SUFFIX)
        path = self.folder / entry.path if entry else await run_in_thread(self.find, name)
        return await (await open_backup(path)).verify(progress)


async def open_backup(path: Path) -> Backup:
    """Open an archive, or the manifest of an incremental backup. Raises NotFound, InvalidBackup."""
    if catalog.parse_name(path.name, catalog.MANIFEST_SUFFIX) is None:
        return await run_in_thread(FileBackup, path)
    backend = BackupDirectory((await run_in_thread(path.resolve)).parent.parent)
    return IncrementalBackup(backend, await backend.read_manifest(path.name))
