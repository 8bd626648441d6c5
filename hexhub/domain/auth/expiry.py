"""Deletes expired keys, sessions, tokens, codes and links."""

from __future__ import annotations

from datetime import datetime, timedelta
from itertools import islice
from typing import TypeAlias

from cluster import Transaction, View
from hexhub.domain.accounts import sessions
from hexhub.schema import (
    AuthorizationCode,
    DeviceCode,
    Key,
    KeyUse,
    Link,
    PendingSignUp,
    Session,
    SpentToken,
    Token,
)

KEPT_FOR = timedelta(hours=1)
"""How long an expired row is retained, so that its holder gets a specific error."""
KEYS_KEPT_FOR = timedelta(days=90)
"""The same for an expired or revoked API key, except a CI job's.

This must exceed the lifetime of an invitation, which is valid only while the key that sent it
exists.
"""

ExpiringRow: TypeAlias = (
    Key | Link | Session | Token | DeviceCode | AuthorizationCode | SpentToken | PendingSignUp
)
KINDS: tuple[type[ExpiringRow], ...] = (
    *(Key, Link, Session, Token, DeviceCode, AuthorizationCode, SpentToken, PendingSignUp),
)


def key_of(row: ExpiringRow) -> str:
    """Return the row's primary key."""
    match row:
        case Session() | SpentToken() | PendingSignUp():
            return row.id
        case Key():
            return row.lookup
        case Token():
            return row.jti
        case Link():
            return row.token_hash
    return row.code_hash


def is_deletable(row: ExpiringRow, now: datetime) -> bool:
    """Whether the row expired at least `KEPT_FOR` ago, or `KEYS_KEPT_FOR`."""
    if isinstance(row, Key):
        kept_for = KEYS_KEPT_FOR if row.provenance is None else KEPT_FOR
        return row.revoke_at is not None and row.revoke_at <= now - kept_for
    end = row.expires_at
    if isinstance(row, Token) and row.refresh_until is not None:
        end = max(end, row.refresh_until)
    return end + KEPT_FOR <= now


def next_batch(view: View, kind: type[ExpiringRow], after: str, count: int) -> list[ExpiringRow]:
    """Return up to `count` rows of a table after the key `after`."""
    return list(islice(view.scan(kind, after=(after,) if after else None), count))


def delete_expired(tx: Transaction, kind: type[ExpiringRow], keys: list[str], now: datetime) -> int:
    """Delete those of these rows that have expired. Returns how many."""
    deleted = 0
    for key in keys:
        row = tx.get(kind, key)
        if row is None or not is_deletable(row, now):
            continue
        if isinstance(row, Session):
            sessions.terminate(tx, row)
        else:
            tx.delete(row)
        if isinstance(row, Key):
            tx.delete(KeyUse(lookup=row.lookup, used_at=now, ip="", user_agent=""))
        deleted += 1
    return deleted
