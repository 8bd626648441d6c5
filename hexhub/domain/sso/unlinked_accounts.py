"""Lets the directory offboard an account that has only a SCIM user's verified email address.

Addresses are reassigned, so this match never links an identity or grants a role, and applies only
at the moment when an active user leaves.
"""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING

from msgspec.structs import replace

from hexhub.domain.accounts import suspension, users
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.suspension_state import DIRECTORY_USER
from hexhub.domain.sso import identities, providers
from hexhub.schema import ScimAccount, ScimUser, User
from hexhub.schema.sso import digest

if TYPE_CHECKING:
    from cluster import Transaction, View


def sources_of(view: View, issuer: str, row: ScimUser) -> list[str]:
    """Return the suspension sources that name a SCIM user, starting with the one to add.

    The `externalId` identifies the user: a returning user can have a new ID, and Okta gives a
    newcomer an old one.
    """
    claims = _claims(providers.urls(view, issuer), row)
    return [DIRECTORY_USER + each for each in (*claims, digest(row.id))]


def _claims(urls: list[str], row: ScimUser) -> list[str]:
    return [identities.id_of(url, row.external_id) for url in urls if row.external_id]


def suspend(
    tx: Transaction, origin: Origin, issuer: str, row: ScimUser, user: User, now: datetime
) -> None:
    """Suspend the account with the address of a leaving SCIM user, unless it matches any."""
    if _is_controlled(tx, issuer, row, user):
        return
    source = sources_of(tx, issuer, row)[0]
    if users.is_last_administrator(tx, user):  # `sso_status` reports this
        tx.put(replace(user, deprovisioned_by=tuple(sorted({*user.deprovisioned_by, source}))))
    else:
        suspension.add(tx, origin, user.username, source, now)


def _is_controlled(view: View, issuer: str, leaving: ScimUser, user: User) -> bool:
    """Every sign-in records a claim, and its digest does not lead to a SCIM user without a scan."""
    claims = {each.claim for each in view.find(ScimAccount, "user", user.username)}
    if not claims:
        return False
    urls = providers.urls(view, issuer)
    # A new directory may delete the users of a replaced one, although they have not left.
    own = _claims([*urls, *providers.replaced(view, issuer)], leaving)
    return not claims.isdisjoint(own) or any(
        not claims.isdisjoint(_claims(urls, row)) for row in view.scan(ScimUser)
    )


def lift(tx: Transaction, origin: Origin, user: User, sources: set[str], now: datetime) -> None:
    """Undo `suspend` for an active SCIM user with these sources."""
    if sources.intersection(user.deprovisioned_by):
        tx.put(replace(user, deprovisioned_by=tuple(sorted({*user.deprovisioned_by} - sources))))
    for source in sorted(sources.intersection(user.suspended_by)):
        suspension.lift(tx, origin, user.username, source, now)
