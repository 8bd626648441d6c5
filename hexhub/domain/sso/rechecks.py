"""Re-checks: whether the SSO provider still recognizes a user, and the consequences if not.

A rejected refresh token does not prove that the user was deprovisioned, since tokens also expire.
The identity therefore lapses first: the user is asked to sign in again, and is suspended only
after the grace period.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.accounts import sessions, sso_confirmation, suspension, users
from hexhub.domain.core import encryption, mail_queue
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.core.suspension_state import PROVIDER
from hexhub.domain.operations import copied_hubs
from hexhub.domain.sso import blocks
from hexhub.formats.text.times import format_time
from hexhub.schema import Account, Identity, RecheckFailure, User

NO_CLAIM = "the provider omitted the groups claim"
RETRY_AFTER = timedelta(minutes=5)
UNCONFIRMED_MAX = timedelta(days=1)
ISOLATED_FAILURES_MIN = 3
"""An identity lapses after failing for this long, and this often, while others were confirmed."""
TAKEOVER_WAIT = timedelta(days=1)
"""Limited, because a deprovisioned user must lose access even if the operator omits the takeover."""


def last_attempt(row: Identity) -> datetime:
    """Return when the provider was last queried about a user."""
    return row.failure.at if row.failure else row.checked_at or row.created_at


def last_confirmed(row: Identity) -> datetime | None:
    """Return the time of the last successful re-check since the user's last sign-in."""
    return row.checked_at if row.checked_at and row.checked_at > row.signed_in_at else None


def is_due(row: Identity, interval: timedelta, now: datetime) -> bool:
    """Return whether a user should be re-checked now."""
    wait = min(interval, RETRY_AFTER) if row.failure else interval
    return row.refresh_token is not None and last_attempt(row) <= now - wait


def awaits_takeover(view: View, row: Identity, now: datetime) -> bool:
    """Return whether the refresh token is from a backup, and the original hub may still need it.

    Many providers accept a token only once, so using it would get the user suspended there.
    """
    copied_at = copied_hubs.copied_at(view)
    return (
        copied_at is not None and row.signed_in_at < copied_at and now < copied_at + TAKEOVER_WAIT
    )


def is_overdue(row: Identity, grace: timedelta, now: datetime) -> bool:
    """Return whether a user's grace period has expired without a sign-in."""
    return row.lapsed_at is not None and row.lapsed_at <= now - grace and row.suspended_at is None


def _unchanged(view: View, checked: Identity) -> Identity | None:
    """Return the current row, unless the user has signed in or was unlinked during the check."""
    row = view.get(Identity, checked.id)
    return row if row is not None and row.signed_in_at == checked.signed_in_at else None


def replace_token(tx: Transaction, checked: Identity, root: bytes, token: bytes) -> None:
    """Store a rotated refresh token, which is encrypted with `root`."""
    row = _unchanged(tx, checked)
    if row is None or row.lapsed_at is not None:
        return
    if not encryption.is_current(tx, root):
        # If the root secret was rotated during the request, the new token cannot be stored. The
        # previous one is spent, and its rejection would look like a deprovisioned user.
        tx.put(replace(row, refresh_token=None))
    elif row.refresh_token == checked.refresh_token:  # else a reauthentication stored a newer one
        tx.put(replace(row, refresh_token=token))


def store_token(tx: Transaction, id: str, root: bytes, token: bytes) -> None:
    """Store the token from an authorization code. A lapsed identity needs a complete sign-in."""
    row = tx.get(Identity, id)
    if row is not None and row.lapsed_at is None and encryption.is_current(tx, root):
        tx.put(replace(row, refresh_token=token))


def confirm(tx: Transaction, checked: Identity, now: datetime) -> bool:
    """Record a successful re-check. Returns False if its result is outdated."""
    row = _unchanged(tx, checked)
    if row is not None:
        tx.put(replace(row, checked_at=now, failure=None))
        if not sso_confirmation.is_lasting(tx, row.username, now):
            blocks.end(tx, row.username)
    return row is not None


def record_failure(
    tx: Transaction, checked: Identity, cause: str, last_success: datetime | None, now: datetime
) -> bool:
    """Record an inconclusive re-check, and return whether the identity should lapse.

    `last_success` is when any user was last confirmed. A failure counts against this user only if
    that happened since the user's previous failure, so an outage counts against no one.
    """
    row = _unchanged(tx, checked)
    if row is None:
        return False
    previous = row.failure
    failure = (
        replace(previous, at=now, cause=cause) if previous else RecheckFailure(at=now, cause=cause)
    )
    if previous is None or last_success is None or last_success < previous.at:
        tx.put(replace(row, failure=failure))
        return False
    count, since = previous.isolated_count + 1, previous.isolated_since or now
    tx.put(replace(row, failure=replace(failure, isolated_count=count, isolated_since=since)))
    return count >= ISOLATED_FAILURES_MIN and now - since >= UNCONFIRMED_MAX


def lapse(
    tx: Transaction, checked: Identity, provider: str, grace: timedelta, now: datetime
) -> None:
    """Start the grace period: revoke browser sessions and ask the user to sign in again."""
    row = _unchanged(tx, checked)
    if row is None or row.lapsed_at is not None:
        return
    tx.put(replace(row, refresh_token=None, lapsed_at=now, failure=None))
    for session in sessions.live(tx, Account.format_user(row.username), now):
        if session.kind == sessions.BROWSER:
            sessions.terminate(tx, session)
    until = f"before {format_time(now + grace)}" if grace else "now"
    values = {"username": row.username, "provider": provider, "until": until}
    mail_queue.queue_for_users(tx, [row.username], "sign_in_again", values, now)


def reject_token(
    tx: Transaction, checked: Identity, provider: str, grace: timedelta, now: datetime
) -> None:
    """Start the grace period (`lapse`) of a user whose refresh token the provider rejected.

    Does nothing if a previous leader has replaced the token in the meantime.
    """
    row = tx.get(Identity, checked.id)
    if row is not None and row.refresh_token == checked.refresh_token:
        lapse(tx, checked, provider, grace, now)


def exclude(
    tx: Transaction,
    checked: Identity,
    provider: str,
    grace: timedelta,
    now: datetime,
    *,
    lacks_claim: bool = False,
) -> None:
    """Start the grace period (`lapse`) of a user who is outside the required group.

    Without `grace`, also suspends the account immediately.
    """
    is_new = (row := _unchanged(tx, checked)) is not None and row.lapsed_at is None
    lapse(tx, checked, provider, grace, now)
    if lacks_claim and is_new and (row := _unchanged(tx, checked)):
        tx.put(replace(row, failure=RecheckFailure(at=now, cause=NO_CLAIM)))
    if not grace:
        suspend(tx, checked, now)


def is_spared(view: View, row: Identity) -> bool:
    """Whether a missing claim would suspend the last administrator."""
    user = view.get(User, row.username) if row.failure and row.failure.cause == NO_CLAIM else None
    return user is not None and users.is_last_administrator(view, user)


def suspend(tx: Transaction, checked: Identity, now: datetime) -> None:
    """Suspend the account of a lapsed identity."""
    row = _unchanged(tx, checked)
    if row is not None and row.lapsed_at is not None and not is_spared(tx, row):
        suspension.add(tx, OPERATOR, row.username, PROVIDER, now)


def reset(tx: Transaction, row: Identity, now: datetime) -> Identity:
    """Lift the provider's suspension after a sign-in, and return the identity to store."""
    suspension.lift(tx, OPERATOR, row.username, PROVIDER, now)
    return replace(row, lapsed_at=None, suspended_at=None, checked_at=now, failure=None)
