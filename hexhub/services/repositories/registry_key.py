"""Holds a node's copy of the registry signing key, and follows rotations.

Only `domain/operations/signing_keys.py` replaces the key. A node reloads it when the row changes or
a snapshot is installed. Every cache of signed bytes depends on the key, and ETags cover the
signature. The lists saved on disk are unsigned.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from hexhub.domain.core import settings
from hexhub.domain.core.encryption import StaleRootSecret
from hexhub.domain.operations import signing_keys
from hexhub.schema import Setting

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey

    from cluster import Change, Store


class RegistryKey:
    """The only holder of the private key. Read `private` for each signature and do not store it."""

    def __init__(self, store: Store, root: bytes, key: RSAPrivateKey) -> None:
        self._store = store
        self._root = root
        self._private: RSAPrivateKey | None = key
        self.public_keys = [signing_keys.public_half(key)]
        """The current key and then the retired keys, newest first."""
        store.subscribe(self._changed)
        self._load()

    @property
    def public(self) -> signing_keys.PublicKey:
        """The current public key."""
        return self.public_keys[0]

    @property
    def private(self) -> RSAPrivateKey:
        """The current private key. Raises StaleRootSecret if this node cannot decrypt it."""
        key = self._private
        if key is None:
            raise StaleRootSecret
        return key

    def _changed(self, change: Change) -> None:
        if affects_key(change):
            self._load()

    def _load(self) -> None:
        with self._store.view() as view:
            key = signing_keys.private_key(view, self._root)
            history = signing_keys.history(view)
        if key is not None:
            self._private = key
            self.public_keys = history or [signing_keys.public_half(key)]
        elif history and history[0].fingerprint != self.public.fingerprint:
            # After a root secret rotation alone, the key in memory stays valid. Here the signing
            # key was rotated too, and a retired key must never sign again.
            self._private = None
            self.public_keys = history


def affects_key(change: Change) -> bool:
    """Whether a change may have replaced the signing key. A snapshot install always may."""
    return change.keys is None or any(
        record is Setting and key[0] == settings.SIGNING_KEY for record, key in change.keys
    )
