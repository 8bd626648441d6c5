"""Resolves hub.yaml's member entries to accounts, and warns about manual changes of them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import TYPE_CHECKING

from hexhub.domain.accounts import users
from hexhub.domain.core import change_notices, events
from hexhub.domain.core.change_notices import ChangeNotice, Lookup, NoticeKind
from hexhub.domain.core.managed_items import get_managed, removal_notice
from hexhub.schema import AppliedPart, AuditRecord, ExpectedMember, Membership, User

if TYPE_CHECKING:
    from cluster import Transaction, View

KIND = "member"
Name = tuple[str, ...]
"""An organization, and a username or an email address."""


def warn_of_removal(tx: Transaction, organization: str, username: str) -> None:
    """Warn if the next apply would restore a membership."""
    notice = removal_notice(f"the membership of {username} in {organization}")
    _add_if_managed(tx, organization, username, notice)


def warn_of_role_change(tx: Transaction, organization: str, username: str) -> None:
    """Warn if the next apply would replace a role."""
    notice = ChangeNotice(
        NoticeKind.MANAGED_ITEM,
        f"hub.yaml manages the role of {username} in {organization}.",
        "Change that entry too, or the next apply restores its role.",
    )
    _add_if_managed(tx, organization, username, notice)


def warn_of_remaining_entries(tx: Transaction, user: User) -> None:
    """Name the entries of an account that is being deleted."""
    names = {user.username, *user.verified_addresses}
    rows = (row for row in tx.scan(AppliedPart) if row.kind == KIND)
    entries = [row.name for row in rows if row.name[1] in names or row.account == user.username]
    if entries:
        listed = ", ".join(f"{who} in {where}" for where, who in sorted(entries))
        step = "Remove these entries. An email entry grants its role to the address's next holder."
        notice = ChangeNotice(NoticeKind.MANAGED_ITEM, f"hub.yaml still lists {listed}.", step)
        change_notices.add(tx, notice)


def _add_if_managed(tx: Transaction, where: str, username: str, notice: ChangeNotice) -> None:
    def find(view: View) -> Iterator[ChangeNotice]:
        rows = [row for row in view.scan(AppliedPart) if row.kind == KIND and row.name[0] == where]
        if (where, username) in resolve_managed(view, rows).values():
            yield notice

    change_notices.add(tx, Lookup(notice.kind, find))


def resolve(view: View, name: Name) -> Name:
    """Replace an email address with its bound account, or else with the one that verified it."""
    where, who = name[0], name[1].lower()
    if "@" not in who:
        return where, who
    row = get_managed(view, KIND, (where, who))
    bound = view.get(User, row.account) if row and row.account else None
    user = bound or users.find_by_address(view, who)
    return where, user.username if user else who


def resolve_managed(view: View, rows: list[AppliedPart]) -> dict[Name, Name]:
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
