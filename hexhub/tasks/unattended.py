"""Looks for organizations, and a hub, that nobody administers any more, and tells the operators.

The company's directory suspends the last administrator like everybody else.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import TYPE_CHECKING

import structlog

from hexhub.derived import table_scans
from hexhub.domain import unattended
from hexhub.schema import ExpectedMember, Membership, Organization, User
from hexhub.task_runner import Task

if TYPE_CHECKING:
    from cluster import Store

EVERY_S = 300.0


async def find(store: Store) -> list[str]:
    """The names of organizations without an administrator who can sign in; first `unattended.HUB`.

    A hub that never had one is run by its commands alone, and misses nobody.
    """
    lost = hub = False
    async for users in table_scans.rows(store, User, pause_s=0):
        lost = lost or any(user.admin for user in users)
        hub = hub or any(user.admin and not user.disabled for user in users)
    administered: set[str] = set()
    async for rows in table_scans.rows(store, Membership, pause_s=0):
        with store.view() as view:
            for row in rows:
                if row.role == "admin" and row.organization not in administered:
                    user = view.get(User, row.username)
                    if user is not None and not user.disabled:
                        administered.add(row.organization)
    with store.view() as view:
        administered |= {
            row.organization for row in view.scan(ExpectedMember) if row.role == "admin"
        }
    found = [unattended.HUB] if lost and not hub else []
    async for organizations in table_scans.rows(store, Organization, pause_s=0):
        found += [each.name for each in organizations if each.name not in administered]
    return found


async def tell(store: Store, operator: str | None, now: datetime) -> None:
    """Tell the operators what nobody administers, once."""
    new = await store.transact(unattended.tell, await find(store), operator, now)
    if new:
        structlog.get_logger().warning("nobody who can sign in administers these", names=new)


def task(store: Store, operator: str | None, now: Callable[[], datetime]) -> Task:
    """Check for missing administrators every five minutes."""
    return Task(
        "missing_administrators", lambda: tell(store, operator, now()), EVERY_S, leader_only=True
    )
