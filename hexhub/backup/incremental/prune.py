"""Applies the retention policy, and deletes the blobs that no retained backup references."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from datetime import datetime, timedelta
from typing import TypeVar

from hexhub.backup import InvalidBackup
from hexhub.backup.catalog import Entry
from hexhub.backup.incremental.bucket import BackupBucket
from hexhub.backup.incremental.checksums import ChecksumSet, for_each
from hexhub.backup.incremental.exclusion import Lease
from hexhub.backup.incremental.manifest import split_checksums
from hexhub.derived import time_slices
from hexhub.storage.s3 import DELETE_BATCH_SIZE

T = TypeVar("T")
RETAIN_ALL = timedelta(hours=24)


def select_retained(entries: list[Entry], now: datetime, days: int) -> set[Entry]:
    """All backups of the last 24 hours, and the last one of each of `days` days with backups.

    Complete backups are also counted separately, so that incomplete ones never displace them.
    """
    retained = {each for each in entries if now - each.at < RETAIN_ALL}
    past = sorted(each for each in entries if each.at <= now)
    for group in (past, [each for each in past if each.complete]):
        retained.update(list({each.at.date(): each for each in group}.values())[-days:])
    return retained


async def prune(
    bucket: BackupBucket, lease: Lease, stored: ChecksumSet, newest: str, days: int
) -> None:
    """Prune after the backup `newest`, and remove the deleted blobs from `stored`.

    Deletes nothing unless every manifest, and every page of a retained one, can be read.
    """
    entries = await bucket.entries()
    now = next((each.at for each in entries if each.name == newest), None)
    if now is None:
        raise InvalidBackup(f"the bucket does not list {newest}, so its listing is unreliable")
    retained = select_retained(entries, now, days)
    pages, needed = ChecksumSet(), ChecksumSet()

    async def mark_manifest(entry: Entry) -> None:
        backup = await bucket.read_manifest(entry.name)
        if entry in retained:
            pages.update(backup.pages)

    async def mark_page(checksum: bytes) -> None:
        page = await bucket.read_page(checksum)
        referenced = split_checksums(checksum + page.chunks + page.objects)
        await time_slices.gather(map(needed.add, referenced))

    async def delete_blob(checksum: bytes) -> None:
        stored.discard(checksum)  # first, because a failed request may still take effect
        await bucket.delete_blob(checksum)

    await for_each(entries, mark_manifest)
    await for_each(pages, mark_page)
    # Manifests go first, so that an interruption never leaves one without its blobs.
    expired = [each.name for each in entries if each not in retained]
    await _delete_all(lease, expired, bucket.delete_manifest)
    unused = await asyncio.to_thread(lambda: [each for each in stored if each not in needed])
    await _delete_all(lease, unused, delete_blob)


async def _delete_all(lease: Lease, items: list[T], delete: Callable[[T], Awaitable[None]]) -> None:
    for start in range(0, len(items), DELETE_BATCH_SIZE):
        async with lease.confirmed():
            await for_each(items[start : start + DELETE_BATCH_SIZE], delete)
