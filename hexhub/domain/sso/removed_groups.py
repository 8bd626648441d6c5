"""Groups that SCIM removed a user from, which override the SSO provider's lagging claims.

They are stored in a third `UserGroups` row without `groups`, which older members leave unchanged.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from datetime import datetime, timedelta

import msgspec

from cluster import Transaction, View
from hexhub.schema import UserGroups

SOURCE = "scim_removed"
CLAIMS_LAG_MAX = timedelta(days=1)
"""After this time, a new sign-in is trusted again, in case SCIM no longer manages the group."""
NAMES_MAX = 600


def _load(view: View, username: str) -> dict[str, datetime]:
    row = view.get(UserGroups, username, SOURCE)
    return row.removed if row else {}


def _store(tx: Transaction, username: str, removed: dict[str, datetime], now: datetime) -> None:
    if removed != _load(tx, username):
        row = UserGroups(username=username, source=SOURCE, changed_at=now)
        tx.put(msgspec.structs.replace(row, removed=removed)) if removed else tx.delete(row)


def add(tx: Transaction, username: str, groups: Iterable[str], now: datetime) -> None:
    """Record that SCIM removed a user from these groups."""
    removed = _load(tx, username) | dict.fromkeys(groups, now)
    newest = sorted(removed.items(), key=lambda each: each[1])[-NAMES_MAX:]
    _store(tx, username, dict(newest), now)


def discard(tx: Transaction, username: str, groups: Collection[str], now: datetime) -> None:
    """Forget the removals from groups that SCIM lists again."""
    removed = _load(tx, username)
    _store(tx, username, {name: at for name, at in removed.items() if name not in groups}, now)


def clear(tx: Transaction, username: str, now: datetime) -> None:
    """Forget all removals, because they do not apply to another provider's claims."""
    _store(tx, username, {}, now)


def expire(tx: Transaction, username: str, now: datetime, *, keep: Collection[str] = ()) -> None:
    """Forget old removals. A refreshed token can repeat old claims forever: `keep` its groups."""
    removed = _load(tx, username).items()
    current = {name: at for name, at in removed if name in keep or now - at < CLAIMS_LAG_MAX}
    _store(tx, username, current, now)


def exclude_from(
    view: View, username: str, groups: Iterable[str], signed_in_at: datetime | None = None
) -> tuple[str, ...]:
    """Return the claimed groups that count. `signed_in_at` marks the claims of a new sign-in."""
    removed = {
        name
        for name, at in _load(view, username).items()
        if signed_in_at is None or signed_in_at - at < CLAIMS_LAG_MAX
    }
    return tuple(name for name in groups if name not in removed)
