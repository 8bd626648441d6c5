"""Access and refresh tokens: JWTs signed with ES256. Clients treat them as opaque.

The signing key is derived from the root secret, so every node can verify a token. The token's row,
found by ID, determines revocation and permissions.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from datetime import UTC, datetime

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import ECKey

from hexhub.errors import Malformed
from hexhub.formats.crypto import sealed

ISSUER = "hexpm"
AUDIENCE = "hexpm:api"
ALGORITHM = "ES256"
PURPOSE = "access tokens"
LENGTH_MAX = 4096
"""In characters. `scope_claim` keeps issued tokens below this limit."""
SCOPES_LENGTH_MAX = 2000
"""In characters. The stored token row has all scopes, so the claim can omit them."""

_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551
"""The order of the group of P-256 (FIPS 186-4, D.1.2.3)."""


@dataclass(frozen=True, slots=True)
class Claims:
    """The claims of a token. `subject` is `user:NAME` or `org:NAME`."""

    subject: str
    jti: str
    scopes: tuple[str, ...]
    expires_at: datetime


class TokenKey:
    """Signs and verifies tokens. Every node derives the same key from the root secret."""

    def __init__(self, root: bytes) -> None:
        # 256 derived bits and 64 more make the bias of the remainder negligible.
        wide = sealed.derive_key(root, PURPOSE) + sealed.derive_key(root, f"{PURPOSE}, more")[:8]
        number = int.from_bytes(wide) % (_ORDER - 1) + 1
        pem = ec.derive_private_key(number, ec.SECP256R1()).private_bytes(
            Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()
        )
        self._key = ECKey.import_key(pem)

    def sign(self, claims: Claims, now: datetime) -> str:
        """Return a signed token with these claims, issued at `now`."""
        return jwt.encode(
            {"alg": ALGORITHM, "typ": "JWT"},
            {
                "iss": ISSUER,
                "aud": AUDIENCE,
                "sub": claims.subject,
                "jti": claims.jti,
                "iat": int(now.timestamp()),
                "exp": math.ceil(claims.expires_at.timestamp()),
                "scope": scope_claim(claims.scopes),
            },
            self._key,
        )

    def read(self, token: str, now: datetime | None) -> Claims:
        """Verify a token issued by this hub and return its claims. Raises Malformed.

        If `now` is None, expired tokens are accepted, so that they can be revoked or reported.
        """
        if len(token) > LENGTH_MAX:
            raise Malformed("access token: too long")
        try:
            claims = jwt.decode(token, self._key, algorithms=[ALGORITHM]).claims
        except (JoseError, ValueError, TypeError, RecursionError) as error:
            raise Malformed("access token: not signed by this hub") from error
        return _validate_claims(claims, now)


def scope_claim(scopes: tuple[str, ...]) -> str:
    """Return the `scope` claim, or "" if too long, as for a member of many organizations."""
    text = " ".join(scopes)
    return text if len(text) <= SCOPES_LENGTH_MAX else ""


def _validate_claims(claims: dict[str, object], now: datetime | None) -> Claims:
    subject, jti, scope = claims.get("sub"), claims.get("jti"), claims.get("scope")
    expires = claims.get("exp")
    if claims.get("iss") != ISSUER or claims.get("aud") != AUDIENCE:
        raise Malformed("access token: wrong issuer or audience")
    if not (isinstance(subject, str) and isinstance(jti, str) and isinstance(scope, str)):
        raise Malformed("access token: claims are missing")
    if type(expires) is not int:
        raise Malformed("access token: exp is missing")
    if now is not None and expires <= now.timestamp():
        raise Malformed("access token: expired")
    try:
        moment = datetime.fromtimestamp(expires, UTC)
    except (ValueError, OverflowError, OSError):
        raise Malformed("access token: exp is out of range") from None
    return Claims(subject, jti, tuple(scope.split()), moment)
