"""Applies the retention policy, and deletes the blobs that no retained backup references.

The manifest of a process that has lost its lease may still arrive. A writer therefore stores an
intent before it confirms its lease, and pruning treats an intent like the backup that it announces.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from datetime import date, datetime, timedelta
from typing import TypeVar

from hexhub.backup import InvalidBackup, catalog
from hexhub.backup.catalog import Entry
from hexhub.backup.incremental.backend import INTENTS, Backend
from hexhub.backup.incremental.checksums import ChecksumSet
from hexhub.backup.incremental.exclusion import Lease
from hexhub.backup.incremental.inventory import Inventory
from hexhub.backup.incremental.manifest import Manifest, split_checksums
from hexhub.derived import time_slices
from hexhub.runtime.task_runner import for_each
from hexhub.storage.s3.storage import DELETE_BATCH_SIZE

T = TypeVar("T")
RETAIN_ALL = timedelta(hours=24)


def select_retained(entries: list[Entry], now: datetime, days: int) -> set[Entry]:
    """All backups of the last 24 hours, and the last one of each of `days` days with backups.

    `entries` are in log order. Both that order and the clock may name the last backup of a day.
    Complete backups are also counted separately, so that incomplete ones never displace them.
    """
    retained = {each for each in entries if now - each.at < RETAIN_ALL}
    in_log_order = [each for each in entries if each.at <= now]
    for past in (in_log_order, sorted(in_log_order)):
        for group in (past, [each for each in past if each.complete]):
            last_of_day: dict[date, Entry] = {}
            for each in reversed(group):
                last_of_day.setdefault(each.at.date(), each)
            retained.update(list(last_of_day.values())[:days])
    return retained


async def prune(
    backend: Backend,
    lease: Lease,
    stored: Inventory,
    newest: str | datetime,
    days: int,
    clusters: Container[str] | None = None,
) -> None:
    """Prune after the backup `newest`, or as of that time, and update `stored`.

    With `clusters`, only their backups expire: an operator may copy another hub's into a directory.
    Deletes nothing unless every manifest, and every page of a retained one, can be read.
    """
    manifests: dict[Entry, Manifest] = {}

    async def read_manifest(entry: Entry) -> None:
        manifests[entry] = await backend.read_manifest(entry.name)

    await for_each(await backend.entries(), read_manifest)
    headers = {entry: backup.header for entry, backup in manifests.items()}
    entries = catalog.order(headers, lease.owner.cluster)
    times = {each.name: each.at for each in entries}
    now = times.get(newest) if isinstance(newest, str) else newest
    if now is None:
        raise InvalidBackup(f"the destination does not list {newest}, so its listing is unreliable")
    own = [each for each in entries if clusters is None or headers[each].cluster in clusters]
    retained = select_retained(own, now, days) | set(entries).difference(own)
    intents = await backend.entries(INTENTS)
    announced = retained.intersection(intents) | {
        each
        for each in set(intents).difference(entries)
        if each in select_retained(sorted([*own, each]), now, days)
    }
    pages = {page: each for each in retained for page in manifests[each].pages}
    manifests.clear()
    needed = await _mark(backend, pages, announced)
    # Manifests go first, so that an interruption never leaves one without its blobs.
    for delete, expired in (
        (backend.delete_manifest, [each.name for each in entries if each not in retained]),
        (backend.delete_intent, [each.name for each in intents if each not in announced]),
    ):
        for names in _batches(expired):
            async with lease.confirmed():
                await for_each(names, delete)
    for keys in _batches(await stored.unused(needed)):
        await stored.delete(backend, lease, keys)


async def find_retained_blobs(backend: Backend, now: datetime, days: int) -> ChecksumSet:
    """The blobs that would remain with this retention. Raises InvalidBackup."""
    pages: dict[bytes, Entry] = {}
    for each in select_retained(await backend.entries(), now, days):
        pages |= dict.fromkeys((await backend.read_manifest(each.name)).pages, each)
    return await _mark(backend, pages, set())


async def _mark(backend: Backend, pages: dict[bytes, Entry], announced: set[Entry]) -> ChecksumSet:
    """The blobs of the retained backups, which have these pages, and of the announced ones."""
    announced_pages: set[bytes] = set()
    needed = ChecksumSet()

    async def mark_intent(entry: Entry) -> None:
        announced_pages.update(await backend.read_intent(entry.name))

    async def mark_page(checksum: bytes) -> None:
        try:
            page = await backend.read_page(checksum)
        except InvalidBackup as error:
            if checksum in pages:
                path = pages[checksum].path
                raise InvalidBackup(f"delete {path}, which cannot be restored: {error}") from None
            return  # the intent itself arrived too late, so its writer sent no manifest
        referenced = split_checksums(checksum + page.chunks + page.objects)
        await time_slices.gather(map(needed.add, referenced))

    await for_each(announced, mark_intent)
    await for_each(pages.keys() | announced_pages, mark_page)
    return needed


def _batches(items: list[T]) -> Iterator[list[T]]:
    return (items[at : at + DELETE_BATCH_SIZE] for at in range(0, len(items), DELETE_BATCH_SIZE))
