"""Emails users before the SSO requirement blocks them, once per deadline."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta

from cluster import Transaction, View
from hexhub.domain.accounts import sso_confirmation
from hexhub.domain.core import mail_queue
from hexhub.domain.core.budget import Budget
from hexhub.domain.sso import requirement
from hexhub.formats.text.times import format_time
from hexhub.schema import SsoReminder, User

NOTICE_MAX = timedelta(days=7)


def find_due(view: View, now: datetime) -> list[str]:
    """Name the users to remind. This reads every account, so call it on a thread."""
    if sso_confirmation.duration(view) is None:
        return []
    due = (user for user in view.scan(User) if _unannounced_deadline(view, user.username, now))
    return requirement.select_affected(view, due, now)


def _unannounced_deadline(view: View, username: str, now: datetime) -> datetime | None:
    """Working re-checks renew a confirmation before its last quarter, and cause no email."""
    duration, deadline = sso_confirmation.duration(view), sso_confirmation.deadline(view, username)
    if not (duration and deadline and now < deadline <= now + min(duration / 4, NOTICE_MAX)):
        return None
    sent = view.get(SsoReminder, username)
    return None if sent and sent.deadline == deadline else deadline


def send(tx: Transaction, usernames: Sequence[str], now: datetime) -> int:
    """Queue the emails of one batch of these users. Returns how many are done."""
    done = 0
    for username in Budget(tx).take(usernames):
        done += 1
        if tx.get(User, username) and (deadline := _unannounced_deadline(tx, username, now)):
            tx.put(SsoReminder(username=username, deadline=deadline))
            is_linked = sso_confirmation.current_link(tx, username) is not None
            template = "sso_sign_in_required" if is_linked else "sso_link_required"
            values = {"username": username, "until": format_time(deadline)}
            mail_queue.queue_for_users(tx, [username], template, values, now)
    return done
