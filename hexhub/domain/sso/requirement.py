"""Changes the SSO requirement and its exemptions (domain/accounts/sso_confirmation.py)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import datetime, timedelta

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import (
    effective_credentials,
    publisher_authority,
    sessions,
    sso_confirmation,
    users,
)
from hexhub.domain.accounts.sso_confirmation import (
    CHANGES,
    DURATION,
    FIRST_PERIOD,
    NEVER,
    Change,
    FirstPeriod,
)
from hexhub.domain.core import audit, change_notices, validation
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.change_notices import ChangeNotice, Lookup, NoticeKind
from hexhub.domain.core.typed_names import abbreviate
from hexhub.domain.sso import blocks
from hexhub.errors import Invalid, NotFound
from hexhub.formats.configuration.durations import parse_duration
from hexhub.schema import Account, Publisher, Setting, SsoExemption, User

OFF = "off"
HOUR = timedelta(hours=1)
HOURS_MAX = 365 * 24
NAMES_SHOWN = 10
NAMES_PER_NOTICE = 100
CHANGES_MAX = 100


def parse(text: str) -> timedelta | None:
    """Parse a duration, or `off`. Raises Invalid (field `duration`)."""
    if text.strip().lower() == OFF:
        return None
    hours = parse_duration(text.strip(), "h", bare=None)
    if not hours or hours > HOURS_MAX:
        raise Invalid({"duration": "must be off, or whole hours from 1h to 365d, such as 30d"})
    return hours * HOUR


def format_duration(duration: timedelta | None) -> str:
    """The inverse of `parse`."""
    if duration is None:
        return OFF
    return f"{duration // HOUR}h" if duration.seconds else f"{duration.days}d"


def put(tx: Transaction, origin: Origin, duration: timedelta | None, now: datetime) -> None:
    """Set the duration, or with None turn the requirement off."""
    tx.mark_revocation()
    if duration == (before := sso_confirmation.duration(tx)):
        return
    _record_change(tx, before, Change(now, duration))
    if before is not None and (duration is None or duration > before):
        change_notices.add(tx, Lookup(NoticeKind.SSO_READMISSION, _find_readmitted, (now, before)))
        change_notices.add(tx, Lookup(NoticeKind.REMAINING_SUSPENSION, _find_lasting, (now,)))
    if duration is None:
        tx.delete(Setting(name=DURATION, value=b""))
    else:
        tx.put(Setting(name=DURATION, value=str(duration // HOUR).encode()))
        first = sso_confirmation.first_period(tx) or FirstPeriod(now, now + duration)
        if now < first.end:
            # A period that has ended never reopens, so a shorter duration must not end it at once.
            end = max(first.start + duration, min(first.end, now + duration))
            period = msgspec.json.encode(FirstPeriod(first.start, end))
            tx.put(Setting(name=FIRST_PERIOD, value=period))
        if before is None or duration < before:
            warn_of_blocked(tx, now)
    audit.record(tx, origin, "sso.require", {"duration": format_duration(duration)}, now)


def _record_change(tx: Transaction, before: timedelta | None, change: Change) -> None:
    first = sso_confirmation.first_period(tx)
    earlier = sso_confirmation.changes(tx) or ([Change(first.start, before)] if first else [])
    tx.put(Setting(name=CHANGES, value=msgspec.json.encode([*earlier[-CHANGES_MAX:], change])))


def exempt(tx: Transaction, origin: Origin, username: str, now: datetime) -> None:
    """Exempt an account, or reserve its name until it is created. Raises Invalid."""
    validation.check({"username": validation.username(username)})
    tx.mark_revocation()  # so that replicas accept the account's next request
    blocks.end(tx, username)
    if tx.get(SsoExemption, username) is None:
        tx.put(SsoExemption(username=username, created_at=now))
        audit.record(tx, origin, "sso.exempt", {"username": username}, now, user=username)


def exempt_account(tx: Transaction, origin: Origin, username: str, now: datetime) -> None:
    """Exempt an existing account. Raises NotFound."""
    exempt(tx, origin, users.find(tx, username).username, now)


def remove_exemption(tx: Transaction, origin: Origin, username: str, now: datetime) -> None:
    """Apply the requirement to an account again, without a new first period. Raises NotFound."""
    if (row := tx.get(SsoExemption, username)) is None:
        raise NotFound(f"{username} is not exempt from the SSO requirement")
    tx.mark_revocation()
    tx.delete(row)
    blocks.begin(tx, username, now)
    audit.record(tx, origin, "sso.unexempt", {"username": username}, now, user=username)
    warn_of_blocked(tx, now, username)


def personal_keys(view: View, username: str, now: datetime) -> list[str]:
    """Name an account's active keys, without those of trusted publishers' jobs."""
    keys = effective_credentials.active_keys(view, Account.format_user(username), now)
    return sorted(key.name for key in keys if key.provenance is None)


def select_affected(view: View, accounts: Iterable[User], now: datetime) -> list[str]:
    """Name the users whom a block affects. SCIM creates many accounts that are never used."""
    rows = view.scan(Publisher)
    lenders = {name for row in rows for name in publisher_authority.list_users(row)}
    return [
        user.username
        for user in accounts
        if not user.disabled
        and (
            user.password_hash is not None
            or user.username in lenders
            or any(sessions.live(view, owner := Account.format_user(user.username), now))
            or any(effective_credentials.active_keys(view, owner, now))
        )
    ]


def warn_of_blocked(tx: Transaction, now: datetime, *username: str) -> None:
    """Name the accounts that are blocked after this change: all of them, or only this one."""
    if sso_confirmation.duration(tx) is not None:
        change_notices.add(tx, Lookup(NoticeKind.SSO_LOCKOUT, _find_blocked, (now, *username)))


def _find_blocked(view: View, now: datetime, *username: str) -> Iterator[ChangeNotice]:
    accounts = view.scan(User, *username)
    blocked = (user for user in accounts if sso_confirmation.is_blocked(view, user.username, now))
    if names := select_affected(view, blocked, now):
        yield ChangeNotice(
            NoticeKind.SSO_LOCKOUT,
            "With this change, these accounts are blocked until they sign in with SSO: "
            f"{abbreviate(names, NAMES_SHOWN)}.",
            "To list their keys, run: hexhub sso status",
        )


def _find_readmitted(view: View, now: datetime, before: timedelta) -> Iterator[ChangeNotice]:
    """Name every account, because no command can list them afterward."""
    readmitted = (
        user
        for user in view.scan(User)
        if (sso_confirmation.deadline_under(view, user.username, before) or NEVER) <= now
        and not sso_confirmation.is_blocked(view, user.username, now)
    )
    names = select_affected(view, readmitted, now)
    for at in range(0, len(names), NAMES_PER_NOTICE):
        yield ChangeNotice(
            NoticeKind.SSO_READMISSION,
            "With this change, these blocked accounts regain access without an SSO sign-in: "
            f"{', '.join(names[at : at + NAMES_PER_NOTICE])}.",
            "For each user who has left, run: hexhub user suspend NAME",
        )


def _find_lasting(view: View, now: datetime) -> Iterator[ChangeNotice]:
    lasting = (u for u in view.scan(User) if sso_confirmation.is_lasting(view, u.username, now))
    if names := select_affected(view, lasting, now):
        yield ChangeNotice(
            NoticeKind.REMAINING_SUSPENSION,
            f"These accounts stay blocked until they sign in with SSO: {abbreviate(names, NAMES_SHOWN)}.",
            "To readmit one without SSO, run: hexhub sso exempt NAME",
            "note",
        )
