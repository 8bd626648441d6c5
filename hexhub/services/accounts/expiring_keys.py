"""Notifies users a week before their API keys expire. Runs on the leader."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from datetime import datetime
from typing import TYPE_CHECKING

from hexhub.domain.auth import expiring_keys
from hexhub.runtime.task_runner import Task

if TYPE_CHECKING:
    from cluster import Store

FIRST_AFTER_S = 60.0
EVERY_S = 3600.0
CHUNK = 500


async def send_reminders(store: Store, now: datetime) -> int:
    """Queue reminders for keys that expire within a week, and return the number of keys."""
    after, more, due = "", True, []
    with store.view() as view:
        notified_until = expiring_keys.notified_until(view, now)
    while more:
        with store.view() as view:
            rows = expiring_keys.next_batch(view, after, CHUNK)
        due += [key for key in rows if expiring_keys.is_due(key, notified_until, now)]
        more = len(rows) == CHUNK
        after = rows[-1].lookup if rows else ""
        await asyncio.sleep(0)
    count = 0
    for batch in expiring_keys.batches(due):
        until = batch[-1].revoke_at
        assert until is not None
        lookups = [key.lookup for key in batch]
        count += await store.transact(expiring_keys.notify_owners, lookups, until, now)
    return count


def task(store: Store, now: Callable[[], datetime]) -> Task:
    """Return the hourly task that sends API key expiry reminders."""
    return Task(
        "key_expiry_reminders",
        lambda: send_reminders(store, now()),
        EVERY_S,
        initial_delay_s=FIRST_AFTER_S,
        leader_only=True,
    )
