"""Deletes expired keys, sessions, tokens, codes, links, unapproved releases and old short URLs.

Clients exchange a key for a new token every half hour, and each CI job gets a key, so those tables
would otherwise grow forever. A key that names a grant's creator is retained
(`grants.keys_behind_grants`).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from datetime import datetime
from typing import TYPE_CHECKING

from hexhub.derived import table_scans
from hexhub.domain.accounts import grants
from hexhub.domain.auth import expiry
from hexhub.domain.catalog import short_urls
from hexhub.domain.publishing import approvals, approvals_results
from hexhub.runtime.task_runner import Batch, Task
from hexhub.schema import Key
from hexhub.services.retention.retention import purge

if TYPE_CHECKING:
    from cluster import Store

EVERY_S = 600.0
CHUNK = 500
"""Rows per read and per delete transaction."""


async def delete_expired(store: Store, now: datetime) -> int:
    """Delete expired credentials and return their number."""
    gone = 0
    # Only an active key creates a grant, so no expired key is added to this set later.
    retained = await table_scans.read_in_thread(store, grants.keys_behind_grants)
    for kind in expiry.KINDS:
        after, more = "", True
        while more:
            with store.view() as view:
                rows = expiry.next_batch(view, kind, after, CHUNK)
            keys = [expiry.key_of(row) for row in rows if expiry.is_deletable(row, now)]
            if kind is Key:
                keys = [lookup for lookup in keys if lookup not in retained]
            if keys:
                gone += await store.transact(expiry.delete_expired, kind, keys, now)
            more = len(rows) == CHUNK
            after = expiry.key_of(rows[-1]) if rows else ""
            await asyncio.sleep(0)
    return gone


async def prune_short_urls(store: Store) -> None:
    """Delete the oldest short URLs beyond the table's size limit."""
    rows = await table_scans.read_in_thread(store, short_urls.excess)
    while rows:
        del rows[: await store.transact_in_thread(short_urls.delete_excess, rows)]


async def prune_staged_results(store: Store, now: datetime) -> None:
    """Delete the results of approvals that no client still waits for."""
    rows = await table_scans.read_in_thread(
        store, lambda view: approvals_results.list_old(view, now)
    )
    size = approvals.BATCH_MAX
    for start in range(0, len(rows), size):
        await store.transact(approvals_results.delete_unchanged, rows[start : start + size])


def task(store: Store, now: Callable[[], datetime]) -> Task:
    """Return the task that deletes expired credentials, releases and short URLs."""

    async def step() -> None:
        with Batch() as batch:
            with batch.item("credentials"):
                await delete_expired(store, now())
            with batch.item("staged releases"):
                while await store.transact(approvals.delete_expired, now()):
                    pass
            with batch.item("staged results"):
                await prune_staged_results(store, now())
            with batch.item("expired releases"):
                await purge(store, now())
            with batch.item("short URLs"):
                await prune_short_urls(store)

    return Task("expired_rows", step, EVERY_S, leader_only=True)
