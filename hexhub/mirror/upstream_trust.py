"""Selects the keys that verify each upstream."""

from __future__ import annotations

from collections.abc import Callable

from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

from hexhub.formats.crypto import signing_key
from hexhub.formats.repository.key_chain import Roots
from hexhub.mirror.client.settings import UpstreamSettings
from hexhub.mirror.signatures import verification
from hexhub.mirror.signatures.root_keys import ConfiguredKeys
from hexhub.mirror.signatures.trust import Trust
from hexhub.schema import NamedUpstream


class UpstreamTrust:
    """`settings` and `load_keys` belong to the public upstream. `load_keys` raises CannotStart."""

    def __init__(
        self, settings: Callable[[], UpstreamSettings], load_keys: Callable[[], ConfiguredKeys]
    ) -> None:
        self._settings = settings
        self._load_keys = load_keys

    def of_public(self) -> Trust:
        """Return the trust of the public upstream."""
        keys = self._load_keys()
        return self._build(keys.key, self._settings().root_url, keys.roots_of(keys.key))

    def of_named(self, row: NamedUpstream) -> Trust:
        """Return the trust of a vendor, or of an organization of hex.pm or the public upstream."""
        key = signing_key.load_public_key(row.public_key.encode())
        is_below_public = row.url == f"{self._settings().root_url}/repos/{row.name}"
        is_organization = is_below_public or key == verification.hexpm_key()
        return self._build(
            key, row.url, self._load_keys().roots_of(key) if is_organization else None
        )

    def _build(self, key: RSAPublicKey, url: str, roots: Roots | None) -> Trust:
        return Trust(key, url=url, roots=roots, mode=self._settings().verify)
