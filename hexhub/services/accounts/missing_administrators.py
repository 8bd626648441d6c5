"""Notifies operators when the hub or an organization has no active administrator.

This can happen because deprovisioning also suspends the last administrator.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import TYPE_CHECKING

import structlog

from hexhub.derived import table_scans
from hexhub.domain.accounts import missing_admins, sso_confirmation
from hexhub.runtime.task_runner import Task
from hexhub.schema import ExpectedMember, Membership, Organization, User

if TYPE_CHECKING:
    from cluster import Store, View

EVERY_S = 300.0


async def find(store: Store, now: datetime | None = None) -> list[str]:
    """Return the organizations with no active admin, after `missing_admins.HUB` if affected.

    A hub that never had an administrator is managed through the CLI, and is not reported.
    With `now`, an administrator with a lasting SSO block is not active.
    """

    def is_active(view: View, user: User) -> bool:
        return not user.disabled and not (
            now and sso_confirmation.is_lasting(view, user.username, now)
        )

    lost = hub = False
    async for users in table_scans.rows(store, User, pause_s=0):
        lost = lost or any(user.admin for user in users)
        with store.view() as view:
            hub = hub or any(user.admin and is_active(view, user) for user in users)
    administered: set[str] = set()
    async for rows in table_scans.rows(store, Membership, pause_s=0):
        with store.view() as view:
            for row in rows:
                if row.role == "admin" and row.organization not in administered:
                    user = view.get(User, row.username)
                    if user is not None and is_active(view, user):
                        administered.add(row.organization)
    with store.view() as view:
        administered |= {
            row.organization for row in view.scan(ExpectedMember) if row.role == "admin"
        }
    found = [missing_admins.HUB] if lost and not hub else []
    async for organizations in table_scans.rows(store, Organization, pause_s=0):
        found += [each.name for each in organizations if each.name not in administered]
    return found


async def notify_operators(store: Store, operator: str | None, now: datetime) -> None:
    """Notify the operators once about each newly missing administrator."""
    new = await store.transact(
        missing_admins.notify_administrators, await find(store), operator, now
    )
    if new:
        structlog.get_logger().warning("no active administrator", names=new)


def task(store: Store, operator: str | None, now: Callable[[], datetime]) -> Task:
    """Return the task that checks for missing administrators every five minutes."""
    return Task(
        "missing_administrators",
        lambda: notify_operators(store, operator, now()),
        EVERY_S,
        leader_only=True,
    )
