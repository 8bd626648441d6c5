"""Encodes and decodes manifests and pages."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator

import msgspec

from hexhub.backup import Header, InvalidBackup
from hexhub.backup.archive import read

FORMAT = 1
CHECKSUM_SIZE = 32


class DamagedManifest(InvalidBackup):
    """A manifest is truncated or corrupt, as opposed to unsupported."""


class Manifest(msgspec.Struct, frozen=True, kw_only=True):
    """One backup. `secret` is the encrypted root secret; `missing` makes it incomplete."""

    header: Header
    secret: bytes | None
    metadata: bytes
    pages: list[bytes]
    missing: list[bytes]
    omitted: int | None = None
    """The number of unreadable cached files. Releases before 0.9.0 did not record it."""


class Page(msgspec.Struct, frozen=True, array_like=True):
    """The concatenated checksums of consecutive table chunks, and of their objects."""

    chunks: bytes
    objects: bytes


class _Version(msgspec.Struct):
    format: int


class _Envelope(_Version):
    sha256: str
    backup: msgspec.Raw


def encode(manifest: Manifest) -> bytes:
    """Encode a manifest together with its checksum."""
    body = msgspec.json.encode(manifest)
    return msgspec.json.encode(
        _Envelope(FORMAT, hashlib.sha256(body).hexdigest(), msgspec.Raw(body))
    )


def decode(name: str, data: bytes) -> Manifest:
    """Decode a manifest. Raises InvalidBackup if it is damaged or from a newer release."""
    try:
        if msgspec.json.decode(data, type=_Version).format != FORMAT:
            raise InvalidBackup(f"{name} is from a newer HexHub")
        envelope = msgspec.json.decode(data, type=_Envelope)
        if hashlib.sha256(bytes(envelope.backup)).hexdigest() != envelope.sha256:
            raise DamagedManifest(f"{name} does not match its checksum")
        manifest = msgspec.json.decode(envelope.backup, type=Manifest)
    except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
        raise DamagedManifest(f"{name} cannot be read: {error}") from None
    try:
        read.check_supported(manifest.header)
    except InvalidBackup as error:
        raise InvalidBackup(f"{name}: {error}") from None
    return manifest


def split_checksums(joined: bytes) -> Iterator[bytes]:
    """Split concatenated checksums."""
    return (joined[at : at + CHECKSUM_SIZE] for at in range(0, len(joined), CHECKSUM_SIZE))
