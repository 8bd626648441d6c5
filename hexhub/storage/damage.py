"""Tracks the objects that are known to be missing or corrupt."""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal, TypeAlias

from hexhub.errors import Unavailable

Problem: TypeAlias = Literal["missing", "corrupt"]


class Damaged(Unavailable):
    """A referenced object is missing or does not match its checksum."""


class Damage:
    """The damaged objects of one storage. Storage threads and the event loop both update it."""

    def __init__(self) -> None:
        self._problems: dict[bytes, Problem] = {}
        self.unreadable: set[bytes] = set()
        """The corrupt objects whose content may be intact."""
        self.unreadable_replaced = 0
        self.repaired = 0
        self.on_corrupt: Callable[[], object] = lambda: None
        """Called from any thread when another object is found corrupt."""

    def __len__(self) -> int:
        return len(self._problems)

    def __contains__(self, checksum: object) -> bool:
        return checksum in self._problems

    @property
    def missing(self) -> int:
        """The number of objects recorded as missing."""
        return list(self._problems.values()).count("missing")

    def is_corrupt(self, checksum: bytes) -> bool:
        """Whether the object is recorded as corrupt."""
        return self._problems.get(checksum) == "corrupt"

    def snapshot(self) -> dict[bytes, Problem]:
        """Return a copy of the recorded problems, by object checksum."""
        return self._problems.copy()

    def record(self, checksum: bytes, problem: Problem) -> None:
        """Record an object as missing or corrupt."""
        if problem == "missing":
            self.unreadable.discard(checksum)
        was_corrupt = self.is_corrupt(checksum)
        self._problems[checksum] = problem
        if problem == "corrupt" and not was_corrupt:
            self.on_corrupt()

    def record_unreadable(self, checksum: bytes) -> None:
        """Record an object that needs the same repair as a corrupt one."""
        self.unreadable.add(checksum)
        self.record(checksum, "corrupt")

    def mark_intact(self, checksum: bytes) -> None:
        """Record that the stored object matches its checksum."""
        self.unreadable.discard(checksum)
        if self._problems.pop(checksum, None) is not None:
            self.repaired += 1

    def mark_present(self, checksum: bytes) -> None:
        """Record that the object exists. A corrupt object stays damaged."""
        if self._problems.get(checksum) == "missing":
            self.mark_intact(checksum)

    def discard(self, checksum: bytes) -> None:
        """Stop tracking an object that was deleted or is no longer referenced."""
        self.unreadable.discard(checksum)
        self._problems.pop(checksum, None)
