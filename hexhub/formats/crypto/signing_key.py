"""Generates, loads, serializes and fingerprints the RSA keys that sign registry resources."""

from __future__ import annotations

import base64
import hashlib

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.rsa import (
    RSAPrivateKey,
    RSAPublicKey,
    generate_private_key,
)
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
    load_pem_private_key,
    load_pem_public_key,
)

from hexhub.errors import Malformed
from hexhub.formats.text import text_file

BITS_MIN = 2048
BITS_MAX = 4096  # for the hub's own key
PUBLIC_BITS_MAX = 8192  # for other repositories' keys: the largest that any client accepts
EXPONENT_MAX = 2**33  # a giant exponent would make each verification slow
PEM_SIZE_MAX = 65_536  # bytes


def generate() -> RSAPrivateKey:
    """Generate a signing key. This can take a second, so call it on a thread."""
    return generate_private_key(65537, BITS_MIN)


def load_private_key(pem: bytes, *, known: bool = False) -> RSAPrivateKey:
    """Load an RSA key from an unencrypted PKCS#1 or PKCS#8 PEM. Raises Malformed.

    Set `known` for a previously validated key to skip validation, which takes 30 ms.
    """
    try:
        key = load_pem_private_key(
            _normalize_pem(pem), password=None, unsafe_skip_rsa_key_validation=known
        )
    except TypeError:
        raise Malformed("signing key: the PEM is encrypted; remove the password first") from None
    except (ValueError, UnsupportedAlgorithm):
        raise Malformed("signing key: not a PEM private key") from None
    if not isinstance(key, RSAPrivateKey):
        raise Malformed("signing key: not an RSA key")
    if not BITS_MIN <= key.key_size <= BITS_MAX:
        raise Malformed(f"signing key: {key.key_size} bits, must be {BITS_MIN} to {BITS_MAX}")
    return key


def load_public_key(pem: bytes) -> RSAPublicKey:
    """Load an RSA public key from an SPKI or PKCS#1 PEM. Raises Malformed."""
    try:
        key = load_pem_public_key(_normalize_pem(pem))
    except (ValueError, UnsupportedAlgorithm):
        raise Malformed("public key: not a PEM public key") from None
    if not isinstance(key, RSAPublicKey):
        raise Malformed("public key: not an RSA key")
    if not BITS_MIN <= key.key_size <= PUBLIC_BITS_MAX:
        raise Malformed(f"public key: {key.key_size} bits, must be {BITS_MIN} to {PUBLIC_BITS_MAX}")
    if key.public_numbers().e > EXPONENT_MAX:
        raise Malformed("public key: the exponent is too large")
    return key


def private_key_pem(key: RSAPrivateKey) -> bytes:
    """Serialize as unencrypted PKCS#8 PEM, with one trailing newline."""
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    return pem.rstrip(b"\n") + b"\n"


def public_key_pem(key: RSAPrivateKey | RSAPublicKey) -> bytes:
    """Serialize as SPKI PEM, the only format that all clients read, with one trailing newline."""
    pem = _public(key).public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    return pem.rstrip(b"\n") + b"\n"


def fingerprint(key: RSAPrivateKey | RSAPublicKey) -> str:
    """Return the fingerprint used by `mix hex.repo add --fetch-public-key` and `ssh-keygen -l`."""
    numbers = _public(key).public_numbers()
    wire = _field(b"ssh-rsa") + _field(_mpint(numbers.e)) + _field(_mpint(numbers.n))
    digest = base64.b64encode(hashlib.sha256(wire).digest()).rstrip(b"=")
    return "SHA256:" + digest.decode("ascii")


def _normalize_pem(pem: bytes) -> bytes:
    """Normalize a PEM's encoding and line endings. Raises Malformed if it is too large."""
    if len(pem) > PEM_SIZE_MAX:
        raise Malformed("key: the PEM is too big")
    try:
        return text_file.decode(pem).encode()
    except Malformed:  # comments outside the key may be in any encoding
        return pem


def _public(key: RSAPrivateKey | RSAPublicKey) -> RSAPublicKey:
    return key.public_key() if isinstance(key, RSAPrivateKey) else key


def _field(data: bytes) -> bytes:
    return len(data).to_bytes(4, "big") + data


def _mpint(number: int) -> bytes:
    # A leading zero byte keeps the sign bit clear.
    return number.to_bytes(number.bit_length() // 8 + 1, "big")
