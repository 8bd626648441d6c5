"""Sends an alert when an organization or the hub has no active administrator."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

import msgspec

from cluster import Transaction
from hexhub.domain.accounts import users
from hexhub.domain.core import mail_queue, settings
from hexhub.schema import Setting

HUB = "this hub"


def notify_administrators(
    tx: Transaction, names: Sequence[str], operator: str | None, now: datetime
) -> list[str]:
    """Email the hub administrators about the `names` not reported yet, and return those.

    If the hub has no administrator, the email goes to the `operator` address.
    """
    known = settings.get(tx, settings.UNATTENDED)
    reported = msgspec.json.decode(known, type=list[str]) if known else []
    if list(names) != reported:
        tx.put(Setting(name=settings.UNATTENDED, value=msgspec.json.encode(names)))
    new = [name for name in names if name not in reported]
    if not new:
        return []
    values = {"name": ", ".join(new)}
    administrators = [user.username for user in users.administrators(tx)]
    if administrators:
        mail_queue.queue_for_users(
            tx, administrators, "without_administrator", values, now, about=[mail_queue.HUB]
        )
    elif operator is not None:
        mail_queue.queue(tx, operator, "without_administrator", values, now)
    return new
