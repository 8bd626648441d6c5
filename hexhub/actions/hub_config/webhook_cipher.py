"""Encrypts the credentials that the hub sends to other services."""

from __future__ import annotations

import secrets

from hexhub.domain.webhooks import webhooks
from hexhub.formats.crypto import sealed
from hexhub.formats.network import webhooks_signature
from hexhub.hub import Hub


class WebhookCipher:
    """Encrypts webhook URLs and secrets, and upstream keys, with the hub's key."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub

    def seal(self, value: bytes, purpose: str = webhooks.PURPOSE) -> bytes:
        """Encrypt a URL or secret."""
        nonce, hub = secrets.token_bytes(sealed.NONCE_SIZE), self._hub
        return sealed.wrap(hub.keys.sealing_key, purpose, value, nonce, hub.store.schema_number)

    def open(self, wrapped: bytes, purpose: str = webhooks.PURPOSE) -> bytes:
        """Decrypt a URL or secret. Raises Malformed."""
        return sealed.unwrap(self._hub.keys.sealing_key, purpose, wrapped)

    def make(self) -> bytes:
        """Generate a signing secret."""
        return secrets.token_bytes(webhooks_signature.SECRET_SIZE)
