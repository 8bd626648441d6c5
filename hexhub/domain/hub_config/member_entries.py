"""Compares hub.yaml's member entries with the managed members.

Email addresses change and are reassigned. An entry that is an address therefore stays bound to the
account that received it (`AppliedPart.account`), until the entry is pruned.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from datetime import datetime

from cluster import Transaction, View
from hexhub.domain.accounts import memberships
from hexhub.domain.accounts.managed_members import KIND, Name, resolve, resolve_managed
from hexhub.domain.core import events
from hexhub.domain.core.managed_items import managed_row
from hexhub.errors import Invalid
from hexhub.formats.text.spelling import one_of
from hexhub.schema import AppliedPart, AuditRecord, User


def is_first_address(view: View, user: User, address: str) -> bool:
    """Whether the account was created with this email address."""
    return any(
        row.action == "email.add" and row.params["email"] == address
        for row in view.scan(AuditRecord, events.format_timestamp(user.created_at))
    )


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
        accounts = resolve_managed(view, list(rows.values()))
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
