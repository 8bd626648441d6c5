"""Revokes any number of an owner's keys and tokens in one small transaction.

A few rows are rewritten immediately. Otherwise the transaction stores a `Revocation`, which
`effective_credentials` enforces until `services/accounts/pending_revocations.py` has rewritten the rows.

A `Revocation` has the owner's next generation, and each credential records the generation at which
it was issued. A session's tokens are never rewritten, because they are invalid without the session.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime
from itertools import chain, islice
from typing import TypeAlias

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.accounts import effective_credentials as effective
from hexhub.domain.accounts.effective_credentials import ACCOUNT, ORGANIZATION, TOKENS
from hexhub.domain.core import audit, audit_params
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.budget import Budget
from hexhub.schema import (
    Account,
    Key,
    KeyUse,
    Organization,
    Revocation,
    Revocations,
    Token,
    User,
)

IMMEDIATE_ROWS_MAX = 50
IMMEDIATE_SIZE_MAX = 128 * 1024
"""A larger transaction, such as one that removes many members, defers every rewrite."""

Credential: TypeAlias = Key | Token


def revoke(
    tx: Transaction,
    owner: str,
    kind: str,
    now: datetime,
    *,
    resource: str = "",
    origin: Origin | None = None,
) -> None:
    """Apply one kind of revocation (see `effective_credentials`) to all current credentials.

    With `origin`, each revoked key gets an audit record.
    """
    tx.mark_revocation()
    row = tx.get(Revocations, owner) or Revocations(owner=owner)
    new = Revocation(
        generation=row.generation + 1,
        kind=kind,
        resource=resource,
        at=now,
        author=origin.to_author() if origin else None,
    )
    # The new revocation covers all credentials that an earlier one of its kind covers.
    pending = (*(old for old in row.pending if _effect(old) != _effect(new)), new)
    if not row.pending and _rewrite_few(tx, owner, new, now):
        return
    tx.put(replace(row, generation=new.generation, pending=pending))


def _effect(revocation: Revocation) -> tuple[str, str, bool]:
    return revocation.kind, revocation.resource, revocation.author is not None


def _rewrite_few(tx: Transaction, owner: str, revocation: Revocation, now: datetime) -> bool:
    """Rewrite the owner's rows if they are few. Returns whether the revocation is complete."""
    found = chain(*(_candidates(tx, table, owner, [revocation]) for table in (Key, Token)))
    rows = list(islice(found, IMMEDIATE_ROWS_MAX + 1))
    if len(rows) > IMMEDIATE_ROWS_MAX:
        return False
    for row in rows:
        if tx.size >= IMMEDIATE_SIZE_MAX:
            return False
        _rewrite(tx, row, [revocation], now)
    return True


def _candidates(
    view: View, table: type[Credential], owner: str, revocations: Sequence[Revocation]
) -> Iterator[Credential]:
    kinds = {each.kind for each in revocations}
    if ACCOUNT in kinds or (table is Token and kinds & {TOKENS, ORGANIZATION}):
        return view.find(table, "owner", owner)
    if table is Key and kinds - {TOKENS}:
        return effective.unexpired_rows(view, owner, min(each.at for each in revocations))
    return iter(())


def outdated_rows(view: View, table: type[Credential], owner: str) -> list[Credential]:
    """Return the rows that the owner's pending revocations change. Run this on a thread."""
    pending = effective.pending(view, owner)
    rows = _candidates(view, table, owner, pending)
    return [row for row in rows if _is_deleted(pending) or _apply(view, row, pending) != row]


def rewrite_batch(tx: Transaction, rows: Sequence[Credential], now: datetime) -> int:
    """Rewrite the first of these rows, up to the size limit. Returns how many are done."""
    done = 0
    for row in Budget(tx).take(rows):
        done += 1
        stored = tx.get(Key, row.lookup) if isinstance(row, Key) else tx.get(Token, row.jti)
        if stored is not None:
            _rewrite(tx, stored, effective.pending(tx, stored.owner), now)
    return done


def complete(tx: Transaction, owner: str, generation: int) -> None:
    """Drop the revocations up to `generation`, after all their rows are rewritten.

    The owner keeps its generation, because its credentials are numbered by it.
    """
    row = tx.get(Revocations, owner)
    if row is None:
        return
    pending = tuple(each for each in row.pending if each.generation > generation)
    if not pending and not owner_exists(tx, owner):
        tx.delete(row)
    elif pending != row.pending:
        tx.put(replace(row, pending=pending))


def owner_exists(view: View, owner: str) -> bool:
    """Whether `user:NAME` or `org:NAME` exists. A deleted name is never registered again."""
    account = Account(owner)
    return view.get(Organization if account.org else User, account.name) is not None


def _is_deleted(revocations: Sequence[Revocation]) -> bool:
    return any(each.kind == ACCOUNT for each in revocations)


def _apply(view: View, row: Credential, revocations: Sequence[Revocation]) -> Credential:
    if isinstance(row, Key):
        return effective.apply_to_key(view, row, revocations)
    return effective.apply_to_token(row, revocations)


def _rewrite(
    tx: Transaction, row: Credential, revocations: Sequence[Revocation], now: datetime
) -> None:
    for each in revocations:
        before, row = row, _apply(tx, row, [each])
        if row == before:
            continue
        tx.put(row)
        if each.author and isinstance(row, Key) and row.revoked(each.at):
            origin, params = Origin.from_author(each.author, now), audit_params.key(row)
            audit.record(tx, origin, "key.remove", params, now, organization=Account(row.owner).org)
    if _is_deleted(revocations):
        tx.delete(row)
        if isinstance(row, Key):
            tx.delete(KeyUse(lookup=row.lookup, used_at=now, ip="", user_agent=""))
