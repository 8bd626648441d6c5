"""Selects the upstreams to which HEXHUB_UPSTREAM_VERIFY applies, and builds their `Trust`."""

from __future__ import annotations

from collections.abc import Callable

from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

from hexhub.domain.operations import upstreams
from hexhub.formats.crypto import signing_key
from hexhub.mirror.client.settings import UpstreamSettings
from hexhub.mirror.signatures import verification
from hexhub.mirror.signatures.trust import Trust
from hexhub.schema import NamedUpstream


class UpstreamTrust:
    """`settings` and `load_key` belong to the public upstream. The key is None if it is disabled."""

    def __init__(
        self,
        settings: Callable[[], UpstreamSettings],
        load_key: Callable[[], RSAPublicKey] | None,
    ) -> None:
        self._settings = settings
        self._load_key = load_key

    @property
    def has_public(self) -> bool:
        """Whether the public mirror is enabled."""
        return self._load_key is not None

    def of_public(self) -> Trust:
        """Return the trust of the public upstream. Raises CannotStart."""
        assert self._load_key is not None
        key = self._load_key()
        may_be_hub = self._settings().has_hub_url and key != verification.hexpm_key()
        return self._build(key, self._settings().root_url, supports_tls=not may_be_hub)

    def of_named(self, row: NamedUpstream) -> Trust:
        """Return the trust of a vendor, or of an organization of hex.pm or the public upstream."""
        key = signing_key.load_public_key(row.public_key.encode())
        if upstreams.is_organization(row) and key == verification.hexpm_key():
            return self._build(key, row.url, supports_tls=True)
        is_below_public = row.url == f"{self._settings().root_url}/repos/{row.name}"
        if is_below_public and self._load_key is not None and key == self._load_key():
            return self._build(key, row.url, supports_tls=self.of_public().supports_tls)
        return self._build(key, row.url, supports_tls=False)

    def _build(self, key: RSAPublicKey, url: str, *, supports_tls: bool) -> Trust:
        return Trust(
            key,
            url=url,
            supports_tls=supports_tls,
            wants_tls=self._settings().wants_tls,
        )
