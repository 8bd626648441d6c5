"""Decides until when an account's personal credentials work, if the hub requires SSO.

Only a sign-in or a re-check extends the deadline, so an omission blocks a user instead of sparing
one. The result derives from replicated rows and the time: no task has to run to block an account.
domain/sso/requirement.py changes the setting, and domain/sso/blocks.py makes a block lasting.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from itertools import pairwise

import msgspec

from cluster import View
from hexhub.domain.core import settings, sso_issuers
from hexhub.errors import SsoRequired
from hexhub.schema import Identity, SsoBlock, SsoExemption, User

DURATION = "sso_requirement"
"""The key of the setting, in hours. It is absent while the setting is off."""
FIRST_PERIOD = "sso_first_period"
CHANGES = "sso_requirement_changes"
NEVER = datetime.max.replace(tzinfo=UTC)


class Change(msgspec.Struct, frozen=True):
    """The duration that applied from a time on."""

    at: datetime
    duration: timedelta | None


class FirstPeriod(msgspec.Struct, frozen=True):
    """The duration after the setting was first enabled, in which no account is blocked."""

    start: datetime
    end: datetime


def duration(view: View) -> timedelta | None:
    """Return how long a confirmation lasts, or None if the setting is off."""
    stored = settings.get(view, DURATION)
    return timedelta(hours=int(stored)) if stored else None


def first_period(view: View) -> FirstPeriod | None:
    """Return None if the setting has never been enabled."""
    stored = settings.get(view, FIRST_PERIOD)
    return msgspec.json.decode(stored, type=FirstPeriod) if stored else None


def current_link(view: View, username: str) -> Identity | None:
    """Return an account's SSO link, unless its provider was replaced."""
    link = next(view.find(Identity, "user", username), None)
    is_replaced = link and sso_issuers.load(view).get(link.issuer) == sso_issuers.REPLACED
    return None if is_replaced else link


def confirmed_at(view: View, username: str) -> datetime | None:
    """Return the time of the account's last confirmation that counts."""
    link = next(view.find(Identity, "user", username), None)
    if link and (current_link(view, username) or link.issuer in sso_issuers.load_retired(view)):
        return link.checked_at or link.signed_in_at
    return None


def changes(view: View) -> list[Change]:
    """Return the latest changes of the setting, oldest first."""
    return msgspec.json.decode(settings.get(view, CHANGES) or b"[]", type=list[Change])


def _admissions(view: View, confirmed: datetime | None) -> Iterator[tuple[datetime, datetime]]:
    """Yield the start and end of each time span in which the setting admitted an account."""
    for change, following in pairwise((*changes(view), Change(NEVER, None))):
        end = following.at
        if change.duration is not None:
            end = min(end, confirmed + change.duration) if confirmed else change.at
        if change.at < end:
            yield change.at, end


def find_marker(view: View, username: str) -> SsoBlock | None:
    """Return an account's marker, unless a change readmitted the account before it was lasting.

    A change therefore rewrites no markers, whose number is unbounded.
    """
    marker = view.get(SsoBlock, username)
    if marker is None:
        return None
    spans, lasting_at = _admissions(view, marker.confirmed_at), marker.lasting_at or NEVER
    is_void = any(marker.since < end and start < lasting_at for start, end in spans)
    return None if is_void else marker


def is_lasting(view: View, username: str, now: datetime) -> bool:
    """Whether the account is blocked regardless of the setting."""
    marker = find_marker(view, username)
    return marker is not None and (marker.lasting_at or NEVER) <= now


def deadline_under(view: View, username: str, lasts: timedelta | None) -> datetime | None:
    """Return the account's deadline under this duration, regardless of a lasting block."""
    if lasts is None or view.get(SsoExemption, username):
        return None
    first, confirmed = first_period(view), confirmed_at(view, username)
    assert first is not None  # stored with the duration
    return max(first.end, confirmed + lasts) if confirmed else first.end


def deadline(view: View, username: str) -> datetime | None:
    """Return the time from which the account is blocked, or None if it needs no confirmation."""
    marker = find_marker(view, username)
    return marker.since if marker else deadline_under(view, username, duration(view))


def is_blocked(view: View, username: str, now: datetime) -> bool:
    """Whether the account's deadline has passed."""
    until = deadline(view, username)
    return until is not None and until <= now


def blocked_since(view: View, username: str, now: datetime) -> datetime | None:
    """Return when the account lost its access, if it is blocked. That can follow its deadline."""
    until, user = deadline(view, username), view.get(User, username)
    if user is None or until is None or now < until:
        return None
    if find_marker(view, username):
        return until
    admitted = (end for _, end in _admissions(view, confirmed_at(view, username)))
    signed_in = (link.signed_in_at for link in view.find(Identity, "user", username))
    return max(until, user.created_at, *admitted, *signed_in)


def describe_block(view: View, username: str, now: datetime) -> str | None:
    """Return "blocked since DATE" for a blocked account."""
    since = blocked_since(view, username, now)
    return f"blocked since {since:%Y-%m-%d}" if since else None


def has_access(view: View, user: User, now: datetime) -> bool:
    """Whether anything may act with this user's permissions."""
    return not user.disabled and not is_blocked(view, user.username, now)


def require(view: View, username: str, now: datetime) -> None:
    """Raise SsoRequired if the account is blocked."""
    if is_blocked(view, username, now):
        raise SsoRequired(username, is_linked=current_link(view, username) is not None)
