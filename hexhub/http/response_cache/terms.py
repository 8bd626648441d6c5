"""The terms under which a handler allows its response to be cached."""

from __future__ import annotations

import math

import msgspec

from hexhub.derived.change_counters import Stamp


class CacheTerms(msgspec.Struct, frozen=True, kw_only=True):
    """A response is valid while its stamp holds, and until the Unix time `until`.

    A request with an `Authorization` header also needs `Call.cache_grant` or
    `Call.ignores_credential`. `CachedResponse` documents the fields that it shares.
    """

    stamp: Stamp
    until: float | None = None
    counted: tuple[str, ...] = ()
    files: bool = False
    """Whether the file that holds the body is permanent."""
    validated_at: float | None = None
    renewed_by: int | None = None
    deadline: float = math.inf
    actor: str | None = None
