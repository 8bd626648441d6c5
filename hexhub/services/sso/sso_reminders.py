"""Reminds users to sign in before the SSO requirement blocks them. Runs on the leader."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import TYPE_CHECKING

from hexhub.derived import table_scans
from hexhub.domain.sso import reminders
from hexhub.runtime.task_runner import Task

if TYPE_CHECKING:
    from cluster import Store

FIRST_AFTER_S = 60.0
EVERY_S = 600.0


def task(store: Store, now: Callable[[], datetime]) -> Task:
    """Return the task that queues the reminders."""

    async def step() -> None:
        due = await table_scans.read_in_thread(store, reminders.find_due, now())
        while due:
            del due[: await store.transact_in_thread(reminders.send, due, now())]

    return Task("sso_reminders", step, EVERY_S, initial_delay_s=FIRST_AFTER_S, leader_only=True)
