"""Pending members: users that hub.yaml lists before they have an account.

The role is granted when the account is created, so the username or email address is reserved. Only
the identity provider, an operator or a verification email can prove ownership of it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from datetime import datetime

from cluster import Transaction, View
from hexhub.domain.accounts import memberships
from hexhub.domain.core import audit, audit_params, mail_queue
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.managed_items import get_managed, managed_row
from hexhub.errors import Invalid, NotFound
from hexhub.schema import ExpectedMember, Membership, Organization, User

RESERVED_MESSAGE = "is reserved for a pending member: contact an administrator"


def all_of(view: View, organization: str) -> list[ExpectedMember]:
    """Return an organization's pending members by name."""
    return list(view.scan(ExpectedMember, organization))


def _of(view: View, who: Collection[str]) -> Iterator[ExpectedMember]:
    return (row for row in view.scan(ExpectedMember) if row.who in who)


def add_pending(
    tx: Transaction, origin: Origin, organization: str, who: str, role: str, now: datetime
) -> None:
    """Add a pending member by username or email address. Raises NotFound, Invalid."""
    found = tx.get(Organization, organization)
    if found is None:
        raise NotFound
    if role not in memberships.ROLES:
        raise Invalid({"role": "is invalid"})
    tx.put(ExpectedMember(organization=organization, who=who, role=role, created_at=now))
    _audit(tx, origin, "organization.member.expect", organization, who, role, now)


def remove_pending(
    tx: Transaction, origin: Origin, organization: str, who: str, now: datetime
) -> None:
    """Remove a pending member, if present."""
    row = tx.get(ExpectedMember, organization, who)
    if row is not None:
        tx.delete(row)
        _audit(tx, origin, "organization.member.unexpect", organization, who, row.role, now)


def _audit(
    tx: Transaction,
    origin: Origin,
    action: str,
    organization: str,
    who: str,
    role: str,
    now: datetime,
) -> None:
    params: audit.Params = {"organization": {"name": organization}, "name": who, "role": role}
    audit.record(tx, origin, action, params, now, organization=organization)


def is_pending(view: View, who: str) -> bool:
    """Whether a username or email address is reserved for a pending member."""
    return next(_of(view, (who,)), None) is not None


def require_unreserved(view: View, who: str, field: str, proven: Collection[str]) -> None:
    """Raise Invalid if a username or address is reserved for a pending member and not `proven`."""
    if who not in proven and is_pending(view, who):
        raise Invalid({field: RESERVED_MESSAGE})


def invitation_covers(view: View, organization: str, role: str, username: str) -> bool:
    """Whether an invitation already grants every pending role of this username."""
    return all(
        row.organization == organization and memberships.highest(row.role, role) == role
        for row in _of(view, (username,))
    )


def grant_pending_roles(
    tx: Transaction, origin: Origin, user: User, proven: Collection[str], now: datetime
) -> None:
    """Grant a user the pending roles of the `proven` usernames and email addresses.

    An entry must also name the account itself, or a prune would not find it.
    A role stays pending if the organization has no free seat.
    """
    own = {user.username, *user.verified_addresses}
    for row in list(_of(tx, own.intersection(proven))):
        organization = tx.get(Organization, row.organization)
        if organization is None:
            tx.delete(row)
            continue
        seats = organization.seats
        new = tx.get(Membership, row.organization, user.username) is None
        if new and seats is not None and tx.count(Membership, row.organization) >= seats:
            continue
        tx.delete(row)
        entry = (row.organization, row.who)
        if row.who != user.username and get_managed(tx, "member", entry):
            tx.put(managed_row("member", entry, now, user.username))  # the address may change
        role = memberships.highest(
            row.role, memberships.manual_role(tx, row.organization, user.username)
        )
        effective = memberships.set_manual_role(tx, row.organization, user.username, role)
        params: audit.Params = {
            "organization": audit_params.organization(organization),
            "user": audit_params.user(user),
            "role": effective,
        }
        action = "organization.member.add" if new else "organization.member.role"
        audit.record(tx, origin, action, params, now, organization=row.organization)
        if new:
            values = {"organization": row.organization}
            mail_queue.queue_for_users(tx, [user.username], "member_added", values, now)
