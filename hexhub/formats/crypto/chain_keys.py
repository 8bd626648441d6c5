"""The ECDSA keys of a registry's key chain: their encoding, IDs and signatures."""

from __future__ import annotations

import re
from dataclasses import dataclass
from functools import lru_cache

from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.ec import ECDSA, EllipticCurvePublicKey
from cryptography.hazmat.primitives.hashes import SHA256, SHA384, HashAlgorithm
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    PublicFormat,
    load_der_public_key,
    load_pem_public_key,
)

from hexhub.errors import Malformed
from hexhub.formats.crypto.checksum import sha256
from hexhub.formats.text import text_file

P256, P384 = 1, 2
"""The algorithm numbers in a key list."""
_ALGORITHM_OF_CURVE = {"secp256r1": P256, "secp384r1": P384}
_DIGESTS: dict[int, HashAlgorithm] = {P256: SHA256(), P384: SHA384()}
_PEM_BLOCK = re.compile(r"-----BEGIN [A-Z ]+-----[^-]*-----END [A-Z ]+-----")


@dataclass(frozen=True, slots=True)
class ChainKey:
    id: str
    """The SHA-256 of its DER encoding, in hexadecimal."""
    algorithm: int
    public: EllipticCurvePublicKey

    def has_signed(self, signature: bytes, purpose: str, payload: bytes) -> bool:
        """The purpose is signed too, so that no signature verifies another kind of message."""
        message = f"hex-registry-{purpose}\n".encode() + payload
        try:
            self.public.verify(signature, message, ECDSA(_DIGESTS[self.algorithm]))
        except InvalidSignature:
            return False
        return True


def key_id(der: bytes) -> str:
    """Return the ID by which signatures name a key."""
    return sha256(der).hex()


@lru_cache(256)
def load(der: bytes) -> ChainKey | None:
    """Return a P-256 or P-384 key; None for any other.

    A key with a compressed point would have a second ID, which no revocation names.
    """
    try:
        key = load_der_public_key(der)
    except (ValueError, UnsupportedAlgorithm):
        return None
    if not isinstance(key, EllipticCurvePublicKey) or key.curve.name not in _ALGORITHM_OF_CURVE:
        return None
    if key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo) != der:
        return None
    return ChainKey(key_id(der), _ALGORITHM_OF_CURVE[key.curve.name], key)


def load_pem(data: bytes) -> list[ChainKey]:
    """Load every key in a PEM file. Raises Malformed."""
    keys = []
    for number, block in enumerate(_PEM_BLOCK.findall(text_file.decode(data)), 1):
        try:
            public = load_pem_public_key(block.encode())
        except (ValueError, UnsupportedAlgorithm):
            raise Malformed(f"key {number} is not a PEM public key") from None
        key = load(public.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo))
        if key is None:
            raise Malformed(f"key {number} is not an ECDSA key on P-256 or P-384")
        keys.append(key)
    if not keys:
        raise Malformed("it has no PEM public key")
    return keys
