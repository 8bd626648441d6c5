"""Access tokens that a node issues while it cannot write.

Hex 2.4 and later exchange an API key for a token before they fetch a private package. A node
without a leader cannot store the token's row, so the signed token ID names the key instead. The
token only reads repositories, and its key is checked on every request.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import timedelta

from hexhub.formats.access_token import Claims
from hexhub.schema import Token

PREFIX = "offline"


def allows(scopes: Iterable[str]) -> bool:
    """Whether an offline token may have these scopes."""
    return all(scope == "repositories" or scope.startswith("repository:") for scope in scopes)


def token_id(row: Token) -> str:
    """Return an ID from which `row_of` rebuilds this row."""
    return f"{PREFIX}:{row.jti}:{row.key}:{row.client}"


def row_of(claims: Claims, lifetime: timedelta) -> Token | None:
    """Rebuild the row of an offline token from its verified claims; None for any other token."""
    match claims.jti.split(":", 3):
        case [prefix, _, key, client] if prefix == PREFIX and allows(claims.scopes):
            return Token(
                jti=claims.jti,
                owner=claims.subject,
                client=client,
                granted=claims.scopes,
                scopes=claims.scopes,
                key=key,
                created_at=claims.expires_at - lifetime,
                expires_at=claims.expires_at,
            )
    return None
