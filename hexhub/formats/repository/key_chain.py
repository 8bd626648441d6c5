"""Verifies a registry's key chain, as `registry-signing-keys.md` in hexpm/specifications defines it.

Root keys sign the intermediate key list, whose keys sign the signing key list. That list has the
keys for registry files and for the freshness header. Times are Unix seconds.
"""

from __future__ import annotations

import re
from base64 import b64decode
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import StrEnum
from typing import TypeAlias

from google.protobuf.message import DecodeError

from hexhub.errors import Malformed
from hexhub.formats.crypto import chain_keys
from hexhub.formats.crypto.chain_keys import ChainKey
from hexhub.formats.crypto.checksum import sha256
from hexhub.formats.packages.inflate import inflate
from hexhub.formats.repository import envelope, registry_pb2 as pb
from hexhub.formats.repository.resource_path import INTERMEDIATE_KEYS, SIGNING_KEYS
from hexhub.formats.text.times import format_time

Keys: TypeAlias = Mapping[str, ChainKey]
"""Keys by ID."""

HEADER = "x-hex-freshness"
LIST_SIZE_MAX = 65_536
SIGNATURES_MAX = 16
SIGNATURES_SIZE_MAX = 256 * 1024
"""Leaves room for sixteen post-quantum signatures."""
DAY_S = 86_400
SIGNING_VALIDITY_MAX_S = 60 * DAY_S
"""Also the limit for a freshness header."""
INTERMEDIATE_VALIDITY_MAX_S = 400 * DAY_S
ACTIVE, RETIRING = 1, 2
"""Any other status, even an unknown one, means that a key is revoked."""
_PURPOSES = {"names": "names", "versions": "versions", "packages": "package", "policies": "policy"}
_PARAMETERS = {
    "expires": re.compile("0*[0-9]{1,19}"),
    "key": re.compile("[0-9a-f]{64}"),
    "sig": re.compile("(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?"),
}
_LAST_TIME = 253_402_300_799


class Check(StrEnum):
    """The specification's errors, which Hex and rebar3 print too."""

    KEY_LIST_UNAVAILABLE = "key_list_unavailable"
    UNTRUSTED_KEY_LIST = "untrusted_key_list"
    KEY_LIST_ROLLBACK = "key_list_rollback"
    KEY_LIST_CONFLICT = "key_list_conflict"
    KEY_LIST_EXPIRED = "key_list_expired"
    KEY_LIST_EXPIRY_TOO_FAR = "key_list_expiry_too_far"
    UNTRUSTED_SIGNATURE = "untrusted_signature"
    UNTRUSTED_FRESHNESS = "untrusted_freshness"
    FRESHNESS_EXPIRED = "freshness_expired"


class ChainError(Malformed):
    """A failed check. `key_ids` are the keys that the rejected message names as its signers."""

    def __init__(self, check: Check, problem: str, key_ids: Iterable[str] = ()) -> None:
        self.check, self.key_ids = check, frozenset(key_ids)
        named = ", ".join(each[:16] for each in sorted(self.key_ids)[:3]) or "none"
        super().__init__(f"{check}: {problem}; key ID {named}")


@dataclass(frozen=True, slots=True)
class Roots:
    """The keys of which `threshold` must sign an intermediate key list of at least `min_version`."""

    keys: Keys
    threshold: int
    min_version: int = 0

    @property
    def digest(self) -> str:
        """Lists that were accepted for other keys, or a lower threshold, prove nothing."""
        return sha256(" ".join((str(self.threshold), *sorted(self.keys))).encode()).hex()


@dataclass(frozen=True, slots=True)
class KeyList:
    path: str
    body: bytes
    """The file as the upstream sent it."""
    signed: pb.SignedKeyList
    content: pb.KeyList

    @property
    def version(self) -> int:
        """A number that increases with each new list."""
        return self.content.version

    def error(self, check: Check, problem: str) -> ChainError:
        """Describe a failed check of this list."""
        return ChainError(check, f"{self.path} {problem}", _key_ids(self.signed.signatures))

    def signers(self, keys: Keys) -> list[str]:
        """Return the IDs of these keys that have signed the list."""
        purpose = self.path.removeprefix("keys/") + "-keys"
        return _signers(self.signed.signatures, keys, purpose, self.signed.payload)


@dataclass(frozen=True, slots=True)
class KeyLists:
    """A verified pair of lists, with the active keys of the second."""

    intermediate: KeyList
    signing: KeyList
    signing_keys: Keys
    freshness_keys: Keys

    @property
    def identity(self) -> tuple[bytes, bytes]:
        """Equal for lists that differ only in their signatures."""
        return self.intermediate.signed.payload, self.signing.signed.payload

    @property
    def expires_at(self) -> int:
        """When the first list expires."""
        return min(self.intermediate.content.expires_at, self.signing.content.expires_at)

    @property
    def requires_freshness(self) -> bool:
        """Revoking every freshness key does not turn the check off."""
        return bool(self.signing.content.other_keys)

    @property
    def listed_signers(self) -> set[str]:
        """The IDs of the signing keys, whatever their status."""
        return {chain_keys.key_id(each.public_key) for each in self.signing.content.keys}


@dataclass(frozen=True, slots=True)
class Freshness:
    """The valid entry of a freshness header that expires last."""

    expires_at: int
    key_id: str


@dataclass(frozen=True, slots=True)
class VerifiedFile:
    """A registry file's payload. The other fields are set only if the chain verified it."""

    payload: bytes
    signer: str | None = None
    payload_hash: bytes | None = None
    freshness: Freshness | None = None


def verify_lists(
    roots: Roots,
    intermediate_body: bytes,
    signing_body: bytes,
    *,
    stored: KeyLists | None = None,
    now: float | None,
) -> KeyLists:
    """Verify both files as successors of `stored`. Raises ChainError.

    Without `now`, the expiry times are ignored, as for lists that were stored or exported.
    """
    intermediate = _decode_list(INTERMEDIATE_KEYS, intermediate_body)
    # Stored lists below the minimum version are outdated: only their root revocations apply.
    current = stored if stored and stored.intermediate.version >= roots.min_version else None
    revoked_before = _revoked_roots(roots, stored.intermediate) if stored else set()
    _check_root_signatures(roots, intermediate, revoked_before)
    _check_version(intermediate, roots.min_version, current.intermediate if current else None)
    if not revoked_before <= _revoked_roots(roots, intermediate):
        raise intermediate.error(Check.UNTRUSTED_KEY_LIST, "restores a revoked root key")
    _check_expiry(intermediate, now, INTERMEDIATE_VALIDITY_MAX_S)

    signing, keys = _decode_list(SIGNING_KEYS, signing_body), _active(intermediate.content.keys)
    if not signing.signers(keys):
        raise signing.error(Check.UNTRUSTED_KEY_LIST, "is not signed by an active intermediate key")
    # A revoked intermediate key may have signed any version, which must not block its successor.
    previous = current.signing if current and current.signing.signers(keys) else None
    _check_version(signing, intermediate.content.min_signing_version, previous)
    _check_expiry(signing, now, SIGNING_VALIDITY_MAX_S)
    content = signing.content
    return KeyLists(intermediate, signing, _active(content.keys), _active(content.other_keys))


def _decode_list(path: str, body: bytes) -> KeyList:
    try:
        data = b"".join(inflate([body], size_max=LIST_SIZE_MAX, too_big="too large"))
        signed = pb.SignedKeyList.FromString(data)
        content = pb.KeyList.FromString(signed.payload)
        keys = (*content.keys, *content.other_keys)
        is_complete = content.HasField("version") and content.HasField("expires_at")
        if is_complete and all(each.HasField("public_key") for each in keys):
            return KeyList(path, body, signed, content)
    except (Malformed, DecodeError):
        pass
    problem = f"{path} is not a key list of at most {LIST_SIZE_MAX} bytes"
    raise ChainError(Check.UNTRUSTED_KEY_LIST, problem)


def _load(listed: pb.ListedKey) -> ChainKey | None:
    key = chain_keys.load(listed.public_key)
    return key if key is not None and key.algorithm == listed.algorithm else None


def _active(listed: Iterable[pb.ListedKey]) -> Keys:
    keys = (_load(each) for each in listed if each.status == ACTIVE)
    return {key.id: key for key in keys if key is not None}


def _revoked_roots(roots: Roots, intermediate: KeyList) -> set[str]:
    listed = intermediate.content.other_keys
    revoked = (each for each in listed if each.status not in (ACTIVE, RETIRING))
    return roots.keys.keys() & {chain_keys.key_id(each.public_key) for each in revoked}


def _check_root_signatures(roots: Roots, intermediate: KeyList, revoked_before: set[str]) -> None:
    for listed in intermediate.content.other_keys:
        # The status of a key in another encoding would match no configured key.
        if listed.algorithm in (chain_keys.P256, chain_keys.P384) and _load(listed) is None:
            raise intermediate.error(Check.UNTRUSTED_KEY_LIST, "has a malformed root key")
    revoked = revoked_before | _revoked_roots(roots, intermediate)
    trusted = {id: key for id, key in roots.keys.items() if id not in revoked}
    if (count := len(intermediate.signers(trusted))) < roots.threshold:
        problem = f"has {count} of the {roots.threshold} required signatures by trusted root keys"
        raise intermediate.error(Check.UNTRUSTED_KEY_LIST, problem)


def _check_version(new: KeyList, minimum: int, stored: KeyList | None) -> None:
    if new.version < (required := max(minimum, stored.version if stored else 0)):
        raise new.error(Check.KEY_LIST_ROLLBACK, f"has version {new.version}, below {required}")
    if stored and new.version == stored.version and new.signed.payload != stored.signed.payload:
        problem = f"differs from the stored list of the same version, {new.version}"
        raise new.error(Check.KEY_LIST_CONFLICT, problem)


def _check_expiry(found: KeyList, now: float | None, validity_max_s: int) -> None:
    if now is None:
        return
    at = found.content.expires_at
    if at <= now:
        raise found.error(Check.KEY_LIST_EXPIRED, f"expired at {format_epoch(at)}")
    if at > now + validity_max_s:
        problem = f"expires at {format_epoch(at)}, more than {validity_max_s // DAY_S} days ahead"
        raise found.error(Check.KEY_LIST_EXPIRY_TOO_FAR, problem)


def require_usable(roots: Roots, lists: KeyLists, now: float | None) -> None:
    """Raise ChainError if verified lists are outdated or, given the time, have expired."""
    _check_version(lists.intermediate, roots.min_version, None)
    for each in (lists.intermediate, lists.signing):
        if now is not None and each.content.expires_at <= now:
            problem = f"expired at {format_epoch(each.content.expires_at)}"
            raise each.error(Check.KEY_LIST_EXPIRED, problem)


def roots_retire_at(roots: Roots, lists: KeyLists) -> int | None:
    """Return when the configured roots retire, or 0 without a date. None: one is still active."""
    listed = lists.intermediate.content.other_keys
    own = [each for each in listed if chain_keys.key_id(each.public_key) in roots.keys]
    if any(each.status == ACTIVE for each in own):
        return None
    return max((each.retires_at for each in own if each.status == RETIRING), default=0)


def verify_file(lists: KeyLists, path: str, body: bytes, *, size_max: int) -> tuple[bytes, str]:
    """Return a registry file's payload and the ID of its signer.

    Raises ChainError, or Malformed for a body that is no registry file.
    """
    payload, rest = envelope.split(body, size_max=size_max)
    signatures: Sequence[pb.Signature] = ()
    if len(rest) <= SIGNATURES_SIZE_MAX:
        try:
            signatures = pb.ChainSignatures.FromString(rest).signatures
        except DecodeError:
            raise Malformed("registry resource: not a signed message") from None
    purpose = _PURPOSES[path.partition("/")[0]]
    if signers := _signers(signatures, lists.signing_keys, purpose, payload):
        return payload, signers[0]
    problem = f"{path} is not signed by an active signing key"
    raise ChainError(Check.UNTRUSTED_SIGNATURE, problem, _key_ids(signatures))


def _signers(
    signatures: Sequence[pb.Signature], keys: Keys, purpose: str, payload: bytes
) -> list[str]:
    """Return each key once, however often it has signed. An invalid entry is ignored."""
    found: list[str] = []
    for each in signatures if len(signatures) <= SIGNATURES_MAX else ():
        key = keys.get(each.key_id.hex())
        if key and key.id not in found and key.has_signed(each.signature, purpose, payload):
            found.append(key.id)
    return found


def _key_ids(signatures: Sequence[pb.Signature]) -> list[str]:
    return [each.key_id[:32].hex() for each in signatures[:SIGNATURES_MAX]]


def verify_header(
    lists: KeyLists, header: str | None, payload_hash: bytes, now: float
) -> Freshness:
    """Return a header's valid entry that expires last, even if it has expired. Raises ChainError."""
    texts = header.split(",") if header else []
    entries = list(filter(None, map(_parse_entry, texts))) if len(texts) <= SIGNATURES_MAX else []
    for expires_at, id, signature in sorted(entries, reverse=True):
        key = lists.freshness_keys.get(id)
        if key is not None and expires_at <= now + SIGNING_VALIDITY_MAX_S:
            statement = expires_at.to_bytes(8) + payload_hash
            if key.has_signed(signature, "freshness", statement):
                return Freshness(expires_at, id)
    problem = "has no valid entry for this file" if header else "is missing"
    key_ids = (id for _, id, _ in entries)
    raise ChainError(Check.UNTRUSTED_FRESHNESS, f"the header {HEADER} {problem}", key_ids)


def require_fresh(freshness: Freshness, now: float) -> None:
    """Raise ChainError if a verified header has expired."""
    if freshness.expires_at <= now:
        problem = f"the header {HEADER} expired at {format_epoch(freshness.expires_at)}"
        raise ChainError(Check.FRESHNESS_EXPIRED, problem, [freshness.key_id])


def _parse_entry(text: str) -> tuple[int, str, bytes] | None:
    values: dict[str, str] = {}
    for parameter in text.split(";"):
        name, equals, value = (each.strip(" \t") for each in parameter.partition("="))
        if not equals:
            return None
        if name in _PARAMETERS:
            if name in values or not _PARAMETERS[name].fullmatch(value):
                return None
            values[name] = value
    if values.keys() != _PARAMETERS.keys():
        return None
    return int(values["expires"][-19:]), values["key"], b64decode(values["sig"])


def to_datetime(at: float) -> datetime:
    """Convert any time that a list or a header can state."""
    return datetime.fromtimestamp(min(max(at, 0), _LAST_TIME), UTC)


def format_epoch(at: float) -> str:
    """Format such a time for a message."""
    return format_time(to_datetime(at))
