"""Stores which sources suspend an account. The account is active only if there are none.

The sources are an administrator, SCIM and the SSO provider. The same write derives `User.disabled`.
"""

from __future__ import annotations

from collections.abc import Iterable, Set
from datetime import datetime, timedelta

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.schema import Identity, ScimAccount, User

ADMINISTRATOR, SCIM, PROVIDER = "administrator", "scim", "provider"
DIRECTORY_USER = "scim:"
"""With a digest, the source for one SCIM user that has the account's email address.

Earlier releases retain a source that they do not know, and let only an administrator lift it.
"""


def labels(active: Iterable[str]) -> tuple[str, ...]:
    """Return the sources as users see them, with `scim` for every directory user."""
    return tuple(sorted({each.partition(":")[0] for each in active}))


def applies_to_address(active: Iterable[str]) -> bool:
    """Whether the suspension also refuses an unknown SSO identity with the account's address."""
    return any(each == ADMINISTRATOR or each.startswith(DIRECTORY_USER) for each in active)


def sources(view: View, user: User) -> frozenset[str]:
    """Return the sources that suspend the account."""
    if not user.disabled:
        return frozenset()
    # Release 0.1 drops `suspended_by` from rows that it writes. It marks a source with a timestamp
    # equal to the user's `updated_at`. A suspension of unknown origin needs an administrator.
    found, name, at = set(user.suspended_by), user.username, user.updated_at
    by_scim = [row.suspended_at for row in view.find(ScimAccount, "user", name)]
    if at in by_scim:
        found.add(SCIM)
    if any(row.suspended_at == at for row in view.find(Identity, "user", name)):
        found.add(PROVIDER)
    if found:
        return frozenset(found)
    # An earlier SCIM timestamp means that the directory has not reactivated the user since.
    return frozenset({ADMINISTRATOR, SCIM} if any(by_scim) else {ADMINISTRATOR})


def after_resume(current: frozenset[str]) -> frozenset[str]:
    """Return the sources that remain when an administrator resumes or enables the account.

    Lifting their own suspension must not readmit a user who was deprovisioned in the meantime.
    Without one, the request is a deliberate override of SCIM and the provider.
    """
    return current - {ADMINISTRATOR} if ADMINISTRATOR in current else frozenset()


def store(tx: Transaction, user: User, active: Set[str], now: datetime) -> User:
    """Set the sources that suspend the account, and the timestamps that `sources` also reads."""
    user = replace(
        user,
        disabled=bool(active),
        suspended_by=tuple(sorted(active)),
        deprovisioned_by=(),
        updated_at=now,
    )
    tx.put(user)
    # A timestamp other than `now` does not mark a source, so it cannot replace the administrator's.
    earlier = now - timedelta(microseconds=1)
    marker = earlier if ADMINISTRATOR in active else now
    for account in list(tx.find(ScimAccount, "user", user.username)):
        tx.put(replace(account, suspended_at=marker if SCIM in active else None))
    for identity in list(tx.find(Identity, "user", user.username)):
        if PROVIDER in active:
            tx.put(replace(identity, suspended_at=marker))
        elif identity.suspended_at is not None:
            # Remains set until the next sign-in, so that the next re-check respects an override.
            tx.put(replace(identity, suspended_at=earlier))
    return user
