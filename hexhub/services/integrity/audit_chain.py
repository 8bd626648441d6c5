"""Appends audit records to the hash chain, about a second after they are written.

domain/core/audit.py explains why the transactions that write them do not do this.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from hexhub.domain.core import audit
from hexhub.runtime.task_runner import Task

if TYPE_CHECKING:
    from cluster import Store

SEAL_EVERY_S = 1.0


async def seal_waiting(store: Store) -> int:
    """Append all pending records to the chain, and return their number."""
    sealed = 0
    while True:
        with store.view() as view:
            keys = audit.unsealed_keys(view)
        if not keys:
            return sealed
        sealed += await store.transact(audit.seal, keys)


def task(store: Store) -> Task:
    """Return the task that extends the audit chain. Leader only: two writers would conflict."""
    return Task("audit_chain", lambda: seal_waiting(store), SEAL_EVERY_S, leader_only=True)
