"""Measures an offline hub against the lists of the complete mirror that it imports."""

from __future__ import annotations

import asyncio
import shlex
from bisect import bisect_left
from dataclasses import asdict, dataclass, field
from datetime import datetime, timedelta
from heapq import nlargest
from itertools import pairwise

from hexhub.domain.operations import mirror_transfers
from hexhub.domain.operations.mirror_transfers import TransferState
from hexhub.formats.repository.transfer_batch import OTHER_FILES, RANGE
from hexhub.formats.text.plurals import pluralize
from hexhub.formats.text.times import format_time
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.offline_fill import OfflineFill
from hexhub.mirror.cache.rejections import LISTS
from hexhub.mirror.cache.totals import CacheTotals
from hexhub.mirror.complete.coverage import Coverage
from hexhub.mirror.complete.gaps import INSTALLERS, Cause
from hexhub.mirror.complete.imported_gaps import ImportedGapFinder
from hexhub.runtime.task_runner import Task
from hexhub.schema import NamedUpstream

RUN_EVERY_S = 10.0
WAIT_S = 2.0
IMPORT_PAUSE = timedelta(seconds=30)
RESENT_MAX = 100
"""An operator carries the command across the gap, perhaps on paper."""
FORMAT_OPTION = ["--format", "4"]
"""The connected hub is upgraded last, and 0.12.0 writes format 3 without this."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TransferStatus:
    """`files` are listed. `command` closes the `gaps`, and replaces the `missing` transfers."""

    created_at: datetime | None = None
    summary: str | None = None
    missing: list[str] = field(default_factory=list)
    is_comparing: bool = False
    files: int = 0
    gaps: int = 0
    unconfirmed: int = 0
    excluded: int = 0
    command: str | None = None

    def as_json(self) -> dict[str, object]:
        """Serialize the status for the admin API."""
        return asdict(self)


@dataclass(eq=False)
class ImportedMirror:
    _index: CacheIndex
    _cache: FileCache
    _totals: CacheTotals
    _offline: OfflineFill
    _finder: ImportedGapFinder
    coverage: Coverage
    batch_at: datetime | None = None
    """When this node last imported a batch."""
    _lacks_lists: bool = False
    _running: set[asyncio.Task[bool]] = field(default_factory=set)

    def task(self) -> Task:
        """Return the task of every node."""
        return Task("mirror_transfer_gaps", self._update_when_idle, RUN_EVERY_S, initial_delay_s=0)

    async def _update_when_idle(self) -> None:
        """A comparison during an import would examine each package again and again."""
        if self.batch_at is None or abs(self._cache.now() - self.batch_at) > IMPORT_PAUSE:
            await self.update()

    async def update(self) -> bool:
        """Compare the packages that changed. Return False unless this is an offline importer."""
        if not self._offline.is_offline or (state := self._state()) is None:
            return False
        finder, newest = self._finder, state.newest
        # An ordinary export brings newer lists, but names no exceptions.
        has_exceptions = newest.format > 3 and self._lists_at() == newest.created_at
        basis = newest.created_at, has_exceptions or bool(state.missing)
        if basis != (finder.transfer_at, finder.is_strict):
            finder.transfer_at, finder.is_strict = basis
            self.coverage.recheck()
        await self._totals.read()  # first, because the comparison uses its groups
        await self.coverage.update()
        self._lacks_lists = not self.coverage.is_known
        return True

    async def current(self) -> TransferStatus:
        """Like `status`, after a short wait for the comparison."""
        self._running.add(task := asyncio.create_task(self.update()))
        task.add_done_callback(self._running.discard)
        await asyncio.wait([task], timeout=WAIT_S)  # canceling it would lose its list of changes
        if task.done():
            task.result()
        return self.status(is_behind=not task.done())

    def close(self) -> None:
        """Stop the comparison."""
        self.coverage.close()
        for task in self._running:
            task.cancel()

    def _state(self) -> TransferState | None:
        with self._index.store.view() as view:
            return mirror_transfers.state(view)

    def _lists_at(self) -> datetime | None:
        rows = list(filter(None, map(self._index.get, LISTS)))
        validated_at = self._cache.freshness.validated_at
        return min(map(validated_at, rows)) if len(rows) == len(LISTS) else None

    def status(self, *, is_behind: bool = False) -> TransferStatus:
        """Return the result of the last comparison."""
        if (state := self._state()) is None:
            return TransferStatus()
        coverage, lists_at, text = (
            self.coverage,
            self._lists_at(),
            state.describe(self._cache.now()),
        )
        is_comparing, files, unconfirmed, gaps, excluded = False, 0, 0, 0, 0
        if not self._offline.is_offline:
            pass  # it downloads the files that it lacks
        elif is_comparing := is_behind or not (coverage.is_known or self._lacks_lists):
            text += "; the cache is being compared with its lists"
        elif lists_at is None or not coverage.is_known:
            gaps, text = len(LISTS), f"{text}; its lists are evicted, unreadable or not trusted"
        else:
            files, (unconfirmed, gaps, excluded) = (
                coverage.files,
                (coverage.missing[e] for e in Cause),
            )
            text += f"; complete as of {format_time(lists_at)}"
            if count := unconfirmed + gaps + excluded:
                text += f", except {pluralize(count, 'file')}"
                text += f" ({pluralize(gaps, 'gap')})"
        return TransferStatus(
            created_at=state.newest.created_at,
            summary=text,
            missing=state.missing,
            is_comparing=is_comparing,
            files=files,
            gaps=gaps,
            unconfirmed=unconfirmed,
            excluded=excluded,
            command=self._command(state) if gaps or state.missing else None,
        )

    def _command(self, state: TransferState) -> str:
        """Return an export that has the changes since the last whole transfer, and the gaps."""
        names, newest, base = self.coverage.failed_packages(), state.newest, state.base
        words = ["hexhub", "mirror", "export", f"resend-{newest.id[:8]}.tar"]
        with self._index.store.view() as view:
            words += (word for row in view.scan(NamedUpstream) for word in ("--upstream", row.name))
        # A later export with the base's name has overwritten the base's index.
        later = state.missing + [newest.name] * (bool(state.missing) and newest != base)
        if base is None or later.count(base.name) > state.is_base_partial:
            return shlex.join([*words, *FORMAT_OPTION])
        words += ["--since", f"{base.name}.index"]
        if len(names) > RESENT_MAX:  # a skipped transfer's packages are exported anyway
            is_skipped = state.missing and not state.is_base_partial
            names = [] if is_skipped else as_ranges(names, self.coverage.listed_packages())
        if state.is_base_partial:
            words += FORMAT_OPTION * (base.format == 3)
            names += [OTHER_FILES] * (not base.is_intact)
        return shlex.join(words + ["--resend", ",".join(names)] * bool(names))


def as_ranges(names: list[str], listed: list[str]) -> list[str]:
    """Cover sorted names with few ranges, which have as few of the other `listed` ones as possible."""
    packages = [each for each in names if each != INSTALLERS]
    places = [bisect_left(listed, each) for each in packages]
    distances = ((b - a, at) for at, (a, b) in enumerate(pairwise(places), 1) if b - a > 1)
    cuts = [0, *sorted(at for _, at in nlargest(RESENT_MAX - 2, distances)), len(packages)]
    ends = (dict.fromkeys((packages[start], packages[end - 1])) for start, end in pairwise(cuts))
    return [*map(RANGE.join, ends), *(each for each in names if each == INSTALLERS)]
