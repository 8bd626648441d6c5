"""Webhook secrets and signatures, following version 1 of the Standard Webhooks specification."""

from __future__ import annotations

import base64
import hashlib
import hmac
from collections.abc import Iterable

from hexhub.errors import Malformed

PREFIX = "whsec_"
SECRET_SIZE = 24
SECRET_SIZES = range(24, 65)
"""The secret sizes in bytes that the specification allows."""


def encode_secret(secret: bytes) -> str:
    """Encode a signing secret as `whsec_…`."""
    return PREFIX + base64.b64encode(secret).decode()


def decode_secret(secret: str) -> bytes:
    """Decode a `whsec_…` signing secret. The prefix is optional. Raises Malformed."""
    try:
        found = base64.b64decode(secret.strip().removeprefix(PREFIX), validate=True)
    except ValueError:
        found = b""
    if len(found) not in SECRET_SIZES:
        raise Malformed(f"must be {PREFIX} and 24 to 64 random bytes in Base64")
    return found


def signature_headers(
    id: str, timestamp: int, body: bytes, secrets: Iterable[bytes]
) -> dict[str, str]:
    """Return a delivery's signature headers. During a rotation, both secrets sign."""
    signed = f"{id}.{timestamp}.".encode() + body
    signatures = (hmac.new(secret, signed, hashlib.sha256).digest() for secret in secrets)
    return {
        "webhook-id": id,
        "webhook-timestamp": str(timestamp),
        "webhook-signature": " ".join(
            f"v1,{base64.b64encode(each).decode()}" for each in signatures
        ),
    }
