"""Decides until when an account's personal credentials work, if the hub requires SSO.

Only a sign-in or a re-check extends the deadline, so an omission blocks a user instead of sparing
one. The result derives from replicated rows and the time: no task has to run to block an account.
domain/sso/requirement.py changes the setting.
"""

from __future__ import annotations

from datetime import datetime, timedelta

import msgspec

from cluster import View
from hexhub.domain.core import settings, sso_issuers
from hexhub.errors import SsoRequired
from hexhub.schema import Identity, SsoExemption

DURATION = "sso_requirement"
"""The key of the setting, in hours. It is absent while the setting is off."""
FIRST_PERIOD = "sso_first_period"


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


def deadline(view: View, username: str) -> datetime | None:
    """Return the time from which the account is blocked, or None if it needs no confirmation."""
    if (lasts := duration(view)) is None or view.get(SsoExemption, username):
        return None
    first, link = first_period(view), current_link(view, username)
    assert first is not None  # stored with the duration
    if link is None:
        return first.end
    return max(first.end, (link.checked_at or link.signed_in_at) + lasts)


def is_blocked(view: View, username: str, now: datetime) -> bool:
    """Whether the account's deadline has passed."""
    until = deadline(view, username)
    return until is not None and until <= now


def require(view: View, username: str, now: datetime) -> None:
    """Raise SsoRequired if the account is blocked."""
    if is_blocked(view, username, now):
        raise SsoRequired(username, is_linked=current_link(view, username) is not None)
