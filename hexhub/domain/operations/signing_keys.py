"""Rotates the registry signing key, and records the public keys of each rotation."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import audit, encryption, settings
from hexhub.domain.core.audit import Origin
from hexhub.errors import Invalid
from hexhub.formats.crypto import sealed, signing_key
from hexhub.schema import Setting

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey

HISTORY = "signing_key_history"
"""The setting that lists the public keys. It does not exist before the first rotation."""


class PublicKey(msgspec.Struct, frozen=True):
    """The public half of a signing key. The hub's first key has no activation time."""

    fingerprint: str
    pem: str
    activated_at: datetime | None = None
    retired_at: datetime | None = None


def public_half(key: RSAPrivateKey, activated_at: datetime | None = None) -> PublicKey:
    """Describe a private key without its secret parts."""
    pem = signing_key.public_key_pem(key).decode()
    return PublicKey(signing_key.fingerprint(key), pem, activated_at)


def history(view: View) -> list[PublicKey]:
    """Return the current key and then the retired keys, newest first. Empty without a rotation."""
    stored = settings.get(view, HISTORY)
    return msgspec.json.decode(stored, type=list[PublicKey]) if stored else []


def is_retired(view: View, fingerprint: str) -> bool:
    """Whether a rotation replaced the key with this fingerprint."""
    return any(key.fingerprint == fingerprint for key in history(view)[1:])


def private_key(view: View, root: bytes) -> RSAPrivateKey | None:
    """Return the stored signing key, or None if there is none that `root` decrypts."""
    stored = settings.get(view, settings.SIGNING_KEY)
    pem = encryption.decrypt(root, settings.SIGNING_KEY, stored) if stored else None
    return signing_key.load_private_key(pem, known=True) if pem else None


def rotate(
    tx: Transaction,
    origin: Origin,
    root: bytes,
    replaces: str,
    new: RSAPrivateKey,
    nonce: bytes,
    now: datetime,
) -> None:
    """Overwrite the private key whose fingerprint is `replaces`, and retain its public key.

    Naming the old key stops a retried request or a second operator from rotating twice.
    Raises StaleRootSecret, Invalid.
    """
    old = private_key(tx, root)
    if old is None:
        raise encryption.StaleRootSecret
    current, *earlier = history(tx) or [public_half(old)]
    if current.fingerprint != replaces:
        raise Invalid({"replaces": f"is outdated: the signing key is now {current.fingerprint}"})
    added = public_half(new, now)
    retired = [msgspec.structs.replace(current, retired_at=now), *earlier]
    if any(key.fingerprint == added.fingerprint for key in retired):
        raise Invalid({"private_key": "was already used by this hub; supply a new key"})
    pem = signing_key.private_key_pem(new)
    wrapped = sealed.wrap(root, settings.SIGNING_KEY, pem, nonce, tx.schema_number)
    tx.put(Setting(name=settings.SIGNING_KEY, value=wrapped))
    tx.put(Setting(name=HISTORY, value=msgspec.json.encode([added, *retired])))
    tx.mark_revocation()
    params = {"fingerprint": added.fingerprint, "previous": current.fingerprint}
    audit.record(tx, origin, "signing_key.rotate", params, now)
