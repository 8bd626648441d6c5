"""The task that records the storage size once a day, and deletes expired daily totals."""

from __future__ import annotations

from hexhub.domain.catalog import daily_usage
from hexhub.hub import Hub
from hexhub.runtime.task_runner import Task
from hexhub.sites.web.admin import usage

INTERVAL_S = 600.0


def task(hub: Hub) -> Task:
    """Return the leader's task."""

    async def step() -> None:
        today = hub.now().date()
        with hub.store.view() as view:
            is_due = daily_usage.needs_measurement(view, today)
        if is_due:
            sizes = (await usage.sums(hub)).by_origin
            await hub.store.transact(daily_usage.begin_day, today, sizes)

    return Task("daily_usage", step, INTERVAL_S, leader_only=True)
