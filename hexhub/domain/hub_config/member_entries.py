"""Resolves hub.yaml's member entries to accounts.

Email addresses change and are reassigned. An entry that is an address therefore stays bound to the
account that received it (`AppliedPart.account`), until the entry is pruned.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from datetime import datetime

from cluster import Transaction, View
from hexhub.domain.accounts import memberships, users
from hexhub.domain.core import events
from hexhub.domain.core.managed_items import get_managed, managed_row, restore_warning
from hexhub.errors import Invalid, NotFound
from hexhub.formats.text.spelling import one_of
from hexhub.schema import AppliedPart, AuditRecord, ExpectedMember, Membership, User

KIND = "member"
Name = tuple[str, ...]
"""An organization, and a username or an email address."""


def resolve(view: View, name: Name) -> Name:
    """Replace an email address with its bound account, or else with the one that verified it."""
    where, who = name[0], name[1].lower()
    if "@" not in who:
        return where, who
    row = get_managed(view, KIND, (where, who))
    bound = view.get(User, row.account) if row and row.account else None
    user = bound or users.find_by_address(view, who)
    return where, user.username if user else who


def is_first_address(view: View, user: User, address: str) -> bool:
    """Whether the account was created with this email address."""
    return any(
        row.action == "email.add" and row.params["email"] == address
        for row in view.scan(AuditRecord, events.format_timestamp(user.created_at))
    )


def restore_warnings(view: View, organization: str, who: str) -> list[str]:
    """Warn if an applied file names a user, also by email address. This reads all managed items."""
    try:
        username = users.find_public(view, who).username
    except NotFound:
        return []
    rows = [
        row for row in view.scan(AppliedPart) if row.kind == KIND and row.name[0] == organization
    ]
    if (organization, username) not in _resolve_managed(view, rows).values():
        return []
    return [restore_warning(f"the membership of {username} in {organization}")]


def update_bindings(
    tx: Transaction, member: Name, bind: tuple[str, ...], unbind: tuple[str, ...], now: datetime
) -> None:
    """Record the addresses by which the file names a member, and forget former ones."""
    where, username = member
    for address in unbind:
        tx.delete(managed_row(KIND, (where, address), now))
    for address in bind:
        tx.put(managed_row(KIND, (where, address), now, username))


class Members:
    """The wanted and the managed members of one apply, by account. Raises Invalid."""

    def __init__(self, view: View, entries: Mapping[Name, str], *, prune: bool) -> None:
        self.wanted: dict[Name, str] = {}
        self.to_bind: dict[Name, tuple[str, ...]] = defaultdict(tuple)
        self.to_unbind: dict[Name, tuple[str, ...]] = defaultdict(tuple)
        rows = {row.name: row for row in view.scan(AppliedPart) if row.kind == KIND}
        accounts = _resolve_managed(view, list(rows.values()))
        listed = {(where, who.lower()) for where, who in entries}
        for name, row in rows.items():
            if row.account and name not in listed:
                # Even if that account was deleted, a prune must spare the address's next holder.
                accounts[name] = name[0], row.account
        self.managed = set(accounts.values())
        for given, role in entries.items():
            title, entry = f"member {' '.join(given)}", (given[0], given[1].lower())
            if role not in memberships.ROLES:
                raise Invalid({title: {"role": one_of(memberships.ROLES)}})
            member = accounts.get(entry) or resolve(view, entry)
            if self.wanted.setdefault(member, role) != role:
                raise Invalid({title: "is listed twice, with different roles"})
            is_bound = entry in rows and rows[entry].account == member[1]
            if member != entry and not is_bound:
                self.to_bind[member] += (entry[1],)
        for name, member in accounts.items():
            if prune and member != name and name not in listed:
                self.to_unbind[member] += (name[1],)


def _resolve_managed(view: View, rows: list[AppliedPart]) -> dict[Name, Name]:
    """Before 0.6.0, granting a pending role did not record the account. The audit log has it."""
    found: dict[Name, Name] = {}
    created: dict[str, dict[str, list[User]]] = {}
    for row in rows:
        where, who = row.name
        found[row.name] = resolve(view, row.name)
        if "@" not in who or row.account or view.get(ExpectedMember, where, who):
            continue
        if where not in created:
            created[where] = _members_by_first_address(view, where)
        later = [user for user in created[where][who] if user.created_at >= row.applied_at]
        if later:
            found[row.name] = where, min(later, key=lambda user: user.created_at).username
    return found


def _members_by_first_address(view: View, organization: str) -> dict[str, list[User]]:
    """Find the members who joined when their account was created, by their address at that time."""
    found: dict[str, list[User]] = defaultdict(list)
    for member in view.scan(Membership, organization):
        if (user := view.get(User, member.username)) is None:
            continue
        records = list(view.scan(AuditRecord, events.format_timestamp(user.created_at)))
        # An account with an unverified address did not receive the role.
        has_joined = any(
            (each.action, each.organization) == ("organization.member.add", organization)
            for each in records
        )
        for each in records:
            if has_joined and (each.action, each.user) == ("email.add", user.username):
                found[each.params["email"]].append(user)
    return found
