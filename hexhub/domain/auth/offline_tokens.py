"""Access tokens that a node issues while it cannot write.

Hex 2.4 and later exchange an API key for a token before they fetch a private package. A node
without a leader or disk space cannot store the token's row, so the signed token ID names the key
instead. The token only reads repositories.

A revocation cannot update a row that does not exist. Every request therefore checks the key's
current permissions, and the owner's token generation, which "sign out everywhere" increments.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import timedelta

from cluster import View
from hexhub.domain.accounts import effective_credentials, permissions
from hexhub.domain.core.actors import Actor
from hexhub.formats.crypto.access_token import Claims
from hexhub.schema import Account, Key, Token, User

PREFIX = "offline"


def allows(scopes: Iterable[str]) -> bool:
    """Whether an offline token may have these scopes."""
    return all(scope == "repositories" or scope.startswith("repository:") for scope in scopes)


def token_id(view: View, row: Token) -> str:
    """Return an ID from which `row_of` rebuilds this row."""
    return f"{PREFIX}:{row.jti}:{_generation(view, row.owner)}:{row.key}:{row.client}"


def row_of(view: View, claims: Claims, lifetime: timedelta) -> Token | None:
    """Rebuild the row of an offline token from its verified claims.

    Returns None for any other token, and for one of an earlier generation.
    """
    match claims.jti.split(":", 4):
        case [prefix, _, generation, lookup, client] if prefix == PREFIX and allows(claims.scopes):
            key = effective_credentials.get_key(view, lookup)
            if key is None or generation != str(_generation(view, claims.subject)):
                return None
            scopes = tuple(scope for scope in claims.scopes if _is_permitted(key, scope))
            return Token(
                jti=claims.jti,
                owner=claims.subject,
                client=client,
                granted=scopes,
                scopes=scopes,
                key=lookup,
                generation=effective_credentials.generation(view, claims.subject),
                created_at=claims.expires_at - lifetime,
                expires_at=claims.expires_at,
            )
    return None


def _generation(view: View, owner: str) -> int:
    username = Account(owner).user
    user = view.get(User, username) if username else None
    return user.token_generation if user else 0


def _is_permitted(key: Key, scope: str) -> bool:
    if key.provenance is not None or permissions.is_restricted(Actor(key=key)):
        return True  # a CI job's grants and a key's packages are checked with the principal
    return permissions.allows(Actor(key=key), "repository", scope.partition(":")[2])
