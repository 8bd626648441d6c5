"""Registry sources: hosted packages, the upstream mirror, and the merged repository."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class SignedResource:
    """A signed registry file and its strong ETag (quoted)."""

    body: bytes
    etag: str
