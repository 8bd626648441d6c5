"""Scheduled backups to a bucket: decides when to upload, rescan and prune."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from pathlib import Path
from typing import ClassVar

from cluster import ClusterError
from hexhub.backup import Header, Progress
from hexhub.backup.archive.read import Summary
from hexhub.backup.archive.write import Source
from hexhub.backup.catalog import Entry
from hexhub.backup.incremental import exclusion, prune
from hexhub.backup.incremental.bucket_backend import BackupBucket, connect
from hexhub.backup.incremental.download import IncrementalBackup
from hexhub.backup.incremental.upload import Uploader
from hexhub.backup.schedules import assignment
from hexhub.backup.schedules.base import Schedule, require_complete
from hexhub.clock import Clock
from hexhub.domain.operations.backups import Outcome
from hexhub.errors import HubError, Unavailable
from hexhub.formats.configuration.s3_url import S3Url
from hexhub.storage.ownership import owner_markers
from hexhub.storage.s3.client import Bucket

RESCAN_EVERY = timedelta(hours=23)
"""Less than a day, so that a daily schedule rescans every time."""
PRUNE_RETRY = timedelta(hours=1)
LOOKUP_TIMEOUT_S = 10.0


@dataclass
class _Cache:
    """State that is valid while no other member or cluster has changed the destination."""

    uploader: Uploader
    owner: owner_markers.Marker
    token: str
    scanned_at: datetime
    prune_at: datetime | None
    prune_error: str | None = None


@dataclass(kw_only=True)
class BucketSchedule(Schedule):
    """`scratch` is a local directory for the data that awaits its upload."""

    incremental: ClassVar[bool] = True
    in_bucket: ClassVar[bool] = True
    check_interval_s: ClassVar[float] = 5.0
    token_pause_s: ClassVar[float] = 5.0

    bucket: Bucket
    scratch: Path
    clock: Clock
    _cache: _Cache | None = None
    _known: list[Entry] = field(default_factory=list)

    @property
    def location(self) -> str:
        return str(S3Url(self.bucket.name, self.bucket.prefix))

    async def entries(self) -> list[Entry]:
        async with self._open_briefly() as bucket:
            return await bucket.entries()

    async def has_only_empty_hubs(self) -> bool:
        async with self._open_briefly() as bucket:
            for entry in reversed(await bucket.entries()):
                if not (await bucket.read_manifest(entry.name)).header.is_dispensable:
                    return False
        return True

    @asynccontextmanager
    async def _open_briefly(self) -> AsyncIterator[BackupBucket]:
        """Connect for a waiting user, who should not sit through all of the SDK's retries."""
        try:
            async with (
                connect(self.bucket, self.clock) as bucket,
                asyncio.timeout(LOOKUP_TIMEOUT_S),
            ):
                yield bucket
        except TimeoutError:
            raise Unavailable(f"the backup bucket {self.bucket.name} did not respond") from None

    async def verify(self, name: str, progress: Progress) -> Summary:
        async with connect(self.bucket, self.clock) as bucket:
            return await IncrementalBackup(bucket, await bucket.read_manifest(name)).verify(
                progress
            )

    async def inspect(self, entry: Entry) -> Header:
        async with self._open_briefly() as bucket:
            backup = IncrementalBackup(bucket, await bucket.read_manifest(entry.name))
            await backup.check_briefly()
            return backup.header

    async def _is_due(self, source: Source) -> bool:
        if not self._is_due_after(self._known, source.now()):
            return False
        async with connect(self.bucket, self.clock) as bucket:
            # Another hub's backups do not count.
            await self.ownership(source).require_owner(bucket)
            self._known = await bucket.entries()
        return self._is_due_after(self._known, source.now())

    async def _create(self, source: Source, progress: Progress, rescan: bool) -> Outcome:
        await source.require_attached()
        before = self.written_bytes
        async with (
            connect(self.bucket, self.clock) as bucket,
            exclusion.hold(bucket, source, self.ownership(source)) as lease,
        ):
            cache = await self._load_cache(bucket, lease, source, rescan)
            name, backup = await cache.uploader.upload(
                bucket, lease, source, self.passphrase, progress
            )
            at = backup.header.created_at
            self._known.append(Entry(at, not backup.missing, name))
            if not backup.missing:
                self.last = at
            if cache.prune_at is not None and source.now() >= cache.prune_at:
                voters = assignment.voters_with_settings(source.node)  # all use the same bucket
                keep = max(self.keep, source.longest_retention(voters))
                await self._prune(bucket, lease, cache, name, source.now(), keep)
        size, omitted = self.written_bytes - before, backup.omitted or 0
        await require_complete(source, name, set(backup.missing), omitted)
        return Outcome(
            at=source.now(), file=name, size=size, warning=cache.prune_error, omitted=omitted
        )

    async def _load_cache(
        self, bucket: BackupBucket, lease: exclusion.Lease, source: Source, rescan: bool
    ) -> _Cache:
        """Reuse the last run's state, or list the bucket and export every row again."""
        cache, now = self._cache, source.now()
        if cache is not None:
            undisturbed = (cache.token, cache.owner) == (lease.previous, lease.owner)
            if undisturbed and not rescan and abs(now - cache.scanned_at) < RESCAN_EVERY:
                cache.token = lease.token
                return cache
            cache.uploader.close()
            cache = self._cache = None
        uploader = Uploader(source.node, self.scratch)
        try:
            await uploader.stored.load(bucket)
        except BaseException:
            uploader.close()
            raise
        self._cache = _Cache(uploader, lease.owner, lease.token, scanned_at=now, prune_at=now)
        return self._cache

    async def _prune(
        self,
        bucket: BackupBucket,
        lease: exclusion.Lease,
        cache: _Cache,
        name: str,
        now: datetime,
        keep: int,
    ) -> None:
        """Prune, and report a failure as a warning: the backup itself is valid."""
        try:
            await prune.prune(bucket, lease, cache.uploader.stored, name, keep)
        except (HubError, ClusterError) as error:
            cache.prune_at = now + PRUNE_RETRY
            cache.prune_error = self._report_prune_failure(error)
        else:
            cache.prune_at = cache.prune_error = None
