"""Signs a mock repository with a key chain, as hex.pm does. The demo, tests and benchmarks share it.

Its keys derive from their names, so they are public, and equal in every run. It shares no code with
the hub's verifier.
"""

from __future__ import annotations

import gzip
from base64 import b64encode
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache
from hashlib import sha256
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA384
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from hexhub.clock import SYSTEM_CLOCK

HEADER = "x-hex-freshness"
HOUR_S, DAY_S = 3600, 86_400
ACTIVE, RETIRING, REVOKED = 1, 2, 3
P384 = 2
ROOT_THRESHOLD = 2
PURPOSES = {"names": "names", "versions": "versions", "packages": "package", "policies": "policy"}


def field(number: int, value: int | bytes) -> bytes:
    """Encode a protobuf field."""
    if isinstance(value, int):
        return _varint(number << 3) + _varint(value)
    return _varint(number << 3 | 2) + _varint(len(value)) + value


def _varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + _varint(number >> 7)


def purpose_of(path: str) -> str | None:
    """Return what a registry file is signed as; None for any other path."""
    return PURPOSES.get(path.lstrip("/").partition("/")[0])


class Key:
    def __init__(self, name: str) -> None:
        secret = int.from_bytes(sha256(name.encode()).digest())
        self._private = ec.derive_private_key(secret, ec.SECP384R1())
        public = self._private.public_key()
        self.der = public.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
        self.pem = public.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
        self.id = sha256(self.der).hexdigest()

    def sign(self, purpose: str, payload: bytes) -> bytes:
        """A file is signed the same way each time, but no two headers are equal."""
        algorithm = ec.ECDSA(SHA384(), deterministic_signing=purpose != "freshness")
        return self._private.sign(f"hex-registry-{purpose}\n".encode() + payload, algorithm)

    def entry(self, purpose: str, payload: bytes) -> bytes:
        """Encode a signature with the key's ID."""
        return field(1, bytes.fromhex(self.id)) + field(2, self.sign(purpose, payload))

    def listed(self, status: int = ACTIVE) -> bytes:
        """Encode the key for a key list."""
        return field(1, P384) + field(2, self.der) + field(3, status)


key = cache(Key)
ROOTS = [key(f"root {number}") for number in range(3)]


def root_settings(folder: Path) -> dict[str, str]:
    """Write the root keys to a file, and return the settings with which a node trusts them."""
    (file := folder / "upstream-roots.pem").write_bytes(b"".join(each.pem for each in ROOTS))
    return {"HEXHUB_UPSTREAM_ROOT_KEYS_FILE": str(file)}


def seal(
    purpose: str, payload: bytes, signers: Iterable[Key], rsa_signature: bytes | None = None
) -> bytes:
    """Build a registry file."""
    signed = field(1, payload) + (field(2, rsa_signature) if rsa_signature else b"")
    signed += b"".join(field(3, each.entry(purpose, payload)) for each in signers)
    return gzip.compress(signed, 6, mtime=0)


def encode_list(
    version: int,
    expires_at: int,
    keys: Mapping[Key, int],
    other_keys: Mapping[Key, int],
    min_signing_version: int = 0,
) -> bytes:
    """Build the payload of a key list. `other_keys` are the roots, or the freshness keys."""
    payload = field(1, version) + field(2, expires_at)
    for number, statuses in ((3, keys), (4, other_keys)):
        payload += b"".join(field(number, each.listed(status)) for each, status in statuses.items())
    return payload + (field(5, min_signing_version) if min_signing_version else b"")


def seal_list(name: str, payload: bytes, signers: Sequence[Key]) -> bytes:
    """Build the file `keys/NAME`."""
    entries = (field(2, each.entry(f"{name}-keys", payload)) for each in signers)
    return gzip.compress(field(1, payload) + b"".join(entries), mtime=0)


class Tier:
    """The listed keys of one tier, and those of them that sign."""

    def __init__(self, name: str) -> None:
        self._name = name
        self.signers = [key(f"{name} 0")]
        self.statuses = {self.signers[0]: ACTIVE}

    def replace_key(self, step: int) -> None:
        """Step 1 lists a new key, 2 signs with both, and 3 revokes the old one."""
        if step == 1:
            self.statuses[key(f"{self._name} {len(self.statuses)}")] = ACTIVE
            return
        self.signers = [each for each, status in self.statuses.items() if status == ACTIVE]
        if step == 3:
            self.statuses[self.signers.pop(0)] = REVOKED


class SigningChain:
    """The lists are renewed each week. hex.pm's `header_s` is a day, and its `list_s` 30 days."""

    def __init__(
        self,
        now: Callable[[], float] = SYSTEM_CLOCK.timestamp,
        header_s: int = DAY_S,
        list_s: int = 30 * DAY_S,
    ) -> None:
        self._now, self.header_s, self._list_s = now, header_s, list_s
        self.intermediate, self.signing = Tier("intermediate"), Tier("signing")
        self.freshness = Tier("freshness")
        self.root_signers = ROOTS[:ROOT_THRESHOLD]
        self._issued_at = int(now())
        self._version = self._issued_at
        """A restarted mock must not repeat a version."""
        self._lists: dict[str, bytes] = {}

    def replace_key(self, tier: Tier, step: int) -> None:
        """Perform one step. After step 2 for `signing`, the caller signs its files again."""
        tier.replace_key(step)
        self.renew_lists()

    def renew_lists(self) -> None:
        """Issue both lists with the next version."""
        self._issued_at, self._version = int(self._now()), self._version + 1
        self._lists.clear()

    def key_list(self, path: str) -> bytes | None:
        """Return the file at a path such as `/keys/signing`, if it is a key list."""
        folder, _, name = path.lstrip("/").partition("/")
        if folder != "keys":
            return None
        if abs(self._now() - self._issued_at) >= 7 * DAY_S:
            self.renew_lists()
        if not self._lists:
            version, at = self._version, self._issued_at
            roots = dict.fromkeys(ROOTS, ACTIVE)
            upper = encode_list(version, at + 365 * DAY_S, self.intermediate.statuses, roots)
            lower = encode_list(
                version, at + self._list_s, self.signing.statuses, self.freshness.statuses
            )
            self._lists = {
                "intermediate": seal_list("intermediate", upper, self.root_signers),
                "signing": seal_list("signing", lower, self.intermediate.signers),
            }
        return self._lists.get(name)

    def seal(self, path: str, payload: bytes, rsa_signature: bytes | None = None) -> bytes:
        """Build the registry file at a path such as `/packages/pine`."""
        purpose = purpose_of(path)
        assert purpose is not None, path
        return seal(purpose, payload, self.signing.signers, rsa_signature)

    def header(self, payload: bytes) -> str:
        """Return a freshness header for a file's payload."""
        expires_at = int(self._now()) + self.header_s
        statement = expires_at.to_bytes(8) + sha256(payload).digest()
        return ", ".join(
            f"expires={expires_at}; key={each.id}; "
            f"sig={b64encode(each.sign('freshness', statement)).decode()}"
            for each in self.freshness.signers
        )
