"""Classifies row changes that take access away.

The store applies these rules to every transaction. A transaction that matches is acknowledged only
after no cluster member can still authorize with the old rows, whichever handler started it. Request
handlers therefore never choose. A domain function calls `Transaction.mark_revocation` if its
revocation is not visible in these tables, or if repeating it succeeds without a change: the first
attempt may have committed without being confirmed. Changes of a role, an ownership or a key's
permissions wait in both directions, because a script may use the new access at a read replica next.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextvars import ContextVar
from typing import Any

from cluster import Record, Transaction
from hexhub.domain.accounts.memberships import ROLES
from hexhub.schema import (
    PUBLIC,
    AcceptedAdvisory,
    Identity,
    Key,
    Membership,
    Organization,
    Owner,
    Publisher,
    Session,
    Token,
    User,
)
from hexhub.schema.access_types import LEVELS

has_blocked_public: ContextVar[bool] = ContextVar("has_blocked_public", default=False)
"""Whether this request has committed a block that HEXHUB_STALE_RIGHTS does not enforce."""


def mark_block(tx: Transaction, repository: str) -> None:
    """Mark a change in the releases that a repository serves. Public ones need no permission."""
    tx.mark_revocation()
    if repository == PUBLIC:
        tx.after_commit(_record_public_block)


def _record_public_block() -> None:
    has_blocked_public.set(True)


def _user(old: User, new: User) -> bool:
    return (
        (new.disabled and not old.disabled)
        or (old.admin and not new.admin)
        or old.password_hash not in (None, new.password_hash)
        or new.token_generation != old.token_generation
    )


def _key(old: Key, new: Key) -> bool:
    return new.revoke_at != old.revoke_at or not set(old.permissions) <= set(new.permissions)


def _token(old: Token, new: Token) -> bool:
    return new.revoked_at != old.revoked_at or not set(old.scopes) <= set(new.scopes)


def _publisher(old: Publisher, new: Publisher) -> bool:
    keeps_grants = (
        set(old.fetches) <= set(new.fetches) and old.grantors.items() <= new.grantors.items()
    )
    return not keeps_grants or old.acts_for not in ("", new.acts_for)


RULES: Mapping[type[Record], Callable[[Any, Any], bool]] = {
    User: _user,
    Key: _key,
    Token: _token,
    Session: lambda old, new: new.expires_at < old.expires_at,
    Organization: lambda old, new: False,
    Membership: lambda old, new: ROLES.index(new.role) < ROLES.index(old.role),
    Owner: lambda old, new: LEVELS.index(new.level) < LEVELS.index(old.level),
    Publisher: _publisher,
    Identity: lambda old, new: old.lapsed_at is None and new.lapsed_at is not None,
    AcceptedAdvisory: lambda old, new: new.expires_on < old.expires_on,
}
"""Tables that grant access. Deleting a row always revokes; the function classifies an update."""
