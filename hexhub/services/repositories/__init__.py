"""Registry sources: hosted packages, and the repository that merges them with the mirror."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime


@dataclass(frozen=True, slots=True)
class SignedResource:
    """A signed registry file and its strong ETag (quoted)."""

    body: bytes
    etag: str
    until: datetime | None = None
    """When a release that it omits leaves its cooldown."""
