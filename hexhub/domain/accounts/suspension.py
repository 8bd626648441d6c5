"""Account suspension. Each source adds and lifts its own; API keys work again afterwards."""

from __future__ import annotations

from datetime import datetime

from msgspec.structs import replace

from cluster import Transaction
from hexhub.domain.accounts import offboarding, sessions, users
from hexhub.domain.core import audit, audit_params, suspension_state
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.suspension_state import ADMINISTRATOR
from hexhub.errors import Invalid
from hexhub.schema import Account, Link, User


def suspend(tx: Transaction, origin: Origin, username: str, now: datetime) -> User:
    """Suspend an account as an administrator. Raises Invalid for the last administrator."""
    user = users.find(tx, username)
    if ADMINISTRATOR in suspension_state.sources(tx, user):
        raise Invalid({"username": "is already disabled or suspended"})
    if users.is_last_administrator(tx, user):
        raise Invalid({"username": users.LAST_ADMINISTRATOR.format("suspend")})
    return add(tx, origin, user.username, ADMINISTRATOR, now)


def resume(tx: Transaction, origin: Origin, username: str, now: datetime) -> User:
    """Lift the administrator's suspension or, if there is none, override the other sources."""
    user = users.find(tx, username)
    remaining = suspension_state.after_resume(suspension_state.sources(tx, user))
    return _change(tx, origin, user, remaining, now)


def add(tx: Transaction, origin: Origin, username: str, source: str, now: datetime) -> User:
    """Suspend an account for one source, even that of the last administrator.

    Sessions, their tokens and one-time links are revoked. API keys are only refused.
    """
    tx.mark_revocation()
    user = users.find(tx, username)
    current = suspension_state.sources(tx, user)
    if source in current:
        return user
    user = user if current else replace(user, was_suspended=True)
    user = _change(tx, origin, user, current | {source}, now)
    if not current:
        sessions.terminate_all(tx, Account.format_user(user.username), now)
        for link in list(tx.find(Link, "user", user.username)):
            tx.delete(link)
        offboarding.offboard(tx, origin, user.username, now)
    return user


def lift(tx: Transaction, origin: Origin, username: str, source: str, now: datetime) -> User:
    """Lift the suspension of one source. Other sources may keep the account suspended."""
    user = users.find(tx, username)
    current = suspension_state.sources(tx, user)
    return _change(tx, origin, user, current - {source}, now) if source in current else user


def _change(
    tx: Transaction, origin: Origin, user: User, sources: frozenset[str], now: datetime
) -> User:
    changed = suspension_state.store(tx, user, sources, now)
    params = audit_params.user(changed)
    if changed.disabled == user.disabled:
        params |= {"disabled": changed.disabled}
        audit.record(tx, origin, "user.update", params, now, user=user.username)
    else:
        action = "user.suspend" if changed.disabled else "user.resume"
        audit.record(tx, origin, action, params, now, user=user.username)
    return changed
