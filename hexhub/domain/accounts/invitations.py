"""Invitations to join an organization, as links that are valid for a week."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

from cluster import Transaction, View
from hexhub.domain.accounts import (
    effective_credentials,
    memberships,
    organizations,
    pending_members,
    permissions,
    sso_confirmation,
    users,
)
from hexhub.domain.core import mail_queue, validation
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import Origin
from hexhub.errors import Invalid, NotFound
from hexhub.schema import Account, Invitation, Membership, User

LIFETIME = timedelta(days=7)
INVITATIONS_MAX = 500
"""The limit per organization."""
ALREADY_MEMBER = "You are already a member. The link remains valid for its recipient."
NO_LONGER_VALID = "This invitation is no longer valid. Ask for a new one."


def pending(view: View, organization: str, now: datetime) -> list[Invitation]:
    """Return an organization's valid invitations, sorted by email address."""
    return [row for row in view.scan(Invitation, organization) if is_valid(view, row, now)]


def is_valid(view: View, row: Invitation, now: datetime) -> bool:
    """Whether an invitation can be accepted now. It waits while SSO blocks its sender."""
    username = Account(row.invited_by).user
    sender = view.get(User, username) if username else None
    has_access = sender is None or sso_confirmation.has_access(view, sender, now)
    return has_access and _is_open(view, row, now)


def _is_open(view: View, row: Invitation, now: datetime) -> bool:
    """Whether an invitation has not expired, and its sender could still send it.

    Offboarding deletes invitations. This check also covers a demoted sender, a revoked key, and a
    sender who was removed by an earlier release.
    """
    if row.expires_at <= now:
        return False
    if row.key is not None:
        key = effective_credentials.get_key(view, row.key)
        # Only revocation counts: a short-lived key may expire before the recipient responds.
        if key is None or key.revoked(key.updated_at):
            return False
        return permissions.allows(Actor(key=key), "organization", row.organization)
    return not Account(row.invited_by).user or memberships.sender_may_invite(view, row)


def invite(
    tx: Transaction,
    origin: Origin,
    organization: str,
    address: object,
    role: object,
    token_hash: str,
    link: str | None,
    now: datetime,
) -> Invitation:
    """Create an invitation, replacing any earlier one for the address. Raises Invalid.

    `link` is emailed. It is None if email is unavailable and the inviter shares the link instead.
    """
    if not origin.operator:
        permissions.require_access(tx, origin.actor, organization, "admin")
    found = organizations.find(tx, organization)
    address = address.strip().lower() if isinstance(address, str) else address
    validation.check(
        {
            "email": validation.address(address),
            "role": None if role in organizations.ROLES else "is invalid",
        }
    )
    assert isinstance(address, str)
    known = users.find_by_address(tx, address)
    if known is not None and memberships.manual_role(tx, found.name, known.username) is not None:
        raise Invalid({"email": "already belongs to a member"})
    for row in list(tx.scan(Invitation, found.name)):
        if not _is_open(tx, row, now):
            tx.delete(row)
    existing = list(tx.scan(Invitation, found.name))
    if len(existing) >= INVITATIONS_MAX and all(row.address != address for row in existing):
        raise Invalid({"email": f"exceeds the limit of {INVITATIONS_MAX} pending invitations"})
    row = Invitation(
        organization=found.name,
        address=address,
        role=str(role),
        token_hash=token_hash,
        mailed=link is not None,
        invited_by=origin.by,
        created_by=origin.creator,
        key=origin.actor.key_lookup if origin.actor.organization else None,
        privileged=origin.operator,
        created_at=now,
        expires_at=now + LIFETIME,
    )
    tx.put(row)
    organizations.audit_invitation(tx, origin, "organization.invite", row, now)
    if link is not None:
        who = Account(origin.by).name or "The operator"
        values = {"organization": found.name, "who": who, "link": link}
        mail_queue.queue(tx, address, "invitation", values, now)
    return row


def withdraw(
    tx: Transaction, origin: Origin, organization: str, address: str, now: datetime
) -> None:
    """Cancel an invitation. Raises NotFound."""
    if not origin.operator:
        permissions.require_access(tx, origin.actor, organization, "admin")
    row = tx.get(Invitation, organization, address.lower())
    if row is None:
        raise NotFound(f"{address} is not invited")
    tx.delete(row)
    organizations.audit_invitation(tx, origin, "organization.uninvite", row, now)


def find(view: View, token_hash: str, now: datetime) -> Invitation:
    """Return the valid invitation with this token hash. Raises NotFound."""
    row = next(view.find(Invitation, "token", token_hash), None)
    if row is None or not is_valid(view, row, now):
        raise NotFound(NO_LONGER_VALID)
    return row


def accept(
    tx: Transaction, origin: Origin, token_hash: str, username: str, now: datetime
) -> Membership:
    """Consume an invitation to add a member or raise a member's role. Raises NotFound, Invalid.

    The link is not consumed if the user already has the role, because administrators test the links
    that they create.
    """
    row = find(tx, token_hash, now)
    existing = memberships.manual_role(tx, row.organization, username)
    if organizations.role_includes(existing, row.role):
        raise Invalid({"organization": ALREADY_MEMBER})
    tx.delete(row)
    if existing is None:
        return organizations.add_member(tx, origin, row.organization, username, row.role, now)
    return organizations.set_role(tx, origin, row.organization, username, row.role, now)


def join(
    tx: Transaction,
    origin: Origin,
    token_hash: str,
    username: str,
    address: str,
    password_hash: str,
    now: datetime,
    *,
    confirm_addresses: bool = True,
) -> User:
    """Create an account and accept the invitation with it. Raises NotFound, Invalid.

    The email address is verified if the link was sent to it. A hub without SMTP
    (`confirm_addresses` is false) accepts it as at sign-up, unless it belongs to a pending member.
    """
    row = find(tx, token_hash, now)
    proven = row.mailed and address.lower() == row.address
    name = username.lower()
    known = [address.lower()] if proven else []
    known += (
        [name] if pending_members.invitation_covers(tx, row.organization, row.role, name) else []
    )
    verified = proven or not (confirm_addresses or pending_members.is_pending(tx, address.lower()))
    user = users.create(
        tx, origin, username, address, password_hash, now, verified=verified, proven=known
    )
    existing = memberships.manual_role(tx, row.organization, user.username)
    if organizations.role_includes(existing, row.role):
        tx.delete(row)  # the user already received the role as a pending member
    else:
        accept(tx, replace(origin, actor=Actor(user=user)), token_hash, user.username, now)
    return user
