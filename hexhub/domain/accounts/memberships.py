"""Combines a user's manually assigned role and group-based role into the effective role.

The effective role is stored in `Membership` and `User.admin`, so readers, including nodes of an
older release, need no knowledge of groups. `GroupRole` holds both inputs, and exists only for users
with a group-based role. The higher role applies.
"""

from __future__ import annotations

import msgspec

from cluster import Transaction, View
from hexhub.schema import Account, FormerMember, GroupRole, Invitation, Membership, User

ROLES = ("read", "write", "admin")
"""In ascending order. Each role includes the previous ones."""
HUB = ""
"""In place of an organization: the hub itself, where `admin` is the only role."""


def manual_role(view: View, organization: str, username: str) -> str | None:
    """Return a user's manually assigned role, or None."""
    row = view.get(GroupRole, organization, username)
    if row is None or is_out_of_sync(view, row):  # older releases write manual roles directly
        return _effective_role(view, organization, username)
    return row.by_hand


def set_manual_role(
    tx: Transaction, organization: str, username: str, role: str | None
) -> str | None:
    """Set or remove (None) the manually assigned role. Returns the effective role."""
    row = tx.get(GroupRole, organization, username)
    return _store_roles(
        tx, organization, username, role, row.role if row else None, row.groups if row else ()
    )


def set_group_role(
    tx: Transaction, organization: str, username: str, role: str | None, groups: tuple[str, ...]
) -> str | None:
    """Set or remove (None) the group-based role. Returns the effective role."""
    given = manual_role(tx, organization, username)
    return _store_roles(tx, organization, username, given, role, groups)


def is_out_of_sync(view: View, row: GroupRole) -> bool:
    """Whether a node of an older release changed the effective role without updating this row."""
    return _effective_role(view, row.organization, row.username) != row.counts


def highest(*roles: str | None) -> str | None:
    """Return the highest of the roles, ignoring None."""
    return max((role for role in roles if role is not None), key=ROLES.index, default=None)


def sender_may_invite(view: View, row: Invitation) -> bool:
    """Whether the user who sent an invitation still has the role to send it."""
    user = view.get(User, Account(row.invited_by).name)
    if user is None or user.disabled:
        return False
    if row.privileged and user.admin:
        return True
    return _effective_role(view, row.organization, user.username) == "admin"


def _delete_lapsed_invitations(tx: Transaction, organization: str, username: str) -> None:
    """Delete the invitations that a demotion invalidated, so that a promotion restores none."""
    rows = tx.scan(Invitation) if organization == HUB else tx.scan(Invitation, organization)
    for row in [row for row in rows if row.invited_by == Account.format_user(username)]:
        if not sender_may_invite(tx, row):
            tx.delete(row)


def _store_roles(
    tx: Transaction,
    organization: str,
    username: str,
    manual: str | None,
    group: str | None,
    groups: tuple[str, ...],
) -> str | None:
    effective, before = highest(manual, group), tx.get(GroupRole, organization, username)
    _set_effective_role(tx, organization, username, effective)
    if group is not None and effective is not None:
        row = GroupRole(
            organization=organization,
            username=username,
            role=group,
            groups=groups,
            by_hand=manual,
            counts=effective,
        )
        if row != before:
            tx.put(row)
    elif before is not None:
        tx.delete(before)
    return effective


def _effective_role(view: View, organization: str, username: str) -> str | None:
    if organization == HUB:
        user = view.get(User, username)
        return "admin" if user is not None and user.admin else None
    member = view.get(Membership, organization, username)
    return member.role if member else None


def _set_effective_role(
    tx: Transaction, organization: str, username: str, role: str | None
) -> None:
    """Write the effective role if it has changed."""
    if role == _effective_role(tx, organization, username):
        return
    if role == "admin":
        _delete_lapsed_invitations(tx, organization, username)
    if organization == HUB:
        user = tx.get(User, username)
        assert user is not None
        # Leave `updated_at` alone: it identifies the source of a suspension.
        tx.put(msgspec.structs.replace(user, admin=role is not None))
        return
    if role is not None:
        tx.put(Membership(organization=organization, username=username, role=role))
        former = tx.get(FormerMember, organization, username)
        if former is not None:  # rejoined within the grace period, so the keys work again
            tx.delete(former)
        return
    member = tx.get(Membership, organization, username)
    assert member is not None
    tx.delete(member)
