"""Decides whether a missing groups claim means that a user has no groups.

It does once the provider has sent that claim for any user. Until then, the claim may be misnamed.
Refreshes count separately, because some providers send the claim only at a sign-in.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import sso_confirmation, users
from hexhub.domain.core import settings
from hexhub.domain.sso import group_roles, identities
from hexhub.domain.sso.groups_claim import Groups
from hexhub.schema import Setting, User

SEEN = "groups_claim_seen"
"""The key in the settings table."""


@dataclass(frozen=True, slots=True)
class Sighting:
    """A claim of a provider, in a refresh or at a sign-in."""

    issuer: str
    claim: str
    is_refresh: bool


def _stored(view: View) -> Sighting | None:
    value = settings.get(view, SEEN)
    return msgspec.json.decode(value, type=Sighting) if value else None


def is_recorded(view: View, wanted: Sighting) -> bool:
    """Whether the provider has sent the claim in this way. A refresh also proves the sign-in."""
    return _stored(view) in (wanted, Sighting(wanted.issuer, wanted.claim, is_refresh=True))


def record(tx: Transaction, sighting: Sighting) -> None:
    """Store that the provider has sent the claim."""
    if not is_recorded(tx, sighting):
        tx.put(Setting(name=SEEN, value=msgspec.json.encode(sighting)))


def resolve(
    view: View, mode: str, wanted: Sighting, username: str | None, missing: Groups, now: datetime
) -> Groups:
    """Return no groups for a missing claim, or `missing` if the user's roles must not change."""
    user = view.get(User, username) if username else None
    # Earlier releases recorded no sighting, but only a claim can have given the user groups.
    has_had_groups = user and group_roles.OIDC in group_roles.current_reports(view, user.username)
    is_implied = has_had_groups and not wanted.is_refresh and _stored(view) is None
    if mode == "keep" or (mode == "auto" and not (is_implied or is_recorded(view, wanted))):
        return missing
    if user is not None and _is_last_administrator(view, user, now):
        return Groups(None, f"{missing.why}. The last administrator retains their roles")
    return Groups((), is_missing=True)


def _is_last_administrator(view: View, user: User, now: datetime) -> bool:
    """An administrator in the grace period does not count, or all could be suspended together."""
    return user.admin and not any(
        other.username != user.username
        and sso_confirmation.has_access(view, other, now)
        and not ((identity := identities.of_user(view, other.username)) and identity.lapsed_at)
        for other in users.administrators(view)
    )
