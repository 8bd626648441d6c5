"""Key generations: keeps values that were encrypted with a stale root secret out of the tables.

The current generation is the root secret that decrypts the stored hashing key. The AES-GCM tag of
each value identifies its generation in the same way. Unlike a counter, this also holds for values
and rotations written by earlier releases.
"""

from __future__ import annotations

from cluster import View
from hexhub.domain.core import settings
from hexhub.errors import Malformed, Unavailable
from hexhub.formats.crypto import sealed


class StaleRootSecret(Unavailable):
    """This node still runs with the root secret from before a rotation."""

    def __init__(self) -> None:
        # Erlang's HTTP client retries forever after a short delay, and only a restart helps here.
        super().__init__(
            "the root secret was rotated: restart this node with the new SECRET_KEY_BASE", 120
        )


def decrypt(key: bytes, purpose: str, value: bytes) -> bytes | None:
    """Return the plaintext, or None if the value belongs to another key generation."""
    try:
        return sealed.unwrap(key, purpose, value)
    except Malformed:
        return None


def is_current(view: View, root: bytes) -> bool:
    """Return whether `root` is the hub's current root secret."""
    stored = settings.get(view, settings.HASHING_KEY)
    return stored is None or decrypt(root, settings.HASHING_KEY, stored) is not None


def require_current(view: View, root: bytes) -> None:
    """Raise StaleRootSecret unless `root` is current.

    In a transaction, this read conflicts with a concurrent rotation.
    """
    if not is_current(view, root):
        raise StaleRootSecret
