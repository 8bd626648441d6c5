"""A batch of registry entries and tarballs in a complete mirror's export: a MessagePack array.

Each tarball follows its package's entry, which verifies it.
"""

from __future__ import annotations

from datetime import datetime
from typing import Annotated

import msgspec

from hexhub.errors import Malformed

FILES_MAX = 1000
USUAL_SIZE = 4 << 20
"""A batch ends with the file that reaches this size."""
SIZE_MAX = 64 << 20


class TransferredFile(msgspec.Struct, frozen=True, omit_defaults=True):
    """`at` is when the upstream last confirmed the file."""

    path: str
    body: bytes
    at: Annotated[datetime, msgspec.Meta(tz=True)]
    etag: str | None = None
    tls_only: bool = False


def encode(files: list[TransferredFile]) -> bytes:
    """Serialize a batch."""
    return msgspec.msgpack.encode(files)


def decode(data: bytes) -> list[TransferredFile]:
    """Parse a batch. Raises Malformed."""
    try:
        files = msgspec.msgpack.decode(data, type=list[TransferredFile])
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise Malformed(f"not a batch of mirror files: {error}") from None
    if len(files) > 2 * FILES_MAX or not all(1970 <= each.at.year < 9999 for each in files):
        raise Malformed("the batch has too many files, or an invalid time")
    return files
