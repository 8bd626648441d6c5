"""Registry sources: hosted packages, and the repository that merges them with the mirror."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class SignedResource:
    """A signed registry file and its strong ETag (quoted)."""

    body: bytes
    etag: str
