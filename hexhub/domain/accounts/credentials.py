"""Removes an organization from the keys and tokens of a former member."""

from __future__ import annotations

from datetime import datetime

import msgspec

from cluster import Transaction
from hexhub.domain.core import audit, audit_params
from hexhub.domain.core.audit import Origin
from hexhub.schema import Key, Permission, Token


def revoke_organization_access(
    tx: Transaction, origin: Origin, username: str, organization: str, now: datetime
) -> None:
    """Permanently remove an organization's permissions from a user's keys and tokens.

    Every request checks membership anyway. This prevents an old, possibly leaked key from working
    again if the user rejoins. A key with no remaining permission is revoked.
    """
    owner = f"user:{username}"
    for key in list(tx.find(Key, "owner", owner)):
        remaining = tuple(p for p in key.permissions if not _targets_organization(p, organization))
        if key.revoked(now) or len(remaining) == len(key.permissions):
            continue
        if remaining:
            tx.put(msgspec.structs.replace(key, permissions=remaining, updated_at=now))
        else:
            tx.put(msgspec.structs.replace(key, revoke_at=now, updated_at=now))
            audit.record(tx, origin, "key.remove", audit_params.key(key), now)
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


def _targets_organization(permission: Permission, organization: str) -> bool:
    resource = permission.resource or ""
    if permission.domain in ("package", "project", "feed", "badge"):
        return resource.startswith(f"{organization}/")
    return permission.domain in ("repository", "docs") and resource == organization
