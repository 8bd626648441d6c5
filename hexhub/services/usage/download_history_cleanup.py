"""Deletes expired rows of the download history, and the oldest rows above its size limit."""

from __future__ import annotations

from collections.abc import Callable
from datetime import date, datetime, timedelta
from typing import TYPE_CHECKING

from hexhub.derived import table_scans
from hexhub.domain.catalog import download_history
from hexhub.runtime.task_runner import Task
from hexhub.schema import MemberSettings

if TYPE_CHECKING:
    from cluster import Store, View

EVERY_S = 600.0
SETTING = "HEXHUB_DOWNLOAD_HISTORY_DAYS"


def task(store: Store, now: Callable[[], datetime], local_days: Callable[[], int]) -> Task:
    """Return the leader's cleanup task."""

    async def step() -> None:
        with store.view() as view:
            days = max([local_days(), *_published_days(view)])
        oldest_day = now().date() - timedelta(days=days) if days else date.max
        while await store.transact_in_thread(
            download_history.delete_expired, oldest_day.isoformat()
        ):
            pass
        excess = await table_scans.read_in_thread(store, download_history.count_excess)
        while evicted := await store.transact_in_thread(download_history.evict_oldest, excess):
            excess -= evicted

    return Task("download_history_cleanup", step, EVERY_S, leader_only=True)


def _published_days(view: View) -> list[int]:
    """Every member's retention period, so that one misconfigured leader erases no evidence."""
    rows = view.scan(MemberSettings)
    return [int(row.values[SETTING].text) for row in rows if SETTING in row.values]
