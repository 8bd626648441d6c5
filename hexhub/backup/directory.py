"""Scheduled backups to a directory: one full archive each, with a retention count."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from cluster import Node
from cluster.files import rename_durably
from hexhub.backup import Progress, catalog, ignore_progress, read, write
from hexhub.backup.catalog import ARCHIVE_SUFFIX, Entry
from hexhub.backup.folder import BackupFolder, run_in_thread
from hexhub.backup.reserve import Reserve
from hexhub.backup.restore import FileBackup
from hexhub.backup.schedule import IncompleteBackup, Schedule
from hexhub.domain.operations import backups
from hexhub.domain.operations.backups import Outcome
from hexhub.errors import NotFound
from hexhub.storage import ownership
from hexhub.storage.fence import Destination
from hexhub.storage.marker_files import NO_SPACE

MEMBER = "member-"
"""Each voter that uses the directory has a marker. Paths do not reveal whether it is shared."""


@dataclass(kw_only=True)
class DirectorySchedule(Schedule):
    folder: Path
    tables_only: bool
    check_volume: Callable[[], None] | None = None
    """Raises OSError if the directory's volume is not mounted."""
    _cleaning: asyncio.Lock = field(default_factory=asyncio.Lock)
    _is_clean: bool = False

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
    ) -> ownership.Status:
        """Check the markers, after adopting a directory from a release that wrote none."""
        guard = self.ownership(source)
        status = await guard.check(destination)
        if status.state == "unclaimed" and guard.rule.is_member() and await self._is_ours(source):
            await ownership.write_claim(destination, guard.rule.marker())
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
        ours = {rule.cluster, *rule.replaced_clusters()}
        own = [each for each, h in headers.items() if h and h.cluster in ours]
        others = {each: h for each, h in headers.items() if each.size and each not in own}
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
        created = [catalog.parse_name(name, ARCHIVE_SUFFIX) for name in names]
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
        return self._is_due_after(own, source.now())

    async def _create(self, source: write.Source, progress: Progress, rescan: bool) -> Outcome:
        path = await self.create_backup(source, progress)
        return Outcome(
            at=source.now(), file=path.name, size=(await run_in_thread(path.stat)).st_size
        )

    async def create_backup(
        self, source: write.Source, progress: Progress = ignore_progress
    ) -> Path:
        """Write an archive and apply the retention limit. Raises OSError, NotOwner.

        If objects cannot be read, the file is retained and IncompleteBackup is raised.
        """
        folder, guard = BackupFolder(self.folder), self.ownership(source)
        await self._require_mounted()
        await source.require_attached()
        await self._check_ownership(folder, source)
        await guard.begin_backup(folder)
        await self._delete_leftovers(source.node)
        await self._prune(folder, source)  # a lowered limit must free a full disk
        now = source.now()
        path = self.folder / catalog.format_name(now, ARCHIVE_SUFFIX, complete=False)
        missing: list[bytes] = []
        pieces = write.stream(
            source,
            passphrase=self.passphrase,
            tables_only=self.tables_only,
            on_missing=missing.append,
        )
        settings = source.node.settings
        reserve = Reserve(self.folder, settings.directory, settings.disk_reserve)
        try:
            await write.to_file(path, _with_progress(pieces, progress), reserve)
        except OSError as error:
            if error.errno not in NO_SPACE:
                raise
            advice = f"lower HEXHUB_BACKUP_KEEP, or enlarge the volume of {self.folder}"
            raise OSError(error.errno, f"{error.strerror}: {advice}") from error
        if not missing:
            name = catalog.format_name(now, ARCHIVE_SUFFIX, complete=True)
            await run_in_thread(rename_durably, path, self.folder / name)
            path, self.last = self.folder / name, now
        await self._prune(folder, source)
        if missing:
            raise IncompleteBackup(path.name, len(missing))
        return path

    async def _prune(self, folder: BackupFolder, source: write.Source) -> None:
        """Retain this hub's newest `keep` files, and its newest `keep` complete backups.

        Any of those may hold the only intact copy of an object: before 0.8.0, an archive with a
        corrupt object was named complete. A file is deleted only if its header names this cluster,
        or one that it replaced.
        """
        guard, headers = self.ownership(source), await folder.read_headers()
        await guard.require_owner(folder)
        clusters = {guard.rule.cluster, *guard.rule.replaced_clusters()}
        ours = {each: h for each, h in headers.items() if h and h.cluster in clusters}
        entries = catalog.order(ours, guard.rule.cluster)
        complete = [each for each in entries if each.complete]
        # `last` is not the newest in log order after a rollback under an older release.
        last = self.last and self.last.replace(microsecond=0)
        keep = await self._retention(folder, source)
        for old in entries[:-keep]:
            if old not in complete[-keep:] and old.at != last:
                await run_in_thread(partial((self.folder / old.name).unlink, missing_ok=True))

    def find(self, name: str) -> Path:
        """The backup with this file name. Raises NotFound for every other name."""
        path = self.folder / name
        if catalog.parse_name(name, ARCHIVE_SUFFIX) is None or not path.is_file():
            raise NotFound("Backup not found on this node.")
        return path

    async def verify(self, name: str, progress: Progress) -> read.Summary:
        backup = await run_in_thread(lambda: FileBackup(self.find(name)))
        return await backup.verify(progress)


async def _with_progress(pieces: AsyncIterator[bytes], progress: Progress) -> AsyncIterator[bytes]:
    async for piece in pieces:
        progress(len(piece))
        yield piece
