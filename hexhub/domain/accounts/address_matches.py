"""Records which account has verified a SCIM user's email address.

Addresses are renamed and reassigned, so the first match lasts. It lets the directory suspend the
account (domain/sso/scim.py), and never links an identity or grants a role.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, TypeVar

from msgspec.structs import replace

from hexhub.domain.core import suspension_state
from hexhub.domain.core.budget import Budget
from hexhub.schema import Identity, ScimUser, User, digest

if TYPE_CHECKING:
    from cluster import Transaction, View

R = TypeVar("R", ScimUser, User)
NEW_MATCHES_MAX = 4
"""Per call, to bound the transaction."""


def find(view: View, record: type[R], index: str, values: Iterable[str]) -> list[R]:
    """Return the rows that an index lists under any of these values."""
    return [row for value in sorted(set(values)) for row in view.find(record, index, value)]


def of_account(view: View, username: str) -> list[ScimUser]:
    """Return the SCIM users that match an account, exactly or by address."""
    return find(view, ScimUser, "accounts", [username])


def account_of(view: View, row: ScimUser) -> User | None:
    """Return the account that a SCIM user matches by address. Usernames are never reused."""
    return view.get(User, row.address_match) if row.address_match else None


def find_new_match(view: View, user: User) -> ScimUser | None:
    """Return an active SCIM user to match. A leaver's account never passes to a newcomer."""
    rows = find(view, ScimUser, "mailboxes", map(digest, user.verified_addresses))
    free = [row for row in rows if row.is_active and _is_free(view, row)]
    if not free or _has_left(user):
        return None
    for row in of_account(view, user.username):
        if row.is_active and row.exact_match == user.username:
            return None
    # Several users can share a mailbox. Without proof of its owner, each of them suspends.
    named = [row for row in free if is_login_of(row, user)]
    unlinked = [row for row in free if not any(view.find(Identity, "user", row.exact_match or ""))]
    return next(iter(named or unlinked), None)


def _has_left(user: User) -> bool:
    return bool(user.directory_sources) or suspension_state.SCIM in user.suspended_by


def _is_free(view: View, row: ScimUser) -> bool:
    """An account that the directory suspended while this user stayed active was someone else's."""
    return (account := account_of(view, row)) is None or _has_left(account)


def is_login_of(row: ScimUser, user: User) -> bool:
    """Whether a SCIM user's login is an account's name or verified address."""
    return row.user_name.lower() in (user.username, *user.verified_addresses)


def was_mistaken(view: View, before: ScimUser, row: ScimUser) -> bool:
    """Whether a new address corrects one whose account matches another active user's login."""
    user, is_active = account_of(view, before), before.is_active and row.is_active
    if user is None or not is_active or row.mailboxes == before.mailboxes:
        return False
    has_address = any(digest(each) in row.mailboxes for each in user.verified_addresses)
    if has_address or is_login_of(before, user):
        return False
    matches = of_account(view, user.username)
    return any(each.is_active and is_login_of(each, user) for each in matches)


def record(tx: Transaction, user: User | None) -> None:
    """Call this before and after an address changes, in case an earlier release set it."""
    for _ in range(NEW_MATCHES_MAX):
        if user is None or not (row := find_new_match(tx, user)):
            return
        assign(tx, row.id, user.username, is_exact=False)


def record_batch(tx: Transaction, usernames: Sequence[str]) -> int:
    """Record the matches of one batch of these accounts. Returns how many are done."""
    done = 0
    for username in Budget(tx).take(usernames):
        done += 1
        record(tx, tx.get(User, username))
    return done


def assign(tx: Transaction, id: str, username: str, *, is_exact: bool) -> None:
    """Give an account to a SCIM user. Only an exact match ends that of another active user."""
    for other in of_account(tx, username):
        if other.address_match == username and (is_exact or not other.is_active):
            tx.put(replace(other, address_match=None))
    row = tx.get(ScimUser, id)
    if row and is_exact:
        tx.put(replace(row, exact_match=username))
    elif row and row.address_match != username:
        tx.put(replace(row, address_match=username))
