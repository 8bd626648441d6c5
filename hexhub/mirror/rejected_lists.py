"""Remembers rejected copies of `names` and `versions`, so that polls do not download them again."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta

from hexhub.errors import BadUpstreamResponse
from hexhub.mirror.cache_index import CacheIndex
from hexhub.mirror.upstream import Fetched

REMEMBERED_FOR = timedelta(minutes=30)
"""A proxy that corrupts a file may be repaired without a change of the ETag."""


@dataclass(frozen=True, slots=True)
class Rejection:
    """A rejected list, and the checksums of the cached lists at that time."""

    etag: str | None
    checksum: bytes
    reason: str
    compared_with: tuple[bytes | None, ...]
    until: datetime


class RejectedLists:
    def __init__(self, copies: CacheIndex, now: Callable[[], datetime]) -> None:
        self._copies = copies
        self._now = now
        self._rejections: dict[str, Rejection] = {}

    def add(self, path: str, fetched: Fetched, error: BadUpstreamResponse) -> None:
        """Record a rejection. It takes effect the second time, since a transfer may be damaged."""
        last = self._rejections.get(path)
        repeated = last is not None and last.checksum == fetched.checksum
        until = self._now() + (REMEMBERED_FOR if repeated else timedelta())
        self._rejections[path] = Rejection(
            fetched.etag, fetched.checksum, str(error), self._cached_lists(), until
        )

    def get(self, path: str) -> Rejection | None:
        """Return the rejection whose ETag the next request sends, if it would be repeated."""
        last = self._rejections.get(path)
        if last is None or last.etag is None or self._now() >= last.until:
            return None
        return last if last.compared_with == self._cached_lists() else None

    def discard(self, path: str) -> None:
        """Forget a rejection after the upstream sent a valid file."""
        self._rejections.pop(path, None)

    def _cached_lists(self) -> tuple[bytes | None, ...]:
        """The rollback check of `versions` depends on both cached lists."""
        rows = map(self._copies.get, ("names", "versions"))
        return tuple(row.checksum if row else None for row in rows)
