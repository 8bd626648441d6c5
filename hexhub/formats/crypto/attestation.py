"""Build provenance attestations: in-toto statements in a DSSE envelope.

The formats are in-toto Statement v1, SLSA Provenance v1 and DSSE, so third-party tools can verify
them. The hub signs them with its registry key.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
from typing import Any
from urllib.parse import unquote

import msgspec
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.padding import PKCS1v15
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey, RSAPublicKey
from cryptography.hazmat.primitives.hashes import SHA256

from hexhub.errors import Malformed
from hexhub.formats.crypto import signing_key

PAYLOAD_TYPE = "application/vnd.in-toto+json"
STATEMENT = "https://in-toto.io/Statement/v1"
PREDICATE = "https://slsa.dev/provenance/v1"


class Signature(msgspec.Struct, frozen=True):
    sig: str
    keyid: str = ""


class Envelope(msgspec.Struct, frozen=True, rename="camel"):
    """DSSE: the signatures cover the type and the payload, not this JSON."""

    payload_type: str
    payload: str
    signatures: tuple[Signature, ...]


def encode_statement(name: str, checksum: bytes, predicate: dict[str, Any]) -> bytes:
    """Deterministically encode an in-toto statement about the file with this name and SHA-256."""
    document = {
        "_type": STATEMENT,
        "subject": [{"name": name, "digest": {"sha256": checksum.hex()}}],
        "predicateType": PREDICATE,
        "predicate": predicate,
    }
    return msgspec.json.encode(document, order="sorted")


def sign(payload: bytes, key: RSAPrivateKey) -> Envelope:
    """Sign a statement and wrap it in a DSSE envelope."""
    signature = key.sign(_pre_auth_encoding(payload), PKCS1v15(), SHA256())
    return Envelope(
        PAYLOAD_TYPE,
        base64.b64encode(payload).decode(),
        (Signature(base64.b64encode(signature).decode(), signing_key.fingerprint(key)),),
    )


def verify(body: bytes, key: RSAPublicKey) -> dict[str, Any]:
    """Verify a DSSE envelope and return its provenance statement. Raises Malformed."""
    try:
        envelope = msgspec.json.decode(body, type=Envelope)
        payload = base64.b64decode(envelope.payload, validate=True)
        signatures = [base64.b64decode(each.sig, validate=True) for each in envelope.signatures]
    except (msgspec.DecodeError, binascii.Error, ValueError) as error:
        raise Malformed("provenance: invalid DSSE envelope") from error
    if envelope.payload_type != PAYLOAD_TYPE or not any(
        _is_signed(payload, signature, key) for signature in signatures
    ):
        raise Malformed("provenance: not signed by this hub")
    try:
        found = msgspec.json.decode(payload, type=dict[str, Any])
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        raise Malformed("provenance: the statement is not a JSON object") from error
    if found.get("_type") != STATEMENT or found.get("predicateType") != PREDICATE:
        raise Malformed("provenance: not a SLSA provenance statement")
    return found


def key_id(body: bytes) -> str:
    """Return the fingerprint that an envelope names, without verifying it. Raises Malformed."""
    try:
        return msgspec.json.decode(body, type=Envelope).signatures[0].keyid
    except (msgspec.DecodeError, ValueError, IndexError, RecursionError) as error:
        raise Malformed("provenance: invalid DSSE envelope") from error


def has_subject(found: dict[str, Any], checksum: bytes) -> bool:
    """Whether a subject of the statement has this SHA-256 digest."""
    subjects = found.get("subject")
    return isinstance(subjects, list) and any(
        isinstance(each, dict) and each.get("digest") == {"sha256": checksum.hex()}
        for each in subjects
    )


def is_equivalent(first: dict[str, Any], second: dict[str, Any]) -> bool:
    """Whether two statements attest the same facts.

    Users archive statements, so this must accept the form that every earlier release signed.
    """
    return _normalize(first) == _normalize(second)


def _normalize(statement: dict[str, Any]) -> dict[str, Any]:
    """Decode the subjects' package URLs, in which 0.1.0 escaped more characters."""
    subjects = statement.get("subject")
    if not isinstance(subjects, list):
        return statement
    decoded = [
        each | {"name": unquote(each["name"])}
        if isinstance(each, dict) and isinstance(each.get("name"), str)
        else each
        for each in subjects
    ]
    return statement | {"subject": decoded}


def file_checksum(data: bytes) -> bytes:
    """Return the SHA-256 digest of a file's content."""
    return hashlib.sha256(data).digest()


def _is_signed(payload: bytes, signature: bytes, key: RSAPublicKey) -> bool:
    try:
        key.verify(signature, _pre_auth_encoding(payload), PKCS1v15(), SHA256())
    except InvalidSignature:
        return False
    return True


def _pre_auth_encoding(payload: bytes) -> bytes:
    """DSSE's pre-authentication encoding."""
    kind = PAYLOAD_TYPE.encode()
    return b"DSSEv1 %d %s %d %s" % (len(kind), kind, len(payload), payload)
