"""Rewrites the keys and tokens that a pending revocation covers, in batches.

Members enforce a revocation from its first transaction, so this is only cleanup.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from datetime import datetime
from typing import TYPE_CHECKING

from cluster import Change, Store
from hexhub.derived import table_scans
from hexhub.domain.accounts import bulk_revocation
from hexhub.domain.accounts.bulk_revocation import Credential
from hexhub.runtime.task_runner import Batch, Task
from hexhub.schema import Key, Revocations, Token

if TYPE_CHECKING:
    from cluster import Node

EVERY_S = 30.0
BATCH_ROWS_MAX = 200


async def rewrite_all(store: Store, now: Callable[[], datetime]) -> None:
    """Complete all pending revocations. Safe to repeat, and to run on several nodes."""
    with store.view() as view:
        rows = [
            row
            for row in view.scan(Revocations)
            if row.pending or not bulk_revocation.owner_exists(view, row.owner)
        ]
    with Batch() as batch:
        for row in rows:
            with batch.item(row.owner):
                await _rewrite(store, Key, row.owner, now)
                await _rewrite(store, Token, row.owner, now)
                await store.transact(bulk_revocation.complete, row.owner, row.generation)


async def _rewrite(
    store: Store, table: type[Credential], owner: str, now: Callable[[], datetime]
) -> None:
    rows = await table_scans.read_in_thread(store, bulk_revocation.outdated_rows, table, owner)
    done = 0
    while done < len(rows):
        some = rows[done : done + BATCH_ROWS_MAX]
        done += await store.transact(bulk_revocation.rewrite_batch, some, now())
        await asyncio.sleep(0)


def task(node: Node, now: Callable[[], datetime]) -> Task:
    """Return the task that completes pending revocations."""
    store, wake = node.store, asyncio.Event()

    def on_change(change: Change) -> None:
        if node.leading and any(record is Revocations for record, _ in change.keys or ()):
            wake.set()

    async def step() -> None:
        if node.leading:
            await rewrite_all(store, now)

    store.subscribe(on_change)
    return Task("pending_revocations", step, EVERY_S, initial_delay_s=0, wake=wake)
