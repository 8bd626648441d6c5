"""Previews and runs retention policies, off the event loop and in batches."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import TYPE_CHECKING, TypeAlias

import structlog

from cluster import ClusterError, Conflict, TooLarge
from hexhub.derived import table_scans
from hexhub.domain.core.audit import OPERATOR, Origin
from hexhub.domain.lifecycle import retention, retention_runs
from hexhub.runtime.task_runner import Batch, Task
from hexhub.schema import ExpiredRelease, Package, Retention

if TYPE_CHECKING:
    from cluster import Store, View
    from hexhub.services.jobs.operations import Operations

LOOK_EVERY_S = 3600.0

Gone: TypeAlias = dict[str, list[str]]
"""Versions by package."""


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


async def apply(
    operations: Operations, row: Retention, now: datetime, origin: Origin = OPERATOR
) -> Gone:
    """Expire the releases that the policy deletes, and notify the owners.

    A failing package does not hold up the others; its error is raised at the end.
    """
    store = operations.store
    previewed = await preview(store, row, now)
    parts = retention_runs.split(previewed)
    failure: ClusterError | None = None
    for packages in parts:
        complete = failure is None and packages is parts[-1]
        run = retention_runs.RetentionRun(policy=row, packages=packages, complete=complete)
        try:
            await operations.run(retention_runs.start, origin, run, now)
        except (Conflict, TooLarge) as error:
            failure = error
    if failure is not None:
        raise failure

    def expired(view: View) -> Gone:
        found = {
            name: [
                each for each in versions if view.get(ExpiredRelease, row.repository, name, each)
            ]
            for name, versions in previewed.items()
        }
        return {name: versions for name, versions in found.items() if versions}

    return await table_scans.read_in_thread(store, expired)


def task(operations: Operations, now: Callable[[], datetime]) -> Task:
    """Return the task that applies the retention policies that are due."""

    async def step() -> None:
        with operations.store.view() as view:
            due = [row for row in view.scan(Retention) if retention.is_due(row, now())]
        with Batch() as batch:
            for row in due:
                with batch.item(f"{row.repository}/{row.package}"):
                    expired = await apply(operations, row, now())
                    structlog.get_logger().info(
                        "retention policy applied",
                        repository=row.repository,
                        releases=sum(map(len, expired.values())),
                    )

    return Task("retention", step, LOOK_EVERY_S, leader_only=True)
