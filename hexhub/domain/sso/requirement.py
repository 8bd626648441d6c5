"""Changes the SSO requirement and its exemptions (domain/accounts/sso_confirmation.py)."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import effective_credentials, sessions, sso_confirmation, users
from hexhub.domain.accounts.sso_confirmation import DURATION, FIRST_PERIOD, FirstPeriod
from hexhub.domain.core import audit, change_notices, cluster_version, validation
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.change_notices import ChangeNotice, Lookup, NoticeKind
from hexhub.domain.core.typed_names import abbreviate
from hexhub.errors import Invalid, NotFound
from hexhub.formats.configuration.durations import parse_duration
from hexhub.schema import Setting, SsoExemption, User

OFF = "off"
RELEASE = "0.10.0"
HOUR = timedelta(hours=1)
HOURS_MAX = 365 * 24
NAMES_SHOWN = 10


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
    """Set the duration, or with None turn the requirement off. Raises MemberTooOld."""
    tx.mark_revocation()
    if duration == (before := sso_confirmation.duration(tx)):
        return
    if duration is None:
        tx.delete(Setting(name=DURATION, value=b""))
    else:
        cluster_version.require(tx, RELEASE, "the SSO requirement")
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


def exempt(tx: Transaction, origin: Origin, username: str, now: datetime) -> None:
    """Exempt an account, or reserve its name until it is created. Raises Invalid, MemberTooOld."""
    validation.check({"username": validation.username(username)})
    cluster_version.require(tx, RELEASE, "SSO exemptions")
    tx.mark_revocation()  # so that replicas accept the account's next request
    if tx.get(SsoExemption, username) is None:
        tx.put(SsoExemption(username=username, created_at=now))
        audit.record(tx, origin, "sso.exempt", {"username": username}, now, user=username)


def exempt_account(tx: Transaction, origin: Origin, username: str, now: datetime) -> None:
    """Exempt an existing account. Raises NotFound, MemberTooOld."""
    exempt(tx, origin, users.find(tx, username).username, now)


def remove_exemption(tx: Transaction, origin: Origin, username: str, now: datetime) -> None:
    """Apply the requirement to an account again, without a new first period. Raises NotFound."""
    if (row := tx.get(SsoExemption, username)) is None:
        raise NotFound(f"{username} is not exempt from the SSO requirement")
    tx.mark_revocation()
    tx.delete(row)
    audit.record(tx, origin, "sso.unexempt", {"username": username}, now, user=username)
    warn_of_blocked(tx, now, username)


def personal_keys(view: View, username: str, now: datetime) -> list[str]:
    """Name an account's active keys, without those of trusted publishers' jobs."""
    keys = effective_credentials.active_keys(view, f"user:{username}", now)
    return sorted(key.name for key in keys if key.provenance is None)


def has_credentials(view: View, user: User, now: datetime) -> bool:
    """Whether a block would affect the user. SCIM creates many accounts that are never used."""
    owner = f"user:{user.username}"
    return not user.disabled and (
        user.password_hash is not None
        or any(sessions.live(view, owner, now))
        or any(effective_credentials.active_keys(view, owner, now))
    )


def warn_of_blocked(tx: Transaction, now: datetime, *username: str) -> None:
    """Name the accounts that are blocked after this change: all of them, or only this one."""
    if sso_confirmation.duration(tx) is not None:
        change_notices.add(tx, Lookup(NoticeKind.SSO_LOCKOUT, _find_blocked, (now, *username)))


def _find_blocked(view: View, now: datetime, *username: str) -> Iterator[ChangeNotice]:
    names = [
        user.username
        for user in view.scan(User, *username)
        if sso_confirmation.is_blocked(view, user.username, now)
        and has_credentials(view, user, now)
    ]
    if names:
        yield ChangeNotice(
            NoticeKind.SSO_LOCKOUT,
            "With this change, these accounts are blocked until they sign in with SSO: "
            f"{abbreviate(names, NAMES_SHOWN)}.",
            "To list their keys, run: hexhub sso status",
        )
