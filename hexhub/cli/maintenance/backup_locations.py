"""Opens the backup that a command names: a file, or one in a directory or bucket."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any, TypeVar

import click

from cluster import ClusterError
from hexhub.backup import InvalidBackup, catalog
from hexhub.backup.directory_listing import BackupFolder
from hexhub.backup.incremental.bucket_backend import BackupBucket, BucketUnavailable, connect
from hexhub.backup.incremental.directory_backend import BackupDirectory
from hexhub.backup.incremental.download import IncrementalBackup
from hexhub.backup.incremental.manifest import DamagedManifest
from hexhub.backup.restoring.restore import Backup
from hexhub.backup.schedules.directory import open_backup
from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.diagnostics.checks_local import now
from hexhub.cli.framework.node import Failed, Options
from hexhub.errors import HubError, NotFound
from hexhub.formats.configuration import s3_url
from hexhub.formats.configuration.s3_url import S3Url
from hexhub.storage.ownership import owner_markers

T = TypeVar("T")
CLOCK_TOLERANCE = timedelta(hours=1)


class LocationType(click.Path):
    """An existing file or directory, or an S3 URL."""

    def __init__(self, *, file_okay: bool = True) -> None:
        super().__init__(path_type=Path, exists=True, file_okay=file_okay)

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        try:
            return s3_url.parse(str(value)) or super().convert(value, param, ctx)
        except ValueError as error:
            self.fail(str(error), param, ctx)


@dataclass
class Selection:
    """The backup that the arguments of a command describe."""

    location: Path | S3Url
    at: datetime | None
    include_incomplete: bool
    has_objects: Callable[[Path], Awaitable[bool]] | None = None
    """Tests whether the storage has every object of an archive that has only the tables."""
    absent: catalog.Entry | None = None
    """The backup that `open` would have selected, if the directory had its intact manifest."""
    newer_tables: catalog.Entry | None = None
    """The newest archive, if `open` skipped it because its objects did not fit."""

    def require_newest(self) -> None:
        """Raise Failed if newer data exists. Call it last, so that it never blocks a restore."""
        if self.absent:
            raise Failed(
                f"{self.location} lacks its newest backup, {self.absent.path}, so an earlier one "
                "was used: copy the whole directory again, or select a backup with --at",
                ExitCode.PARTIAL,
            )
        if self.newer_tables:
            raise Failed(
                f"{self.newer_tables.name} is newer, but has only the tables, so an earlier backup "
                "was used, which lacks the later releases. If the hub's storage is intact, select "
                "the newer one with --include-incomplete. Otherwise, accept the earlier one with --at",
                ExitCode.PARTIAL,
            )

    @asynccontextmanager
    async def open(self, options: Options) -> AsyncIterator[tuple[str, Backup]]:
        """Yield the backup's path or URL, and the backup."""
        location = self.location
        if isinstance(location, S3Url):
            async with _connect(options, location) as bucket:
                *_, entry = await self._choose(bucket)
                backup = IncrementalBackup(bucket, await bucket.read_manifest(entry.name))
                yield f"{location}/{entry.path}", backup
            return
        if location.is_dir():
            entry = await self._check_copy(location, await self._choose(BackupFolder(location)))
            absent = await BackupDirectory(location).find_absent_manifest()
            if absent and entry.at < absent.at <= (self.at or absent.at):
                self.absent = absent
            location /= entry.path
        elif self.at is not None:
            raise Failed("--at requires a directory or an S3 URL instead of a file", ExitCode.USAGE)
        yield str(location), await open_backup(location)

    async def _check_copy(self, folder: Path, entries: list[catalog.Entry]) -> catalog.Entry:
        """Return the last entry, or the previous intact one if its manifest is damaged."""
        directory, (*earlier, entry) = BackupDirectory(folder), entries
        earlier = [each for each in earlier if each.complete and each.at < entry.at]
        intact = await directory.find_intact([*earlier, entry]) if earlier else None
        if intact is None or intact == entry:
            return entry
        try:
            await directory.read_manifest(entry.name)
        except DamagedManifest:
            self.absent = entry
            return intact
        _name_intact(entry, intact)
        return entry

    async def _is_usable(self, newest: catalog.Entry) -> bool:
        if self.at or self.has_objects is None or not isinstance(self.location, Path):
            return False
        return newest.tables_only and await self.has_objects(self.location / newest.path)

    async def _choose(self, source: BackupBucket | BackupFolder) -> list[catalog.Entry]:
        """Return the backups in their order, up to the selected one."""
        headers, owner = await source.read_headers(), await owner_markers.read_owner(source)
        headers = {
            replace(each, tables_only=bool(header and header.tables_only)): header
            for each, header in headers.items()
        }
        entries = catalog.order(headers, owner)
        entry, skipped = catalog.select(
            entries, self.at, include_incomplete=self.include_incomplete
        )
        if skipped and await self._is_usable(entries[-1]):
            entry, skipped = entries[-1], 0
        if self.at is None and len(entries) > 1 and entry.at > now() + CLOCK_TOLERANCE:
            raise Failed(
                f"{entry.name} is dated in the future, so it may not be the newest backup: "
                "check this machine's clock, or select a backup with --at",
                ExitCode.USAGE,
            )
        if skipped:
            click.echo(
                f"hexhub: using {entry.name}; newer incomplete backups skipped: {skipped}. "
                "Add --include-incomplete to use the newest one.",
                err=True,
            )
            if self.at is None and entries[-1].tables_only:
                self.newer_tables = entries[-1]
        archives = [each for each in entries if each.complete and not each.is_incremental]
        if archives and entry.is_incremental and not entry.complete:
            click.echo(f"note: {archives[-1].name} may have the missing objects", err=True)
        if headers[entry] is None and len(entries) > 1:
            click.echo("note: to select an earlier backup, add --at TIME", err=True)
        if rival := catalog.find_rival(headers, entry, owner):
            click.echo(
                f"warning: using {entry.name}, whose hub had no releases. {rival.name} is from "
                "another hub: if your clients use another fingerprint, select that backup by its "
                "file name or with --at",
                err=True,
            )
        return entries[: entries.index(entry) + 1]


def _name_intact(incomplete: catalog.Entry, intact: catalog.Entry) -> None:
    click.echo(
        f"note: {incomplete.name} is incomplete here. The previous intact backup is {intact.name}: "
        f"select it with --at {intact.at:%Y-%m-%dT%H:%M:%SZ}",
        err=True,
    )


async def _list_copy(folder: Path) -> list[catalog.Entry]:
    """A copy that was made during a backup has a manifest without its files."""
    entries = await BackupFolder(folder).entries()
    intact = await BackupDirectory(folder).find_intact([each for each in entries if each.complete])
    if intact and intact != entries[-1] and entries[-1].is_incremental:
        _name_intact(entries[-1], intact)
    return [
        replace(each, complete=False) if not intact or each > intact else each for each in entries
    ]


async def list_entries(options: Options, location: Path | S3Url) -> list[catalog.Entry]:
    """The backups in a directory or bucket, oldest first."""
    if isinstance(location, Path):
        return await _list_copy(location)
    async with _connect(options, location) as bucket:
        return await bucket.entries()


def _connect(options: Options, url: S3Url) -> AbstractAsyncContextManager[BackupBucket]:
    from hexhub.node.wiring import components

    # The bucket is always read from this machine with its settings, even if a hub is selected.
    config = Options(options.data_dir, options.config_file, hub="", connects=False).config
    return connect(components.backup_bucket_of(config, url))


def execute(action: str, work: Coroutine[Any, Any, T]) -> T:
    """Run `work`, and translate its errors to exit codes."""
    try:
        return asyncio.run(work)
    except InvalidBackup as error:
        raise Failed(str(error), ExitCode.CORRUPT) from None
    except NotFound as error:
        raise Failed(str(error), ExitCode.NOT_FOUND) from None
    except (HubError, ClusterError) as error:
        unreachable = isinstance(error, BucketUnavailable)
        raise Failed(
            f"{action} failed: {error}", ExitCode.UNAVAILABLE if unreachable else ExitCode.FAILURE
        ) from None
    except OSError as error:
        path = f": {error.filename}" if error.filename else ""
        raise Failed(f"{action} failed: {error.strerror or error}{path}") from None
