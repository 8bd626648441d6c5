"""Records which blocks of the SSO requirement become lasting. Runs on the leader."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import TYPE_CHECKING

from hexhub.derived import table_scans
from hexhub.domain.sso import blocks
from hexhub.runtime.task_runner import Task

if TYPE_CHECKING:
    from cluster import Store

EVERY_S = 60.0


async def record(store: Store, now: datetime) -> None:
    """Bring every account's marker up to date."""
    names, confirmations = await table_scans.read_in_thread(store, blocks.find_outdated, now)
    while names:
        del names[: await store.transact_in_thread(blocks.update, names, confirmations, now)]


def task(store: Store, now: Callable[[], datetime]) -> Task:
    """Return the task that updates the markers."""
    return Task("sso_blocks", lambda: record(store, now()), EVERY_S, leader_only=True)
