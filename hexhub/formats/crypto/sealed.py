"""Protects secrets at rest: key derivation, authenticated encryption and keyed hashes.

A wrapped value starts with a version byte. In version 1, a 12-byte nonce and the AES-256-GCM
ciphertext follow. The purpose is the associated data, so a value cannot be reused for another one.

Every version in `SINCE` is readable. Cluster members read each other's values, so a new version is
written only after the store reaches its schema number, which implies that all members support it.
"""

from __future__ import annotations

import hashlib
import hmac

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from hexhub.errors import Malformed

SINCE = {1: 1}
"""Maps each format version to the first schema number at which it is written."""
NONCE_SIZE = 12


def derive_key(root: bytes, purpose: str) -> bytes:
    """Derive a 32-byte key for one purpose from the root secret (HKDF-SHA256, RFC 5869)."""
    return HKDF(SHA256(), 32, salt=b"hexhub", info=purpose.encode()).derive(root)


def wrap(root: bytes, purpose: str, value: bytes, nonce: bytes, schema: int = 1) -> bytes:
    """Encrypt a value; `nonce` is 12 random bytes, never used twice.

    `schema` is the schema number of the store that will hold the value.
    """
    version = max(one for one, since in SINCE.items() if since <= max(schema, 1))
    sealed = AESGCM(derive_key(root, purpose)).encrypt(nonce, value, purpose.encode())
    return bytes((version,)) + nonce + sealed


def unwrap(root: bytes, purpose: str, wrapped: bytes) -> bytes:
    """Decrypt a value. Raises Malformed if the root secret is wrong or the data was modified."""
    if not wrapped or wrapped[0] not in SINCE:
        raise Malformed(f"{purpose}: encrypted by a newer version of HexHub")
    nonce, sealed = wrapped[1 : 1 + NONCE_SIZE], wrapped[1 + NONCE_SIZE :]
    try:
        return AESGCM(derive_key(root, purpose)).decrypt(nonce, sealed, purpose.encode())
    except (InvalidTag, ValueError):
        raise Malformed(f"{purpose}: cannot be decrypted with this secret") from None


def keyed_hash(key: bytes, secret: str) -> str:
    """HMAC-SHA256 as 64 lower-case hex digits."""
    # Invalid Unicode from a client must result in an unknown key, not an exception.
    text = secret.encode("utf-8", "surrogatepass")
    return hmac.new(key, text, hashlib.sha256).hexdigest()
