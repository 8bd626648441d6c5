"""Online compaction of the state file.

LMDB reuses free pages but never shrinks its file. A snapshot has no free pages, so it is copied in
the background, catches up from the log a few entries per tick, and replaces the state atomically.
A failure leaves the state unchanged.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

from cluster.disk import Generation, State
from cluster.errors import ClusterError
from cluster.journal import Journal
from cluster.message_filter import REGULAR

log = logging.getLogger(__name__)

ENTRIES_PER_STEP = 256
BYTES_PER_STEP = 1 << 20
SPARE_BYTES = 64 << 20
GENERATION_OFFSET = 2
"""Generation offset for compaction. Offset 1 is reserved for an incoming snapshot."""


class BackgroundRunner(Protocol):
    """Runs work outside the tick thread."""

    def __call__(self, work: Callable[[], None]) -> None: ...


def should_compact(used: int, needed: int) -> bool:
    """Whether the state file has enough free pages to justify compaction."""
    return used - needed > max(SPARE_BYTES, needed)


class Compaction:
    """A compaction in progress. Everything but the copy happens on the tick thread."""

    def __init__(
        self, state: State, journal: Journal, snapshot: Path, beside: BackgroundRunner
    ) -> None:
        self._state = state
        self._journal = journal
        self._snapshot = snapshot
        self._began_in = state.generation
        self._rows: Generation | None = None
        self._failed = False
        beside(self._copy)

    def _copy(self) -> None:
        try:
            self._rows = self._state.prepare(self._snapshot, ahead=GENERATION_OFFSET)
        except (ClusterError, OSError) as error:
            log.warning("compaction failed: %s", error)
            self._failed = True

    def step(self, *, may_end: bool) -> bool | None:
        """Advance the compaction. Returns True when done, False when aborted, otherwise None."""
        if self._failed:
            return False
        rows = self._rows
        if rows is None:
            return None
        start = rows.applied[0] + 1
        if self._state.generation != self._began_in or start < self._journal.first_index:
            self.close()  # the rows were replaced, or there is a newer snapshot
            return False
        try:
            self._replay(rows, start)
        except ClusterError as error:
            log.warning("compaction failed: %s", error)
            self.close()
            return False
        if rows.applied != self._state.applied or not may_end:
            return None
        self._rows = None
        self._state.switch(rows)
        return True

    def _replay(self, rows: Generation, start: int) -> None:
        count = min(self._state.applied[0] + 1 - start, ENTRIES_PER_STEP)
        if count > 0:
            entries = self._journal.read_entries(start, count, BYTES_PER_STEP)
            rows.replay(
                (index, term, entry[1:] if entry[:1] == REGULAR else None)
                for entry, index, term in entries
            )

    def close(self) -> None:
        """Delete the unfinished copy. The background thread must have finished."""
        if self._rows is not None:
            self._rows.discard()
            self._rows = None
            self._failed = True
