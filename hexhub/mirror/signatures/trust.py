"""Decides which registry files of an upstream are authentic.

A file is verified once, when it is admitted to the cache, and its row records how. Each member
compares that record with its own settings, so a changed key or setting deletes nothing.
"""

from __future__ import annotations

from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

from hexhub.errors import BadUpstreamResponse, Malformed, SignatureFailure
from hexhub.formats.crypto import signing_key
from hexhub.formats.crypto.checksum import sha256
from hexhub.formats.repository import envelope
from hexhub.mirror.signatures import verification
from hexhub.schema import CachedFile, FileAdmission

TLS_SETTING = "HEXHUB_UPSTREAM_VERIFY=tls"
MANUAL = "docs/upstream-signing.md"
CHECK_KEY = "check the upstream's public key, and any proxy that changes its files"


class Trust:
    """An upstream's public key, and whether HTTPS may replace its signature."""

    def __init__(
        self,
        key: RSAPublicKey,
        *,
        url: str = "",
        supports_tls: bool = False,
        wants_tls: bool = False,
    ) -> None:
        self._key = key
        self._url = url
        self.fingerprint = signing_key.fingerprint(key)
        self.has_hexpm_key = key == verification.hexpm_key()
        self.supports_tls = supports_tls
        """False for another hub and for a vendor."""
        self.wants_tls = wants_tls
        """This node's setting."""
        self.by_signature = FileAdmission(key=self.fingerprint)
        self.by_tls = FileAdmission(key=self.fingerprint, tls_only=True)

    @property
    def accepts_tls(self) -> bool:
        """Whether the setting applies to this upstream."""
        return self.wants_tls and self.supports_tls

    def admit(
        self, body: bytes, *, over_tls: bool, size_max: int = verification.PAYLOAD_SIZE_MAX
    ) -> tuple[bytes, FileAdmission]:
        """Verify a new file, and return its payload. Raises BadUpstreamResponse.

        `over_tls` states that it came from the upstream's own host over HTTPS.
        """
        try:
            payload = envelope.unseal(body, self._key, size_max=size_max)
        except envelope.BadSignature:
            if not (over_tls and self.accepts_tls):
                raise self.failure() from None
            return unverified_payload(body), self.by_tls
        except Malformed as error:
            raise BadUpstreamResponse(str(error)) from None
        return payload, self.by_signature

    def accepts(self, row: CachedFile) -> bool:
        """Whether a cached file's admission holds. A row without one is verified by `read`."""
        if row.admission is None:
            return True
        return self._is_same_upstream(row) and (self.accepts_tls or not row.admission.tls_only)

    def _is_same_upstream(self, row: CachedFile) -> bool:
        """TLS authenticated the URL, so a member with a wrong key cannot invalidate such a file."""
        is_same_key = row.admission is not None and row.admission.key == self.fingerprint
        return is_same_key or (is_tls_only(row) and row.upstream == self._url)

    def require(self, row: CachedFile) -> None:
        """Raise BadUpstreamResponse unless a cached file's admission holds."""
        if not self.accepts(row):
            raise BadUpstreamResponse(self.describe_refusal(row))

    def read(self, row: CachedFile, body: bytes) -> bytes:
        """Return the payload of a cached registry file. Raises BadUpstreamResponse."""
        if row.admission is None:
            return self.admit(body, over_tls=False)[0]
        self.require(row)
        if sha256(body) != row.checksum:
            raise BadUpstreamResponse(f"the cached {row.path} does not match its checksum")
        return unverified_payload(body)

    def describe_refusal(self, row: CachedFile) -> str:
        """Explain why `accepts` is false."""
        if self._is_same_upstream(row):
            return f"the cached {row.path} has no valid signature, so it requires {TLS_SETTING}"
        return f"the signature for the cached {row.path} was verified with another public key"

    def failure(self) -> SignatureFailure:
        """Return the error for a file with a bad signature."""
        return SignatureFailure(self.next_step)

    @property
    def next_step(self) -> str:
        """The advice for a signature failure."""
        if not self.supports_tls:
            return CHECK_KEY
        if not self.wants_tls:
            return (
                f"if hex.pm has ended its RSA signature, set {TLS_SETTING} as {MANUAL} "
                f"describes; otherwise, {CHECK_KEY}"
            )
        return (
            f"resume the upstream if it is paused; otherwise, {CHECK_KEY}. {TLS_SETTING} applies "
            "only to an HTTPS upstream that is not a hub and does not redirect to another host"
        )


def is_tls_only(row: CachedFile | None) -> bool:
    """Whether a cached file was admitted without a valid signature."""
    return row is not None and row.admission is not None and row.admission.tls_only


def unverified_payload(body: bytes) -> bytes:
    """Return a registry file's payload without verifying it. Raises BadUpstreamResponse."""
    try:
        return envelope.read_unverified(body, size_max=verification.PAYLOAD_SIZE_MAX)
    except Malformed as error:
        raise BadUpstreamResponse(str(error)) from None
