"""Reads keys and tokens as they are after their owner's pending revocations.

An account can have more credentials than one transaction can rewrite. `bulk_revocation` then stores
a `Revocation`, which applies to the credentials of earlier generations until their rows are
rewritten. Code that authorizes or lists a credential must therefore read it through this module.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import datetime

from msgspec.structs import replace

from cluster import View
from hexhub.domain.accounts import job_publishers
from hexhub.schema import Key, Permission, Revocation, Revocations, Token

KEYS = "keys"
"""Revokes all keys."""
TOKENS = "tokens"
"""Revokes the tokens that were exchanged for the key `resource`, or for any key."""
ORGANIZATION = "organization"
"""Removes the permissions in the organization `resource` from keys and tokens."""
ADMIN = "admin"
"""Removes a hub administrator's permissions from keys."""
PUBLISHERS = "publishers"
"""Removes the permissions of deleted trusted publishers from the keys of CI jobs."""
ACCOUNT = "account"
"""Revokes all keys of a deleted account. Its keys and tokens are deleted instead of rewritten."""


def generation(view: View, owner: str) -> int:
    """The generation of a credential that is issued now. No pending revocation applies to it."""
    row = view.get(Revocations, owner)
    return row.generation if row else 0


def pending(view: View, owner: str) -> tuple[Revocation, ...]:
    """The owner's revocations that are not written to every credential yet, oldest first."""
    row = view.get(Revocations, owner)
    return row.pending if row else ()


def key(view: View, stored: Key) -> Key:
    """Return a stored key with the pending revocations applied."""
    return apply_to_key(view, stored, pending(view, stored.owner))


def token(view: View, stored: Token) -> Token:
    """Return a stored token with the pending revocations applied."""
    return apply_to_token(stored, pending(view, stored.owner))


def get_key(view: View, lookup: str) -> Key | None:
    """Return the key with this lookup, even if it is revoked or expired."""
    stored = view.get(Key, lookup)
    return key(view, stored) if stored else None


def active_keys(view: View, owner: str, now: datetime) -> Iterator[Key]:
    """Yield the keys of `user:NAME` or `org:NAME` that are neither revoked nor expired."""
    revocations = pending(view, owner)
    found = (apply_to_key(view, row, revocations) for row in unexpired_rows(view, owner, now))
    return (row for row in found if not row.revoked(now))


def unexpired_rows(view: View, owner: str, now: datetime) -> Iterator[Key]:
    """Yield stored rows that include every active key of an owner."""
    return view.find(Key, "active", owner, after=(owner, Key.format_expiry(now)))


def apply_to_key(view: View, row: Key, revocations: Iterable[Revocation]) -> Key:
    """Apply revocations to a key. A key with no remaining permission is revoked."""
    for each in revocations:
        if row.generation >= each.generation or row.revoked(each.at):
            continue
        remaining = _remaining_permissions(view, row, each)
        if remaining is None:
            row = replace(row, revoke_at=each.at, updated_at=each.at)
        elif remaining != row.permissions:
            row = replace(row, permissions=remaining, updated_at=each.at)
    return row


def apply_to_token(row: Token, revocations: Iterable[Revocation]) -> Token:
    """Apply revocations to a token. Those of its key or session are checked separately."""
    for each in revocations:
        if row.generation >= each.generation or row.revoked_at is not None:
            continue
        if each.kind == TOKENS and row.key is not None and each.resource in ("", row.key):
            row = replace(row, revoked_at=each.at)
        elif each.kind == ORGANIZATION:
            removed = (f"repository:{each.resource}", f"docs:{each.resource}")
            row = replace(
                row,
                scopes=tuple(scope for scope in row.scopes if scope not in removed),
                granted=tuple(scope for scope in row.granted if scope not in removed),
            )
    return row


def _remaining_permissions(
    view: View, row: Key, revocation: Revocation
) -> tuple[Permission, ...] | None:
    """Returns None if the revocation revokes the key."""
    kind, given = revocation.kind, row.permissions
    if kind in (KEYS, ACCOUNT):
        return None
    if kind == ORGANIZATION:
        given = tuple(p for p in given if not _targets_organization(p, revocation.resource))
    elif kind == ADMIN:
        given = tuple(p for p in given if p.domain not in ("admin", "hub"))
    elif kind == PUBLISHERS and row.provenance is not None:
        given = job_publishers.remaining_permissions(view, row)
    return None if row.permissions and not given else given


def _targets_organization(permission: Permission, organization: str) -> bool:
    resource = permission.resource or ""
    if permission.domain in ("package", "fetch", "project", "feed", "badge"):
        return resource.startswith(f"{organization}/")
    return permission.domain in ("repository", "docs") and resource == organization
