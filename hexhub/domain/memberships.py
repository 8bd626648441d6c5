"""The role that counts, of what was given to a person by hand and what comes from groups.

`Membership` and `User.admin` hold it, as they do without groups, so that whoever reads them needs to
know nothing of groups: a node of an older release neither. The two parts are in `GroupRole`, which
only somebody with a role by groups has.
"""

from __future__ import annotations

import msgspec

from cluster import Transaction, View
from hexhub.schema import FormerMember, GroupRole, Membership, User

ROLES = ("read", "write", "admin")
"""From the least to the greatest; each includes the ones before it."""
HUB = ""
"""In place of an organization: the hub itself, where `admin` is the only role."""


def by_hand(view: View, organization: str, username: str) -> str | None:
    """The role that somebody was given by hand."""
    row = view.get(GroupRole, organization, username)
    if row is None or differs(view, row):  # an older release writes what is by hand there
        return _counting(view, organization, username)
    return row.by_hand


def set_by_hand(tx: Transaction, organization: str, username: str, role: str | None) -> str | None:
    """Give a role by hand, or take it away (None); the one that counts then."""
    row = tx.get(GroupRole, organization, username)
    return _keep(
        tx, organization, username, role, row.role if row else None, row.groups if row else ()
    )


def set_by_groups(
    tx: Transaction, organization: str, username: str, role: str | None, groups: tuple[str, ...]
) -> str | None:
    """Give a role by these groups, or take it away (None); the one that counts then."""
    given = by_hand(tx, organization, username)
    return _keep(tx, organization, username, given, role, groups)


def differs(view: View, row: GroupRole) -> bool:
    """Whether what counts was changed by a node of an older release, which knows nothing of groups."""
    return _counting(view, row.organization, row.username) != row.counts


def highest(*roles: str | None) -> str | None:
    """The greatest of these roles."""
    return max((role for role in roles if role is not None), key=ROLES.index, default=None)


def _keep(
    tx: Transaction,
    organization: str,
    username: str,
    hand: str | None,
    group: str | None,
    groups: tuple[str, ...],
) -> str | None:
    counts, before = highest(hand, group), tx.get(GroupRole, organization, username)
    _count(tx, organization, username, counts)
    if group is not None and counts is not None:
        row = GroupRole(
            organization=organization,
            username=username,
            role=group,
            groups=groups,
            by_hand=hand,
            counts=counts,
        )
        if row != before:
            tx.put(row)
    elif before is not None:
        tx.delete(before)
    return counts


def _counting(view: View, organization: str, username: str) -> str | None:
    if organization == HUB:
        user = view.get(User, username)
        return "admin" if user is not None and user.admin else None
    member = view.get(Membership, organization, username)
    return member.role if member else None


def _count(tx: Transaction, organization: str, username: str, role: str | None) -> None:
    """Write the role that counts, where it is another one."""
    if role == _counting(tx, organization, username):
        return
    if organization == HUB:
        user = tx.get(User, username)
        assert user is not None
        # `updated_at` stays: it tells whether an administrator changed a suspended account
        tx.put(msgspec.structs.replace(user, admin=role is not None))
        return
    if role is not None:
        tx.put(Membership(organization=organization, username=username, role=role))
        former = tx.get(FormerMember, organization, username)
        if former is not None:  # back in time: the keys are good again
            tx.delete(former)
        return
    member = tx.get(Membership, organization, username)
    assert member is not None
    tx.delete(member)
