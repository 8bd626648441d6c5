"""Tracks the signed files that this node rejects, so that a rejection is visible and can end.

Producers do not keep their files monotonic: `mix hex.registry build` lowers a date when a release
is withdrawn. An apparent rollback is therefore accepted once the upstream has insisted on it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime, timedelta

import msgspec
import structlog

from hexhub.errors import BadUpstreamResponse, SignatureFailure
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.failures import Failures, Rejection
from hexhub.mirror.client.response_body import Fetched
from hexhub.mirror.signatures.trust import (
    Trust,
)
from hexhub.mirror.signatures.verification import RolledBack, Unretired
from hexhub.schema import PUBLIC, CachedFile

REMEMBERED_FOR = timedelta(minutes=30)
"""A proxy that corrupts a file may be repaired without a change of the ETag."""
REPORTED_AFTER = timedelta(minutes=10)
ACCEPTED_AFTER = timedelta(hours=1)
PUBLIC_ACCEPTED_AFTER = timedelta(hours=24)
"""hex.pm never lowers a date, so a rollback of the public upstream is probably a stale proxy."""
LISTS = ("names", "versions")


class Rejections:
    def __init__(
        self, index: CacheIndex, failures: Failures, trust: Trust, now: Callable[[], datetime]
    ) -> None:
        self._index = index
        self._trust = trust
        self._now = now
        self._failures = failures

    def add(self, path: str, fetched: Fetched, error: BadUpstreamResponse) -> None:
        """Record a rejected download."""
        now, last = self._now(), self._failures.get(path).rejection
        is_rollback = isinstance(error, RolledBack)
        if last is not None and is_rollback != (last.accepted_at is not None):
            last = None
        first_at = last.first_at if last else now
        if is_rollback and (row := self._index.get(path)) is not None:
            # The row carries the period across restarts, and to whichever member fetches next.
            first_at = row.rejected_at or now
            if row.rejected_at is None:
                self._index.put(msgspec.structs.replace(row, rejected_at=now))
        accepted_at = first_at + self._period(error) if is_rollback else None
        # One transfer may have been damaged, so only a repeated result saves the next download.
        is_repeated = path in LISTS and last is not None and last.checksum == fetched.checksum
        download_at = now + (REMEMBERED_FOR if is_repeated else timedelta())
        self._failures.record(path).rejection = Rejection(
            path,
            first_at,
            now,
            str(error),
            accepted_at,
            fetched.etag,
            fetched.checksum,
            self._conditions(),
            min(download_at, accepted_at or download_at),
            (error.next_step, error.cause) if isinstance(error, SignatureFailure) else None,
        )

    def _period(self, error: BadUpstreamResponse) -> timedelta:
        is_expected = self._index.upstream != PUBLIC or isinstance(error, Unretired)
        return ACCEPTED_AFTER if is_expected else PUBLIC_ACCEPTED_AFTER

    @contextmanager
    def accepting_lasting_rollback(self, path: str) -> Iterator[None]:
        """Suppress RolledBack if the upstream has served nothing else for the whole period."""
        try:
            yield
        except RolledBack as error:
            row, last = self._index.get(path), self._failures.get(path).rejection
            since = last.first_at if last is not None and last.accepted_at else None
            since = row.rejected_at if row is not None else since
            if since is None or self._now() < since + self._period(error):
                raise
            structlog.get_logger().warning(
                "accepting a lasting upstream rollback", path=path, reason=str(error)
            )

    def unchanged(self, path: str) -> Rejection | None:
        """Return the rejection whose ETag the next request sends, if it would be repeated."""
        last = self._failures.get(path).rejection
        if last is None or last.etag is None or self._now() >= last.download_at:
            return None
        return last if last.compared_with == self._conditions() else None

    def repeat(self, rejection: Rejection) -> BadUpstreamResponse:
        """Record that the upstream still has a rejected file, and return the error to raise."""
        rejection.last_at = self._now()
        if rejection.signature_failure is not None:
            return SignatureFailure(*rejection.signature_failure)
        return BadUpstreamResponse(rejection.reason)

    def end(self, row: CachedFile, checked_at: datetime) -> None:
        """End a rejection, because the upstream served a valid file."""
        since = max(filter(None, (row.rejected_at, row.contradicted_at)), default=None)
        if since is not None and since < checked_at and self._index.get(row.path) == row:
            self._index.put(
                msgspec.structs.replace(
                    row, rejected_at=None, contradicted=(), contradicted_at=None
                )
            )

    def lasting(self) -> list[Rejection]:
        """Return the rejections that are more than a passing CDN lag, and recent, by path."""
        since = self._now() - PUBLIC_ACCEPTED_AFTER
        found = (
            each
            for each in filter(None, (one.rejection for one in self._failures.by_path.values()))
            if each.last_at - each.first_at >= REPORTED_AFTER and each.last_at > since
        )
        return sorted(found, key=lambda each: each.path)

    def _conditions(self) -> tuple[object, ...]:
        checksums = (row.checksum if row else None for row in map(self._index.get, LISTS))
        lists = self._trust.lists
        return (*checksums, self._trust.mode, lists and lists.identity)
