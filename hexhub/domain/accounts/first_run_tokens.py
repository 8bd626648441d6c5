"""Signed tokens for the first-run link. Any member of the cluster can validate them."""

from __future__ import annotations

import hmac
from datetime import datetime, timedelta

from hexhub.formats.crypto import sealed

LIFETIME = timedelta(hours=24)
EXPIRY_DIGITS = 12


def issue(key: bytes, cluster: str, now: datetime) -> str:
    """Return a token that consists of its expiry time and a signature, in hex digits."""
    return _sign(key, cluster, f"{int((now + LIFETIME).timestamp()):0{EXPIRY_DIGITS}x}")


def is_valid(key: bytes, cluster: str, token: str, now: datetime) -> bool:
    """Whether a member of this cluster issued the token, and it has not expired."""
    expiry = token[:EXPIRY_DIGITS]
    return (
        token.isascii()
        and hmac.compare_digest(token, _sign(key, cluster, expiry))
        and now.timestamp() < int(expiry, 16)
    )


def _sign(key: bytes, cluster: str, expiry: str) -> str:
    # A derived key, so that no stored hash of a client's input is a valid signature.
    own_key = hmac.digest(key, b"\xff first-run link", "sha256")
    return expiry + sealed.keyed_hash(own_key, f"{cluster}/{expiry}")[:36]
