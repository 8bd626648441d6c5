"""Online compaction of the state file.

LMDB reuses free pages but never shrinks its file. A snapshot has no free pages, so it is copied and
verified in the background, catches up from the log a few entries per tick, and replaces the state
atomically. A failure leaves the state unchanged.
"""

from __future__ import annotations

import logging

from cluster.consensus.journal import Journal
from cluster.consensus.message_filter import REGULAR
from cluster.consensus.snapshots import Meta, Snapshots
from cluster.errors import ClusterError
from cluster.storage.state import Generation, State

log = logging.getLogger("cluster.compaction")

ENTRIES_PER_STEP = 256
BYTES_PER_STEP = 1 << 20
SPARE_BYTES = 64 << 20
GENERATION_OFFSET = 2
"""Generation offset for compaction. Offset 1 is reserved for an incoming snapshot."""


def should_compact(used: int, needed: int) -> bool:
    """Whether the state file has enough free pages to justify compaction."""
    return used - needed > max(SPARE_BYTES, needed)


def read_batch(journal: Journal, start: int, count: int) -> list[tuple[int, int, bytes | None]]:
    """Read up to `count` entries as (index, term, commands), to replay them in one transaction."""
    return [
        (index, term, entry[1:] if entry[:1] == REGULAR else None)
        for entry, index, term in journal.read_entries(start, count, BYTES_PER_STEP)
    ]


class Compaction:
    """A compaction in progress. Everything but the copy happens on the tick thread."""

    def __init__(self, state: State, journal: Journal, snapshots: Snapshots, meta: Meta) -> None:
        self._state = state
        self._journal = journal
        self._began_in = state.generation
        self._rows: Generation | None = None
        self._failed = False
        snapshots.run_in_background(lambda: self._copy(snapshots, meta))

    def _copy(self, snapshots: Snapshots, meta: Meta) -> None:
        try:
            self._rows = snapshots.prepare_rows(meta, ahead=GENERATION_OFFSET)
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
            rows.replay(read_batch(self._journal, start, count))

    def close(self) -> None:
        """Delete the unfinished copy. The background thread must have finished."""
        if self._rows is not None:
            self._rows.discard()
            self._rows = None
            self._failed = True
