"""Holds one record for each path whose last fetch or read failed on this node."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta

from hexhub.errors import (
    HubError,
)
from hexhub.schema import CachedFile

FAILED_FOR = timedelta(seconds=5)
"""How long a failure is cached."""
REMEMBERED_MAX = 20_000


@dataclass(slots=True)
class Rejection:
    """An uninterrupted series of rejected responses for a path."""

    path: str
    first_at: datetime
    last_at: datetime
    reason: str
    accepted_at: datetime | None
    """When the rollback is accepted; None for a file that fails verification."""
    etag: str | None
    checksum: bytes
    compared_with: tuple[object, ...]
    """The state on which the result depends: the cached lists, the key lists and the mode."""
    download_at: datetime
    """Until then, a rejected list is requested conditionally."""
    signature_failure: tuple[str, str] | None
    """The next step and the cause, if the signature was bad."""

    @property
    def is_signature_failure(self) -> bool:
        """Whether the file failed its signature."""
        return self.signature_failure is not None


@dataclass(frozen=True, slots=True)
class BadSignature:
    since: datetime
    hides_changes: bool
    next_step: str
    cause: str


@dataclass(slots=True)
class Failure:
    absent_until: datetime | None = None
    """The end of a cached 404."""
    is_denied: bool = False
    """Whether that response was a 403, which a web filter also sends."""
    error: tuple[datetime, HubError] | None = None
    """The end of any other cached failure, and its error."""
    is_unreadable: bool = False
    """Whether the next fetch must download and store the file again."""
    unstored: CachedFile | None = None
    """A verified download that storage refused."""
    rejection: Rejection | None = None
    signature: BadSignature | None = None


class Failures:
    def __init__(self, now: Callable[[], datetime]) -> None:
        self._now = now
        self.by_path: dict[str, Failure] = {}
        self._with_errors: deque[Failure] = deque()

    def get(self, path: str) -> Failure:
        """Return a path's record, or an empty one that is not retained."""
        return self.by_path.get(path) or Failure()

    def record(self, path: str) -> Failure:
        """Return a path's record, to add a failure to it. The oldest one makes room."""
        found = self.by_path[path] = self.by_path.pop(path, Failure())
        if len(self.by_path) > REMEMBERED_MAX:
            del self.by_path[next(iter(self.by_path))]
        return found

    def discard(self, path: str) -> None:
        """Forget the failures of a path that was evicted or imported."""
        self.by_path.pop(path, None)

    def end(self, path: str) -> None:
        """Forget the failures that any validation ends.

        A 304 does not restore an object, and another member's copy may predate a bad signature.
        """
        if (old := self.by_path.pop(path, None)) and (old.is_unreadable or old.signature):
            self.by_path[path] = Failure(is_unreadable=old.is_unreadable, signature=old.signature)

    def was_missing(self, path: str) -> bool:
        """Whether the last request for a path returned 404, however long ago."""
        return self.get(path).absent_until is not None

    def is_missing(self, path: str) -> bool:
        """Whether the upstream recently returned 404 for a path."""
        until = self.get(path).absent_until
        return until is not None and self._now() < until

    def add_error(self, path: str, error: HubError) -> None:
        """Cache an error for a few seconds."""
        now, earlier = self._now(), self._with_errors
        # A traceback retains its request. In an outage, every requested entry has one.
        while earlier and (earlier[0].error is None or earlier[0].error[0] <= now):
            earlier.popleft().error = None
        failure = self.record(path)
        failure.error = (now + FAILED_FOR, error)
        earlier.append(failure)

    def error(self, path: str) -> HubError | None:
        """Return a path's cached error."""
        found = self.get(path).error
        return found[1] if found is not None and self._now() < found[0] else None

    def describe(self, path: str) -> str:
        """Return why a revalidation has just failed."""
        if (error := self.error(path)) is not None:
            return str(error).removeprefix(f"{path}: ")
        if self.is_missing(path):
            return f"the upstream returned {403 if self.get(path).is_denied else 404}"
        return "the request failed, or was not answered in time"

    def clear_error(self, path: str) -> None:
        """Let the next request for a path retry."""
        self.get(path).error = None

    def clear_errors(self) -> None:
        """Let the next request for any path retry."""
        for each in self.by_path.values():
            each.error = None
