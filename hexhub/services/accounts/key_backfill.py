"""Backfills the history of organization keys from the audit log, once after an upgrade."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from itertools import islice
from typing import TYPE_CHECKING

from hexhub.derived import table_scans
from hexhub.domain.accounts import organization_keys
from hexhub.schema import Account, AuditRecord, Key

if TYPE_CHECKING:
    from cluster import Store

BATCH_MAX = 200


async def backfill_history(store: Store, now: Callable[[], datetime]) -> list[Key]:
    """Backfill older keys. Return those that recently used administrative access they now lack.

    The audit log is scanned once, and only if such older keys exist.
    """
    older = []
    async for some in table_scans.rows(store, Key, pause_s=0):
        older += [key for key in some if Account(key.owner).org and key.made_by is None]
    older = [key for key in older if not key.revoked(now())]
    if not older:
        return []
    reading = organization_keys.AuditReader(older, now())
    async for records in table_scans.rows(store, AuditRecord):
        reading.read(records)
    past = iter(reading.histories().items())
    less: list[Key] = []
    while some_past := dict(islice(past, BATCH_MAX)):
        less += await store.transact(organization_keys.record_history, some_past, now())
    return less
