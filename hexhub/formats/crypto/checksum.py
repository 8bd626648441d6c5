"""SHA-256 of in-memory data, without releasing the GIL for small inputs."""

from __future__ import annotations

import hashlib
import mmap
from typing import TypeAlias

Buffer: TypeAlias = bytes | bytearray | memoryview | mmap.mmap

SMALL_MAX = 64 * 1024
"""Up to this many bytes, hashing is faster than reacquiring the GIL."""
PIECE = 2047
"""Above this size, hashlib releases the GIL."""


def sha256(*parts: Buffer) -> bytes:
    """Return the 32-byte digest of the concatenated parts."""
    digest = hashlib.sha256()
    for part in parts:
        if len(part) > SMALL_MAX:
            digest.update(part)
            continue
        with memoryview(part) as view:
            for start in range(0, len(view), PIECE):
                digest.update(view[start : start + PIECE])
    return digest.digest()
