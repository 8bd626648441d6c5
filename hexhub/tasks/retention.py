"""Previews and runs retention policies, off the event loop and in batches."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterator
from datetime import datetime, timedelta
from itertools import count
from typing import TYPE_CHECKING, TypeAlias

import structlog

from cluster import ClusterError, Conflict, TooLarge
from hexhub.derived import table_scans
from hexhub.domain.lifecycle import retention
from hexhub.schema import Package, Retention
from hexhub.task_runner import Batch, Task

if TYPE_CHECKING:
    from cluster import Store, View

LOOK_EVERY_S = 3600.0

Gone: TypeAlias = dict[str, list[str]]
"""Versions by package."""
BATCH = 250
"""Releases per transaction."""


async def preview(store: Store, row: Retention, now: datetime) -> Gone:
    """Return the versions that the policy would delete now."""

    def select(view: View) -> Gone:
        names = [row.package]
        if not row.package:
            overridden = {each.package for each in view.scan(Retention, row.repository)}
            packages = view.scan(Package, row.repository)
            names = [each.name for each in packages if each.name not in overridden]
        selected = {name: retention.releases_to_expire(view, row, name, now) for name in names}
        return {name: versions for name, versions in selected.items() if versions}

    return await table_scans.read_in_thread(store, select)


async def purge(store: Store, now: datetime) -> int:
    """Permanently delete releases that were not restored in time. Returns their number."""
    total = 0
    while purged := await store.transact_in_thread(retention.purge_expired, now):
        total += purged
    return total


async def _expire(
    store: Store, row: Retention, package: str, versions: list[str], moments: Iterator[datetime]
) -> AsyncIterator[list[str]]:
    """Expire versions of one package, and yield those of each committed batch."""
    start, size = 0, BATCH
    selection: retention.Selection | None = None
    while batch := versions[start : start + size]:
        try:
            expired, selection = await store.transact_in_thread(
                retention.expire, row, package, batch, selection, next(moments)
            )
        except TooLarge:
            if len(batch) == 1:
                raise
            size = len(batch) // 2
            continue
        start += len(batch)
        if expired:
            yield expired


async def apply(store: Store, row: Retention, now: datetime) -> Gone:
    """Expire the previewed versions and notify the owners.

    A failing package does not hold up the others; its ClusterError is raised at the end.
    """
    gone: Gone = {}
    # Each batch gets its own timestamp, so that the package's `updated_at` changes with it.
    moments = (now + timedelta(microseconds=offset) for offset in count())
    failure: ClusterError | None = None
    for package, versions in (await preview(store, row, now)).items():
        try:
            async for expired in _expire(store, row, package, versions, moments):
                gone.setdefault(package, []).extend(expired)
        except ClusterError as error:
            failure = error
            if not isinstance(error, Conflict | TooLarge):
                break  # The store is unavailable for every package.
    await store.transact(retention.record_run, row, gone, now, complete=failure is None)
    if failure is not None:
        raise failure
    return gone


def task(store: Store, now: Callable[[], datetime]) -> Task:
    """Return the task that applies the retention policies that are due."""

    async def step() -> None:
        with store.view() as view:
            due = [row for row in view.scan(Retention) if retention.is_due(row, now())]
        with Batch() as batch:
            for row in due:
                with batch.item(f"{row.repository}/{row.package}"):
                    expired = await apply(store, row, now())
                    structlog.get_logger().info(
                        "retention policy applied",
                        repository=row.repository,
                        releases=sum(map(len, expired.values())),
                    )

    return Task("retention", step, LOOK_EVERY_S, leader_only=True)
