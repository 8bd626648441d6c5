"""Records which account has verified a SCIM user's email address.

Addresses are renamed and reassigned, so the first match lasts. It lets the directory suspend the
account (domain/sso/scim.py), and never links an identity or grants a role.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, TypeVar

from msgspec.structs import replace

from hexhub.domain.core import cluster_version, suspension_state
from hexhub.domain.core.budget import Budget
from hexhub.schema import Identity, ScimUser, User, digest

if TYPE_CHECKING:
    from cluster import Transaction, View

R = TypeVar("R", ScimUser, User)
NEW_MATCHES_MAX = 4
"""Per call, to bound the transaction."""


def find(view: View, record: type[R], index: str, values: Iterable[str]) -> list[R]:
    """Look up rows in an index of schema 8, which is named after its property."""
    wanted = set(values)
    if cluster_version.all_members_run(view, "0.9.0"):
        return [row for value in sorted(wanted) for row in view.find(record, index, value)]
    return [row for row in view.scan(record) if not wanted.isdisjoint(getattr(row, index))]


def of_account(view: View, username: str) -> list[ScimUser]:
    """Return the SCIM users that match an account, exactly or by address."""
    return find(view, ScimUser, "accounts", [username])


def account_of(view: View, row: ScimUser) -> User | None:
    """Return the account that a SCIM user matches by address. Usernames are never reused."""
    return view.get(User, row.address_match) if row.address_match else None


def find_new_match(view: View, user: User) -> ScimUser | None:
    """Return an active SCIM user to match. A leaver's account never passes to a newcomer."""
    rows = find(view, ScimUser, "mailboxes", map(digest, user.verified_addresses))
    free = [row for row in rows if row.is_active and account_of(view, row) is None]
    if not free or user.directory_sources or suspension_state.SCIM in user.suspended_by:
        return None
    owners = [row for row in of_account(view, user.username) if row.is_active]
    if any(row.exact_match == user.username for row in owners):
        return None
    # A second login, such as an administrative one, can share its owner's mailbox. Among equals,
    # each suspends, because the order of provisioning proves nothing.
    needed = max((row.login_rank + (not _has_address(row, user)) for row in owners), default=0)
    for row in sorted(free, key=lambda row: -login_rank(row, user)):
        is_linked = any(view.find(Identity, "user", row.exact_match or ""))
        if login_rank(row, user) >= max(needed, int(is_linked)):
            return row
    return None


def _has_address(row: ScimUser, user: User) -> bool:
    return any(digest(each) in row.mailboxes for each in user.verified_addresses)


def login_rank(row: ScimUser, user: User) -> int:
    """Return 2 if a login is an account's address, 1 if it names it without a domain, or else 0."""
    login = row.user_name.lower()
    names = {each.partition("@")[0] for each in (user.username, *user.verified_addresses)}
    return (login in user.verified_addresses) + (login.partition("@")[0] in names)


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
    """Give an account to a SCIM user, which ends the matches that it outranks.

    An active user whose address has changed may be about to leave, so that match remains.
    """
    row, user = tx.get(ScimUser, id), tx.get(User, username)
    if row is None or user is None:
        return
    is_known = row.address_match == username
    rank = row.login_rank if is_known else login_rank(row, user)
    for other in of_account(tx, username):
        is_outranked = is_exact or (other.login_rank < rank and _has_address(other, user))
        if other.address_match == username and (is_outranked or not other.is_active):
            tx.put(replace(other, address_match=None))
    if is_exact:
        tx.put(
            replace(
                row, exact_match=username, address_match=None if is_known else row.address_match
            )
        )
    else:
        tx.put(replace(row, address_match=username, login_rank=rank))
