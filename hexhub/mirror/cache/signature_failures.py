"""Tracks the registry files whose current upstream version fails its signature.

Unlike an outage, this does not end by itself, and the cached copy hides every later advisory. The
row of a cached file records the failure, so that it applies on all members and after a restart.

An upstream hub still serves valid files during its own failure, and reports it in a header.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime, timedelta

import msgspec

from hexhub.errors import ReportedSignatureFailure, SignatureFailure
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.failures import BadSignature, Failures
from hexhub.mirror.signatures.trust import Trust
from hexhub.schema import CachedFile

TOLERATED_FOR = timedelta(minutes=5)


class SignatureFailures:
    def __init__(
        self,
        index: CacheIndex,
        failures: Failures,
        trust: Trust,
        validated_at: Callable[[CachedFile], datetime],
        now: Callable[[], datetime],
    ) -> None:
        self._index = index
        self._trust = trust
        self._validated_at = validated_at
        self._now = now
        self._failures = failures

    def add(self, path: str, error: SignatureFailure) -> None:
        """Record a rejected download. Only the first of a series is replicated."""
        since = self._own_since(path) or self._now()
        self._failures.record(path).signature = BadSignature(
            since, error.hides_changes, error.next_step, error.cause
        )
        if (row := self._index.get(path)) is not None and row.signature_failed_at != since:
            self._index.put(msgspec.structs.replace(row, signature_failed_at=since))

    def end(self, path: str, checked_at: datetime) -> None:
        """End a failure, unless it began after the upstream served a valid file."""
        if not self._failures.get(path).signature and path not in self._index.failing:
            return
        row = self._index.get(path)
        if row is not None and row.signature_failed_at is not None:
            if checked_at < row.signature_failed_at:
                return
            self._index.put(msgspec.structs.replace(row, signature_failed_at=None))
        self._failures.get(path).signature = None

    def follow_report(self, row: CachedFile, *, is_reported: bool) -> CachedFile:
        """Record whether an upstream hub reports a failure for a valid file, and return its row."""
        if is_reported == (row.failure_reported_at is not None):
            return row
        current = self._index.get(row.path)
        if current is None or current.checksum != row.checksum:
            return row
        at = self._now() if is_reported else None
        self._index.put(row := msgspec.structs.replace(current, failure_reported_at=at))
        return row

    def since(self, path: str) -> datetime | None:
        """Return when a file's failure began; None if it has none."""
        if (reported_at := self._reported_at(path)) is not None:
            return reported_at - TOLERATED_FOR  # a hub reports a failure only after that time
        return self._own_since(path)

    def error(self, path: str) -> SignatureFailure:
        """Return the cause and the next step of a file's failure."""
        if self._own_since(path) is None:
            return ReportedSignatureFailure()
        if (seen := self._failures.get(path).signature) is None:  # another member saw it
            return SignatureFailure(self._trust.next_step)
        return SignatureFailure(seen.next_step, seen.cause)

    def _reported_at(self, path: str) -> datetime | None:
        return row.failure_reported_at if (row := self._index.get(path)) else None

    def _own_since(self, path: str) -> datetime | None:
        if (row := self._index.get(path)) is None:
            return seen.since if (seen := self._failures.get(path).signature) else None
        at = row.signature_failed_at
        return at if at is not None and at >= self._validated_at(row) else None

    def hides_changes(self, path: str) -> bool:
        """Whether the rejected version of a cached file has other content."""
        seen = self._failures.get(path).signature
        return seen is not None and seen.hides_changes and self.since(path) is not None

    def prevents_check(self, path: str) -> bool:
        """Whether a file's failure may have hidden a change for more than five minutes.

        The time counts from the last valid response, because an idle hub notices a failure late.
        """
        row = self._index.get(path)
        if row is not None and row.failure_reported_at is not None:
            return True
        if (row and row.signature_failed_at is None) or (since := self._own_since(path)) is None:
            return False
        return self._now() - (self._validated_at(row) if row else since) >= TOLERATED_FOR

    def current(self) -> dict[str, datetime]:
        """Return the start of each failure, by path."""
        seen = (path for path, each in self._failures.by_path.items() if each.signature)
        paths = self._index.failing.union(seen)
        return {path: since for path in sorted(paths) if (since := self.since(path))}

    def lasting(self) -> dict[str, datetime]:
        """Like `current`, for the failures that were first seen at least five minutes ago."""
        latest = self._now() - TOLERATED_FOR
        return {path: since for path, since in self.current().items() if since <= latest}
