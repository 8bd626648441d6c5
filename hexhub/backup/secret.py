"""Encrypts the root secret with a passphrase, using scrypt and AES-256-GCM."""

from __future__ import annotations

import hashlib

from hexhub.backup import InvalidBackup
from hexhub.errors import Malformed
from hexhub.formats.crypto import sealed
from hexhub.schema import schema

SALT_SIZE = 16
COST, BLOCK, PARALLEL = 1 << 15, 8, 1
MEMORY_MAX = 64 << 20
PURPOSE = "root secret in a backup"
PASSPHRASE_MIN = 12


def encrypt(root: bytes, passphrase: str, salt: bytes, nonce: bytes) -> bytes:
    """Return the salt followed by the encrypted secret. `salt` and `nonce` must be random."""
    key = _derive_key(passphrase, salt)
    return salt + sealed.wrap(key, PURPOSE, root, nonce, schema.number)


def decrypt(locked: bytes, passphrase: str) -> bytes:
    """Decrypt the root secret. Raises InvalidBackup if the passphrase is wrong."""
    salt, wrapped = locked[:SALT_SIZE], locked[SALT_SIZE:]
    try:
        return sealed.unwrap(_derive_key(passphrase, salt), PURPOSE, wrapped)
    except Malformed:
        raise InvalidBackup("the passphrase for this backup is incorrect") from None


def _derive_key(passphrase: str, salt: bytes) -> bytes:
    return hashlib.scrypt(
        passphrase.encode(), salt=salt, n=COST, r=BLOCK, p=PARALLEL, maxmem=MEMORY_MAX, dklen=32
    )
