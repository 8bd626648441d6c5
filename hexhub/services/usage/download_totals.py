"""Adds past days to the stored download totals, so that readers sum only the latest daily rows."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from datetime import date, datetime, timedelta
from typing import TYPE_CHECKING

from cluster import Change
from hexhub.domain.catalog import downloads
from hexhub.runtime.task_runner import Task
from hexhub.schema import Downloads

if TYPE_CHECKING:
    from cluster import Store

UPDATE_EVERY_S = 3600.0
DEBOUNCE_S = 5.0


async def update(store: Store, today: date) -> None:
    """Update the total of every release that was downloaded."""
    after = None
    while True:
        after = await store.transact(downloads.update_totals, after, today)
        if after is None:
            return
        await asyncio.sleep(0)  # a transaction without writes does not suspend


def task(store: Store, now: Callable[[], datetime]) -> Task:
    """Return the leader's task. It also runs when older days change, as in a package move."""
    wake = asyncio.Event()

    def changed(change: Change) -> None:
        days = [key[3] for record, key in change.keys or () if record is Downloads]
        if days and min(days) < (now().date() - timedelta(days=1)).isoformat():
            wake.set()

    @asynccontextmanager
    async def subscribed() -> AsyncIterator[None]:
        unsubscribe = store.subscribe(changed)
        try:
            yield
        finally:
            unsubscribe()

    return Task(
        "download_totals",
        lambda: update(store, now().date()),
        UPDATE_EVERY_S,
        initial_delay_s=0,
        leader_only=True,
        wake=wake,
        debounce_s=DEBOUNCE_S,
        resources=subscribed,
    )
