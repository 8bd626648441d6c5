"""Decides which registry files of an upstream are authentic.

An upstream has root keys, whose chain alone admits its files, or else a single RSA key. A file is
verified once, when it is admitted, and its row records how. Each member compares that record with
its own settings and key lists, so a changed key, setting or list deletes nothing.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

from hexhub.clock import SYSTEM_CLOCK, Clock
from hexhub.errors import (
    BadUpstreamResponse,
    Malformed,
    SignatureFailure,
    Unreachable,
    Unverifiable,
)
from hexhub.formats.configuration.upstream_options import VerifyMode
from hexhub.formats.crypto import signing_key
from hexhub.formats.crypto.checksum import sha256
from hexhub.formats.repository import envelope, key_chain
from hexhub.formats.repository.key_chain import (
    ChainError,
    Check,
    Freshness,
    KeyLists,
    Roots,
    VerifiedFile,
)
from hexhub.mirror.signatures import advice, verification
from hexhub.mirror.signatures.key_list_updates import FetchList, KeyListUpdates
from hexhub.mirror.signatures.verification import PAYLOAD_SIZE_MAX
from hexhub.schema import CachedFile, FileAdmission

if TYPE_CHECKING:
    from cluster import Store

T = TypeVar("T")
Read = Callable[[], bytes]
"""Returns a file's body, and may block."""

OFF_LOOP_SIZE = 16 * 1024
"""Bodies above this many bytes are inflated and read on a thread."""
UPDATE_WAIT_S = 1.0
"""How long after its start an update delays a response that the stored lists can verify."""


@dataclass(frozen=True, slots=True)
class Waivers:
    """What an administrator accepts in an import, instead of the chain's signature."""

    allow_rsa: bool = False
    is_trusted_mark: bool = False
    """An earlier release admitted the file by TLS alone, and the import has --trust-tls."""


class Trust:
    """With `roots`, the RSA `key` only identifies the upstream, unless the `mode` is `rsa`."""

    def __init__(
        self,
        key: RSAPublicKey,
        *,
        url: str = "",
        roots: Roots | None = None,
        mode: VerifyMode = "signature",
    ) -> None:
        self._key = key
        self._url = url
        self.roots = roots
        self.mode = mode
        self.fingerprint = signing_key.fingerprint(key)
        self.has_hexpm_key = key == verification.hexpm_key()
        self.admission = FileAdmission(key=self.fingerprint)
        self.updates: KeyListUpdates | None = None
        self._clock = SYSTEM_CLOCK
        self.obstacle: Unverifiable | None = None
        """Why the upstream's last response counted as an outage, which no circuit breaker shows."""

    def connect(self, fetch: FetchList, clock: Clock, store: Store | None = None) -> None:
        """Call this before verifying a download, and `close` afterward."""
        self._clock = clock
        if self.roots is not None:
            self.updates = KeyListUpdates(self.roots, fetch, clock, store)

    async def close(self) -> None:
        """Stop updating the key lists."""
        if self.updates is not None:
            await self.updates.close()

    @property
    def chain(self) -> KeyListUpdates | None:
        """The key lists; None if the RSA key verifies the upstream."""
        if self.roots is None or self.mode == "rsa":
            return None
        assert self.updates is not None  # never fall back to RSA
        return self.updates

    @property
    def lists(self) -> KeyLists | None:
        """The newest verified key lists, even if they have expired."""
        return self.chain.lists if self.chain else None

    @property
    def requires_header(self) -> bool:
        """Whether each admitted response has had a freshness header."""
        lists = self.lists
        return lists is not None and lists.requires_freshness and self.mode == "signature"

    # Downloads

    async def admit(self, path: str, read: Read, size: int, header: str | None) -> VerifiedFile:
        """Verify a 200. Raises BadUpstreamResponse, or Unreachable for an expired header."""
        if (chain := self.chain) is None:
            verify = partial(self._verify_rsa, read)
            return await asyncio.to_thread(verify) if size > OFF_LOOP_SIZE else verify()

        def verify_both(lists: KeyLists) -> VerifiedFile:
            file = _verify_chain(lists, path, read)
            assert file.payload_hash is not None
            return replace(file, freshness=self._check_header(lists, header, file.payload_hash))

        try:
            return await self._with_current_lists(chain, verify_both)
        except SignatureFailure:
            if not chain.is_usable:  # a web filter's page replaces the lists too, and is the cause
                await asyncio.to_thread(lambda: unverified_payload(read()))
            raise

    async def admit_unchanged(self, row: CachedFile, header: str | None) -> Freshness | None:
        """Verify a response that repeats a file for which `must_verify` is false. Raises as `admit`."""
        if (chain := self.chain) is None or (payload_hash := row.payload_hash) is None:
            return None
        return await self._with_current_lists(
            chain, lambda lists: self._check_header(lists, header, payload_hash)
        )

    async def _with_current_lists(
        self, chain: KeyListUpdates, verify: Callable[[KeyLists], T]
    ) -> T:
        await chain.update(wait_s=UPDATE_WAIT_S if chain.is_usable else None)
        if not chain.is_usable and isinstance(chain.error, Unreachable):
            await chain.update_again()  # this response shows that the outage may have ended since
        lists = chain.lists
        try:
            try:
                result = await asyncio.to_thread(verify, chain.usable())
            except ChainError as error:
                if error.check is Check.FRESHNESS_EXPIRED:
                    raise
                await chain.update_after(error)
                if chain.lists is lists and chain.is_usable:
                    raise
                result = await asyncio.to_thread(verify, chain.usable())
        except ChainError as error:
            failure = advice.describe_failure(error, chain.error, self._clock.timestamp())
            if isinstance(failure, Unverifiable):
                self.obstacle = failure
            raise failure from None
        except Unreachable as error:
            self.obstacle = advice.describe_missing_lists(error)
            raise self.obstacle from None
        self.obstacle = None
        return result

    def _check_header(
        self, lists: KeyLists, header: str | None, payload_hash: bytes
    ) -> Freshness | None:
        now = self._clock.timestamp()
        try:
            freshness = key_chain.verify_header(lists, header, payload_hash, now)
            key_chain.require_fresh(freshness, now)
        except ChainError:
            if lists.requires_freshness and self.mode != "no-freshness":
                raise
            return None
        return freshness

    def _verify_rsa(self, read: Read) -> VerifiedFile:
        try:
            return VerifiedFile(envelope.unseal(read(), self._key, size_max=PAYLOAD_SIZE_MAX))
        except envelope.BadSignature:
            raise SignatureFailure(self.next_step) from None
        except Malformed as error:
            raise BadUpstreamResponse(str(error)) from None

    @property
    def next_step(self) -> str:
        """The advice for a signature failure whose cause this node has not seen."""
        if self.roots is None:
            return advice.CHECK_KEY
        return advice.LEAVE_RSA if self.mode == "rsa" else advice.CHECK_PROXY

    # Files without a response. These block, and ignore expiry times.

    def verify_stored(self, path: str, read: Read) -> VerifiedFile:
        """Verify a file with the stored lists, or the single key. Raises BadUpstreamResponse."""
        if (chain := self.chain) is None:
            return self._verify_rsa(read)
        try:
            if (lists := chain.lists) is None:
                raise ChainError(Check.KEY_LIST_UNAVAILABLE, "the hub has no key lists")
            key_chain.require_usable(chain.roots, lists, None)
            return _verify_chain(lists, path, read)
        except ChainError as error:
            is_revoked = any(map(chain.signers.get, error.key_ids))
            step = advice.EXPORT_AGAIN if is_revoked else advice.ALLOW_RSA
            raise SignatureFailure(step, str(error)) from None

    def admit_imported(self, path: str, read: Read, waivers: Waivers) -> VerifiedFile:
        """Verify a file from an export. Without a signer, it is unconfirmed."""
        try:
            return self.verify_stored(path, read)
        except SignatureFailure:
            if waivers.is_trusted_mark:
                return VerifiedFile(unverified_payload(read()))
            # Otherwise, deleting the lists from an export would downgrade any hub to RSA.
            has_never_had_lists = self.chain is not None and self.chain.lists is None
            if waivers.allow_rsa or has_never_had_lists:
                with suppress(SignatureFailure):
                    return self._verify_rsa(read)
            raise

    # Cached files

    def accepts(self, row: CachedFile) -> bool:
        """Whether a cached file belongs to this upstream. A row without a key is verified by `read`."""
        if row.admission is None or row.admission.key == self.fingerprint:
            return True
        return row.admission.tls_only and row.upstream == self._url  # TLS authenticated the URL

    def is_confirmed(self, row: CachedFile) -> bool:
        """Whether a registry file still has a trusted signature. If not, it is only served.

        A signer that this node does not know yet is trusted: another member has newer lists.
        """
        if (chain := self.chain) is None:
            return row.admission is None or not row.admission.tls_only
        if row.signer is None:
            return not chain.is_migrated
        return chain.signers.get(row.signer) is None

    def must_verify(self, row: CachedFile) -> bool:
        """Whether a response with unchanged content is not enough to validate a registry file."""
        if self.chain is not None:
            return row.payload_hash is None or not self.is_confirmed(row)
        may_have_failed = row.admission is None and row.signature_failed_at is not None
        return may_have_failed or not self.is_confirmed(row)

    def is_rollback_evidence(self, row: CachedFile, new: VerifiedFile) -> bool:
        """An unconfirmed file may be forged, and must not block one with a trusted signature."""
        is_new_confirmed = self.chain is None or new.signer is not None
        return self.is_confirmed(row) or not is_new_confirmed

    def require(self, row: CachedFile) -> None:
        """Raise BadUpstreamResponse unless a cached file's admission holds."""
        if not self.accepts(row):
            raise BadUpstreamResponse(self.describe_refusal(row))

    def read(self, row: CachedFile, body: bytes) -> bytes:
        """Return the payload of a cached registry file. Raises BadUpstreamResponse."""
        if row.admission is None:
            return self._verify_rsa(lambda: body).payload
        self.require(row)
        if sha256(body) != row.checksum:
            raise BadUpstreamResponse(f"the cached {row.path} does not match its checksum")
        return unverified_payload(body)

    def describe_refusal(self, row: CachedFile) -> str:
        """Explain why `accepts` is false."""
        return f"the signature for the cached {row.path} was verified with another public key"


def _verify_chain(lists: KeyLists, path: str, read: Read) -> VerifiedFile:
    try:
        payload, signer = key_chain.verify_file(lists, path, read(), size_max=PAYLOAD_SIZE_MAX)
    except ChainError:
        raise
    except Malformed as error:
        raise BadUpstreamResponse(str(error)) from None
    return VerifiedFile(payload, signer, sha256(payload))


def unverified_payload(body: bytes) -> bytes:
    """Return a registry file's payload without verifying it. Raises BadUpstreamResponse."""
    try:
        return envelope.read_unverified(body, size_max=PAYLOAD_SIZE_MAX)
    except Malformed as error:
        raise BadUpstreamResponse(str(error)) from None
