"""The read-only API keys that the setup command receives through device authorization.

The approval in the browser authorizes the key. No token is issued, so no token can create a key.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

from cluster import Transaction
from hexhub.domain.accounts import effective_credentials, scopes, sessions
from hexhub.domain.auth import device_codes, keys, oauth_clients, principals
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import Origin
from hexhub.errors import OauthRefused
from hexhub.schema import Account, Key, User

LIFETIME = timedelta(days=365)
NAME_PREFIX = "hexhub-setup"
DEVICE_NAME_LENGTH_MAX = 48
"""With four bytes per character, the name still fits `keys.NAME_SIZE_MAX`."""


def issue(
    tx: Transaction, origin: Origin, code_hash: str | None, secret_hash: str, now: datetime
) -> Key:
    """Exchange an approved device code for a key, once. Raises OauthRefused."""
    code, session = device_codes.find_approved(tx, oauth_clients.SETUP, code_hash, now)
    user = tx.get(User, Account(session.owner).name)
    if user is None or user.disabled:
        raise OauthRefused("access_denied", "The account is disabled")
    sessions.terminate(tx, session)
    device = "".join(each if each.isalnum() or each in "._" else "-" for each in code.name)
    return keys.add(
        tx,
        replace(origin, actor=principals.of_user(tx, user, now)),
        session.owner,
        f"{NAME_PREFIX} {device[:DEVICE_NAME_LENGTH_MAX]}".strip(),
        tuple(map(scopes.permission, code.granted)),
        now + LIFETIME,
        secret_hash,
        now,
    )


def revoke_own(tx: Transaction, origin: Origin, lookup: str, now: datetime) -> None:
    """Revoke a setup key for its holder, even a blocked one. Holding a shared CI key must not suffice."""
    key = effective_credentials.get_key(tx, lookup)
    user = tx.get(User, name) if key and (name := Account(key.owner).user) else None
    if key and user and key.name.startswith(NAME_PREFIX) and not key.revoked(now):
        keys.revoke_row(tx, replace(origin, actor=Actor(user=user, key=key)), key, now)
