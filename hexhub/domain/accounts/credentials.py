"""Removes permissions from the keys and tokens of a former member or hub administrator."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime

import msgspec

from cluster import Transaction
from hexhub.domain.accounts import sessions
from hexhub.domain.core import audit, audit_params
from hexhub.domain.core.actors import ADMIN, CLI_CLIENT_ID, HUB_CONFIG
from hexhub.domain.core.audit import Origin
from hexhub.schema import Key, Link, Permission, Session, Token


def revoke_organization_access(
    tx: Transaction, origin: Origin, username: str, organization: str, now: datetime
) -> None:
    """Permanently remove an organization's permissions from a user's keys and tokens.

    Every request checks membership anyway. This prevents an old, possibly leaked key from working
    again if the user rejoins. A key with no remaining permission is revoked.
    """
    owner = f"user:{username}"
    _remove_from_keys(tx, origin, owner, lambda p: _targets_organization(p, organization), now)
    removed = {f"repository:{organization}", f"docs:{organization}"}
    for token in list(tx.find(Token, "owner", owner)):
        if not removed.isdisjoint((*token.scopes, *token.granted)):
            tx.put(
                msgspec.structs.replace(
                    token,
                    scopes=tuple(scope for scope in token.scopes if scope not in removed),
                    granted=tuple(scope for scope in token.granted if scope not in removed),
                )
            )


def revoke_admin_access(tx: Transaction, origin: Origin, username: str, now: datetime) -> None:
    """Permanently revoke a demoted user's admin permissions, so that a promotion restores none."""
    owner = f"user:{username}"
    _remove_from_keys(tx, origin, owner, lambda given: given.domain in (ADMIN, HUB_CONFIG), now)
    for link in [link for link in tx.scan(Link) if link.created_by == owner]:
        tx.delete(link)
    for session in list(tx.find(Session, "owner", owner)):
        if session.client == CLI_CLIENT_ID:
            sessions.revoke(tx, origin, owner, session.id, now)


def _remove_from_keys(
    tx: Transaction,
    origin: Origin,
    owner: str,
    matches: Callable[[Permission], bool],
    now: datetime,
) -> None:
    for key in list(tx.find(Key, "owner", owner)):
        remaining = tuple(p for p in key.permissions if not matches(p))
        if key.revoked(now) or len(remaining) == len(key.permissions):
            continue
        if remaining:
            tx.put(msgspec.structs.replace(key, permissions=remaining, updated_at=now))
        else:
            tx.put(msgspec.structs.replace(key, revoke_at=now, updated_at=now))
            audit.record(tx, origin, "key.remove", audit_params.key(key), now)


def _targets_organization(permission: Permission, organization: str) -> bool:
    resource = permission.resource or ""
    if permission.domain in ("package", "project", "feed", "badge"):
        return resource.startswith(f"{organization}/")
    return permission.domain in ("repository", "docs") and resource == organization
