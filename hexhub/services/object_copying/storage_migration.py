"""Migrates a running cluster between local and S3 storage.

A command only validates and commits a state (`domain/operations/storage_migration.py`). The leader
then completes the destination in the background, so any step can be interrupted and resumed.

While that state exists, every member opens both storages. STORAGE_TYPE only selects the primary
one, so the order of restarts is irrelevant. The leader copies once all voters write to both, and
verifies the remaining storage before the state is deleted. A member may use the target as its
primary storage only after the copy, so a bucket that is a member's primary storage holds every
object.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime

import structlog

from cluster import Change, ClusterError, Node
from hexhub.derived import table_scans
from hexhub.domain.core import objects
from hexhub.domain.core.audit import Origin
from hexhub.domain.operations import storage_migration
from hexhub.domain.operations.storage_migration import Kind, Migration
from hexhub.errors import HubError, NotFound, StateConflict, Unavailable
from hexhub.runtime.task_runner import Task, describe, for_each
from hexhub.schema import Setting
from hexhub.services.object_copying.storage_sharing import BUCKET_SETTINGS, StorageSharing
from hexhub.storage.bucket_comparison import Progress, StorageReport
from hexhub.storage.copying.pair import StoragePair
from hexhub.storage.damage import Damaged
from hexhub.storage.member_backends import MemberBucket, MemberDisk
from hexhub.timings import Timings

CONCURRENCY = 4
STALLED_POLLS = 10
"""Without progress for this many polls, the leader looks for the cause."""
REPLICA_COPY_S = 600.0
"""How long a replica retains an upload in its second storage, from which it sends the upload."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Status:
    """`members` maps each member to its kind of storage, or to None if it does not respond."""

    state: str = "none"
    target: Kind | None = None
    started_at: datetime | None = None
    total: int | None = None
    pending: int | None = None
    waiting_for: str | None = None
    missing: int = 0
    members: Mapping[str, Kind | None]


class _Interrupted(Exception):
    """The migration has changed, or this node no longer leads."""


class StorageMigration:
    def __init__(self, node: Node, sharing: StorageSharing, timings: Timings) -> None:
        self._timings = timings
        self._node = node
        self.sharing = sharing
        self._pair: StoragePair = sharing.pair
        self._wake = asyncio.Event()
        node.store.subscribe(self._changed)

    def _changed(self, change: Change) -> None:
        if change.keys is not None and (Setting, (storage_migration.MIGRATION,)) in change.keys:
            self._wake.set()

    # commands

    async def start(self, origin: Origin, target: Kind, now: datetime) -> None:
        """Begin a migration, unless it is in progress. Raises StateConflict."""
        await self._node.store.barrier()
        if (running := self.sharing.migration) is not None:
            if running.destination == target == running.target:
                return
            raise StateConflict(
                f"a migration to {running.target} storage is in progress: complete "
                "`hexhub storage migration finish` or `hexhub storage migration cancel` first"
            )
        migration = Migration(cluster=self.sharing.cluster, target=target, started_at=now)
        await self.sharing.check()
        reports = self.sharing.reports()
        if {each.kind for each in reports.values()} == {target}:
            raise StateConflict(f"the cluster already uses {target} storage")
        if not (obstacle := self._obstacle(reports, migration.source)):
            await self.sharing.check(prepare=True)
            reports = self.sharing.reports()
            obstacle = self._obstacle(reports, migration.source) or self._unprepared(reports)
        if obstacle:
            raise StateConflict(f"the migration cannot start: {obstacle}")
        voters = {each.name for each in self._node.voters()}
        buckets = {name: each.bucket for name, each in reports.items() if name in voters}
        await self._node.store.transact(storage_migration.start, origin, migration, buckets)

    async def end(self, origin: Origin, now: datetime, *, cancel: bool, force: bool) -> None:
        """Finish or cancel the migration. Raises StateConflict."""
        await self._node.store.barrier()
        migration = self.sharing.migration
        if migration is None:
            raise StateConflict("no storage migration is in progress")
        if migration.state == "copying" and not (cancel or force):
            raise StateConflict(
                "not all objects have been copied: wait for "
                f"`hexhub storage migration start --to {migration.target}` to complete"
            )
        if not force and migration.state != "copying":
            await self.sharing.check()
            kind = migration.source if cancel else migration.target
            if obstacle := self._obstacle(self.sharing.reports(), kind):
                verb = "be canceled" if cancel else "finish"
                raise StateConflict(f"the migration cannot {verb} yet: {obstacle}")
            if migration.state == ("canceling" if cancel else "finishing"):
                return
        await self._node.store.transact(
            storage_migration.request_end, origin, migration, now, cancel=cancel, force=force
        )

    async def status(self) -> Status:
        """Return the state, the leader's progress, and the storage that each member uses."""
        await self._node.store.barrier()
        await self.sharing.check()
        migration, reports = self.sharing.migration, self.sharing.reports()
        members = {
            each.name: reports[each.name].kind if each.name in reports else None
            for each in self._node.members()
        }
        if migration is None:
            return Status(members=members)
        progress = next((each.progress for each in reports.values() if each.progress), Progress())
        return Status(
            state=migration.state,
            target=migration.target,
            started_at=migration.started_at,
            total=progress.total,
            pending=progress.pending,
            waiting_for=progress.waiting_for,
            missing=migration.missing,
            members=members,
        )

    def _obstacle(self, reports: Mapping[str, StorageReport], kind: Kind) -> str | None:
        """Why not all members are known to use this kind of storage, or None.

        An unreachable replica is no obstacle: if it returns with other storage, it stops serving.
        """
        if silent := [each.name for each in self._node.voters() if each.name not in reports]:
            return (
                f"no response from {', '.join(silent)}. Start every voter, or remove a dead one "
                "with `hexhub cluster remove`"
            )
        if others := sorted(name for name, each in reports.items() if each.kind != kind):
            setting = "STORAGE_TYPE=local" if kind == "local" else "STORAGE_TYPE=s3 or hybrid"
            return f"restart {', '.join(others)} with {setting}"
        return next((each.problem for each in reports.values() if each.problem), None)

    def _unprepared(self, reports: Mapping[str, StorageReport]) -> str | None:
        """Why a member could not write to both storages, or None."""
        me = self._node.settings.name
        if bare := sorted(name for name, each in reports.items() if not each.bucket):
            return f"restart {', '.join(bare)} with S3_BUCKET and the other S3 settings"
        for name, report in reports.items():
            if not report.second_open or report.second_error:
                return f"{name} cannot open the second storage: {report.second_error}"
        for name in sorted(reports.keys() - {me}):
            if (same := self.sharing.shares_bucket(name)) is None:
                return f"{name} or {me} cannot access the bucket. Check that it is reachable"
            if not same:
                return f"{name} and {me} use different buckets. Compare {BUCKET_SETTINGS}"
        return None

    # the leader's task

    def tasks(self) -> list[Task]:
        """Return the tasks that copy objects. Both are idle without a migration."""
        interval_s = self._timings.migration_interval_s
        return [
            Task("storage_migration", self._coordinate, interval_s, wake=self._wake),
            Task("storage_migration_fetch", self._fetch_wanted, interval_s),
        ]

    async def _coordinate(self) -> None:
        migration = self.sharing.migration
        if migration is None or migration.state == "copied" or not self._node.leading:
            self.sharing.progress = None
            return
        progress = self.sharing.progress = self.sharing.progress or Progress()
        try:
            missing = await self._complete(migration, progress)
            if missing is None:
                return
            await self._node.store.transact(storage_migration.advance, migration, len(missing))
        except _Interrupted:
            pass
        except (HubError, ClusterError, OSError) as error:
            progress.waiting_for = describe(error)
            raise
        else:
            structlog.get_logger().warning(
                "storage migration step completed",
                state=migration.state,
                storage=migration.destination,
                missing_objects=len(missing),
            )
        self.sharing.progress = None

    async def _complete(self, migration: Migration, progress: Progress) -> set[bytes] | None:
        """Copy to the destination. Returns the objects without any copy; None if it is incomplete."""
        await self.sharing.check()
        reports = self.sharing.reports()
        kind = migration.source if migration.state == "copying" else migration.destination
        progress.waiting_for = self._obstacle(reports, kind)
        disk, bucket = self._pair.disk, self._pair.bucket
        # A member that writes to one storage could add a reference after the scan.
        all_migrating = all(each.migrating for each in reports.values())
        if progress.waiting_for or not all_migrating or disk is None or bucket is None:
            return None
        await self._node.store.barrier()
        referenced = await table_scans.referenced_objects(self._node.store, settle_s=0)
        progress.total = len(referenced)
        complete = self._complete_bucket if migration.destination == "s3" else self._complete_disks
        missing = await complete(migration, disk, bucket, referenced, progress)
        # Some may have been removed since the scan, and the complete mirror replaces its own.
        if missing:
            missing &= await table_scans.referenced_objects(
                self._node.store, settle_s=0, of=objects.required_checksums
            )
        return missing

    async def _complete_bucket(
        self,
        migration: Migration,
        disk: MemberDisk,
        bucket: MemberBucket,
        pending: set[bytes],
        progress: Progress,
    ) -> set[bytes]:
        async for checksum, _, _ in bucket.names():
            if checksum not in bucket.damage:
                pending.discard(checksum)
        progress.pending = len(pending)

        async def upload(checksum: bytes) -> None:
            self._require_current(migration)
            try:
                await self._pair.copy(disk, checksum, bucket.put)
            except (NotFound, Damaged):
                return
            await bucket.verify(checksum)
            pending.discard(checksum)
            progress.pending = len(pending)

        await for_each(list(pending), upload, CONCURRENCY)
        missing = await self._missing_on_voters(disk, pending)
        if any(pending - each for each in missing.values()):
            raise Unavailable("some objects could not be fetched from the voters that store them")
        return pending

    async def _complete_disks(
        self,
        migration: Migration,
        disk: MemberDisk,
        bucket: MemberBucket,
        pending: set[bytes],
        progress: Progress,
    ) -> set[bytes]:
        """Have every voter fetch what it lacks. Objects that are published later reach a majority."""
        stalled, copies_before = 0, -1
        while stalled < STALLED_POLLS:
            self._require_current(migration)
            missing = await self._missing_on_voters(disk, pending, fetch=True)
            pending = set[bytes]().union(*missing.values())
            progress.pending = len(pending)
            if not pending:
                return pending
            copies = sum(map(len, missing.values()))
            stalled, copies_before = stalled + 1 if copies == copies_before else 0, copies
            await asyncio.sleep(self._timings.migration_poll_s)
        if all(each == pending for each in missing.values()) and not await _has_any(
            bucket, pending
        ):
            return pending
        await self.sharing.check()
        reports = self.sharing.reports()
        name = max(missing, key=lambda each: len(missing[each]))
        cause = reports[name].second_error if name in reports else None
        raise Unavailable(f"{name} is not fetching objects: {cause or 'check its log'}")

    async def _missing_on_voters(
        self, disk: MemberDisk, checksums: set[bytes], *, fetch: bool = False
    ) -> dict[str, set[bytes]]:
        voters = [each.name for each in self._node.voters()]
        missing = await disk.inventory.missing_on(voters, checksums, fetch=fetch)
        if silent := [name for name in voters if name not in missing]:
            raise Unavailable(f"no response from {', '.join(silent)}")
        return missing

    def _require_current(self, migration: Migration) -> None:
        if self.sharing.migration != migration or not self._node.leading:
            raise _Interrupted

    # every member's task

    async def _fetch_wanted(self) -> None:
        """Fetch the objects that the leader or a membership change requested for this node's disk.

        A primary local storage also has its backfill, which fetches only from peers.
        """
        disk, bucket = self._pair.disk, self._pair.bucket
        if disk is None or bucket is None:
            return
        is_second = disk is self._pair.second
        if is_second and disk.cache is not None and disk.cache.size:
            await disk.cache.sweep((), older_than_s=REPLICA_COPY_S)
        migration = self.sharing.migration
        if not is_second and (migration is None or migration.state == "copying"):
            return
        error: str | None = None

        async def fetch(checksum: bytes) -> None:
            nonlocal error
            if not self.sharing.uses_second():
                disk.queue.discard(checksum)
                return
            try:
                if await disk.missing([checksum]) or checksum in disk.damage:
                    await self._fetch(disk, bucket, checksum)
            except NotFound:
                if not is_second:
                    return
            except (HubError, OSError) as failure:
                error = describe(failure)
                if not is_second:
                    return
            disk.queue.discard(checksum)  # after a failure, the requester repeats its request

        # The backfill starts at the other end.
        if wanted := list(reversed(disk.wanted)):
            await for_each(wanted, fetch, CONCURRENCY)
            self._pair.error = error

    async def _fetch(self, disk: MemberDisk, bucket: MemberBucket, checksum: bytes) -> None:
        try:
            await self._pair.copy(bucket, checksum, disk.store_copy)
        except (NotFound, Damaged):
            await disk.fetch(checksum)


async def _has_any(bucket: MemberBucket, checksums: set[bytes]) -> bool:
    """Whether the bucket has an intact copy of any of these objects."""
    for checksum in checksums:
        with suppress(NotFound, Damaged):
            await bucket.verify(checksum)
            return True
    return False
