"""The envelope of registry resources: gzip(Signed{payload, RSA signature})."""

from __future__ import annotations

import hashlib
import zlib
from collections.abc import Sequence

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.padding import PKCS1v15
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey, RSAPublicKey
from cryptography.hazmat.primitives.asymmetric.utils import Prehashed
from cryptography.hazmat.primitives.hashes import SHA512
from google.protobuf.message import DecodeError

from hexhub.errors import Malformed
from hexhub.formats.packages.inflate import inflate
from hexhub.formats.repository import registry_pb2 as pb

GZIP = 31  # zlib wbits for a gzip member, with no timestamp or file name in the header
RAW = -15  # zlib wbits for raw deflate
GZIP_HEAD = bytes.fromhex("1f8b0800000000000003")  # deflate, no flags, no timestamp, Unix
WINDOW = 32_768  # size of deflate's sliding window in bytes


class BadSignature(Malformed):
    """The envelope is well formed, but its RSA signature is missing or invalid."""


def sign(payload: bytes, key: RSAPrivateKey) -> bytes:
    """Sign with PKCS#1 v1.5 and SHA-512. The signature is deterministic."""
    return key.sign(payload, PKCS1v15(), SHA512())


def seal(payload: bytes, key: RSAPrivateKey) -> bytes:
    """Sign and gzip a registry payload. Every node produces identical bytes."""
    signed = pb.Signed(payload=payload, signature=sign(payload, key)).SerializeToString()
    deflate = zlib.compressobj(-1, zlib.DEFLATED, GZIP)
    return deflate.compress(signed) + deflate.flush()


def deflate_part(part: bytes, before: bytes) -> bytes:
    """Compress a part for `seal_parts`. The result is valid wherever the part follows `before`.

    Only the last WINDOW bytes of `before` matter.
    """
    deflate = zlib.compressobj(-1, zlib.DEFLATED, RAW, zdict=before[-WINDOW:])
    return deflate.compress(part) + deflate.flush(zlib.Z_FULL_FLUSH)


def seal_parts(parts: Sequence[tuple[bytes, bytes]], tail: bytes, key: RSAPrivateKey) -> bytes:
    """Sign and gzip a payload of precompressed parts and a tail.

    Each part is a pair of raw bytes and their `deflate_part` output. The result decompresses to the
    same bytes as the result of `seal`.
    """
    digest, size = hashlib.sha512(), len(tail)
    for part, _ in parts:
        digest.update(part)
        size += len(part)
    digest.update(tail)
    signature = key.sign(digest.digest(), PKCS1v15(), Prehashed(SHA512()))
    head = b"\x0a" + _varint(size)  # Signed: field 1 is the payload, field 2 the signature
    end = tail + b"\x12" + _varint(len(signature)) + signature
    check, whole = zlib.crc32(head), len(head) + size - len(tail) + len(end)
    for part, _ in parts:
        check = zlib.crc32(part, check)
    check = zlib.crc32(end, check)
    last = zlib.compressobj(-1, zlib.DEFLATED, RAW)
    return b"".join(
        (
            GZIP_HEAD,
            deflate_part(head, b""),
            *(compressed for _, compressed in parts),
            last.compress(end) + last.flush(),
            check.to_bytes(4, "little"),
            (whole & 0xFFFFFFFF).to_bytes(4, "little"),
        )
    )


def _varint(number: int) -> bytes:
    encoded = bytearray()
    while number > 0x7F:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)


def unseal(body: bytes, public_key: RSAPublicKey, *, size_max: int) -> bytes:
    """Decompress up to `size_max` bytes and return the verified payload. Raises Malformed."""
    signed = _decode(body, size_max)
    if not signed.HasField("payload"):
        raise Malformed("registry resource: not signed")
    if not signed.HasField("signature"):
        raise BadSignature("registry resource: not signed")
    try:
        public_key.verify(signed.signature, signed.payload, PKCS1v15(), SHA512())
    except InvalidSignature:
        raise BadSignature("registry resource: bad signature") from None
    return signed.payload


def read_unverified(body: bytes, *, size_max: int) -> bytes:
    """Return the payload without checking its signature. Raises Malformed."""
    return _decode(body, size_max).payload


def split(body: bytes, *, size_max: int) -> tuple[bytes, bytes]:
    """Return the unverified payload, and the envelope's other encoded fields. Raises Malformed."""
    signed = _decode(body, size_max)
    if not signed.HasField("payload"):
        raise Malformed("registry resource: not signed")
    payload = signed.payload
    signed.ClearField("payload")
    return payload, signed.SerializeToString()


def _decode(body: bytes, size_max: int) -> pb.Signed:
    try:
        return pb.Signed.FromString(_inflate(body, size_max))
    except DecodeError:
        raise Malformed("registry resource: not a signed message") from None


def _inflate(body: bytes, size_max: int) -> bytes:
    too_big = f"more than {size_max} bytes uncompressed"
    try:
        return b"".join(inflate([body], size_max=size_max, too_big=too_big))
    except Malformed as error:
        raise Malformed(f"registry resource: {error}") from None
