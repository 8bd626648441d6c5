"""Deletes expired sessions, tokens, codes and links."""

from __future__ import annotations

from datetime import datetime, timedelta
from itertools import islice
from typing import TypeAlias

from cluster import Transaction, View
from hexhub.domain import sessions
from hexhub.schema import (
    AuthorizationCode,
    DeviceCode,
    Link,
    PendingSignUp,
    Session,
    SpentToken,
    Token,
)

KEPT_FOR = timedelta(hours=1)
"""How long an expired row is retained, so that its holder gets a specific error."""

Passing: TypeAlias = (
    Link | Session | Token | DeviceCode | AuthorizationCode | SpentToken | PendingSignUp
)
KINDS: tuple[type[Passing], ...] = (
    *(Link, Session, Token, DeviceCode, AuthorizationCode, SpentToken, PendingSignUp),
)


def key_of(row: Passing) -> str:
    """Return the row's primary key."""
    match row:
        case Session() | SpentToken() | PendingSignUp():
            return row.id
        case Token():
            return row.jti
        case Link():
            return row.token_hash
    return row.code_hash


def ended(row: Passing, now: datetime) -> bool:
    """Whether the row expired at least `KEPT_FOR` ago."""
    end = row.expires_at
    if isinstance(row, Token) and row.refresh_until is not None:
        end = max(end, row.refresh_until)
    return end + KEPT_FOR <= now


def chunk(view: View, kind: type[Passing], after: str, count: int) -> list[Passing]:
    """Return up to `count` rows of a table after the key `after`."""
    return list(islice(view.scan(kind, after=(after,) if after else None), count))


def forget(tx: Transaction, kind: type[Passing], keys: list[str], now: datetime) -> int:
    """Delete those of these rows that have expired. Returns how many."""
    deleted = 0
    for key in keys:
        row = tx.get(kind, key)
        if row is None or not ended(row, now):
            continue
        if isinstance(row, Session):
            sessions.end(tx, row, now)
        else:
            tx.delete(row)
        deleted += 1
    return deleted
