"""Rewrites the keys and tokens that a pending revocation covers, in batches.

Members that run 0.4.0 enforce a revocation from its first transaction, so this is only cleanup.
Older members read only the rows: while there is one, a revocation returns after the rewrite.
`Store.before_revocation_wait` runs that rewrite.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextvars import ContextVar
from datetime import datetime
from typing import TYPE_CHECKING

from cluster import Change, ClusterError, OutcomeUnknown, Store
from hexhub.derived import table_scans
from hexhub.domain.accounts import bulk_revocation
from hexhub.domain.accounts.bulk_revocation import Credential
from hexhub.domain.core import cluster_version
from hexhub.runtime.task_runner import Batch, BatchFailed, Task
from hexhub.schema import Key, Revocations, Token

if TYPE_CHECKING:
    from cluster import Node

EVERY_S = 30.0
BATCH_ROWS_MAX = 200

_rewriting = ContextVar("rewriting", default=False)
"""Each batch is itself a revocation, which must not start another rewrite."""


async def rewrite_all(store: Store, now: Callable[[], datetime]) -> None:
    """Complete all pending revocations. Safe to repeat, and to run on several nodes."""
    with store.view() as view:
        rows = [
            row
            for row in view.scan(Revocations)
            if row.pending or not bulk_revocation.owner_exists(view, row.owner)
        ]
    reset = _rewriting.set(True)
    try:
        with Batch() as batch:
            for row in rows:
                with batch.item(row.owner):
                    # Keys come first, so that no outdated key issues a token after the last scan.
                    await _rewrite(store, Key, row.owner, now)
                    await _rewrite(store, Token, row.owner, now)
                    await store.transact(bulk_revocation.complete, row.owner, row.generation)
    finally:
        _rewriting.reset(reset)


async def _rewrite(
    store: Store, table: type[Credential], owner: str, now: Callable[[], datetime]
) -> None:
    while True:
        rows = await table_scans.read_in_thread(store, bulk_revocation.outdated_rows, table, owner)
        done = 0
        while done < len(rows):
            some = rows[done : done + BATCH_ROWS_MAX]
            done += await store.transact(bulk_revocation.rewrite_batch, some, now())
            await asyncio.sleep(0)
        if not any(map(_can_create_successor, rows)):
            return


def _can_create_successor(row: Credential) -> bool:
    """On an older member, an outdated key can create a key, and a session's token can refresh."""
    return row.provenance is None if isinstance(row, Key) else row.session is not None


def _has_older_member(store: Store) -> bool:
    with store.view() as view:
        return not cluster_version.all_members_run(view, "0.4.0")


async def rewrite_for_older_members(store: Store, now: Callable[[], datetime]) -> None:
    """Run before a revocation is acknowledged. Raises OutcomeUnknown if rows may be outdated."""
    if _rewriting.get() or not _has_older_member(store):
        return
    try:
        await rewrite_all(store, now)
    except (ClusterError, BatchFailed) as error:
        raise OutcomeUnknown(
            "the revocation is committed, but members older than 0.4.0 do not enforce it yet"
        ) from error


def task(node: Node, now: Callable[[], datetime]) -> Task:
    """Return the task that completes pending revocations."""
    store, wake = node.store, asyncio.Event()

    def on_change(change: Change) -> None:
        if node.leading and any(record is Revocations for record, _ in change.keys or ()):
            wake.set()

    async def step() -> None:
        # A leader that runs an earlier release does not have this task.
        if node.leading or _has_older_member(store):
            await rewrite_all(store, now)

    store.subscribe(on_change)
    return Task("pending_revocations", step, EVERY_S, initial_delay_s=0, wake=wake)
