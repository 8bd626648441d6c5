"""Maintains the sums of the listed and missing files, and the queue of incomplete packages.

Every package is examined once after a start, and then only when its list entry or a row changes.
"""

from __future__ import annotations

import asyncio
from collections import Counter, OrderedDict
from collections.abc import AsyncIterator, Callable, Collection
from datetime import datetime, timedelta

import msgspec

from cluster import Change
from hexhub.derived import table_scans
from hexhub.derived.active_rules import ActiveRules
from hexhub.formats.repository.resource_path import entry_path
from hexhub.mirror.background_downloads.queue import Priority
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.complete.gaps import INSTALLERS, Cause, Gap, GapFinder, PackageGaps
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.mirror.signatures.list_entries import ListEntries
from hexhub.schema import AbsentFile, CachedFileUse, FillFailure

RECHECK_EVERY = timedelta(hours=1)
"""For the incomplete packages. A rule can expire without a change of any row."""
BATCH_PACKAGES = 20


class _Incomplete(msgspec.Struct, frozen=True, gc=False):
    pending: int
    failed: int
    excluded: int
    pending_tarballs: int
    retry_at: datetime | None
    failed_since: datetime | None


class Coverage:
    def __init__(
        self,
        index: CacheIndex,
        files: VerifiedFiles,
        finder: GapFinder,
        names: PrivateNames,
        rules: ActiveRules,
        now: Callable[[], datetime],
    ) -> None:
        self._index = index
        self._files = files
        self._finder = finder
        self._now = now
        self._revision: Callable[[], object] = lambda: (
            names.changes,
            rules.changes,
        )
        self._lock = asyncio.Lock()
        self.changed = asyncio.Event()
        """Set when `update` has work."""
        self.has_work = asyncio.Event()
        """Set when a package enters the queue."""
        self.running: set[str] = set()
        """The packages that the fill works on. It examines each afterward."""
        self.reset()
        index.watchers.append(self._note_file)
        self.close = index.store.subscribe(self._note_rows)

    def reset(self) -> None:
        """Discard everything, so that the next update examines every package."""
        self._versions: ListEntries | None = None
        self._dirty: set[str] = set()
        self._listed: dict[str, int] = {}
        self._incomplete: dict[str, _Incomplete] = {}
        self._queues = {each: OrderedDict[str, None]() for each in Priority if each.is_fill}
        self._rechecked: tuple[object, datetime] = (self._revision(), self._now())
        self.files = 0
        """The number of files that the upstream lists."""
        self.missing: Counter[Cause] = Counter()
        self.pending_tarballs = 0
        self.is_known = False
        """Whether every package has been examined."""
        self.listed_at: datetime | None = None
        """When the upstream last confirmed the lists."""
        self.complete_at: datetime | None = None
        """The time of the latest lists for which no file was pending."""

    def _note_file(self, path: str | None) -> None:
        if self._versions is None:
            if path in ("names", "versions"):
                self.changed.set()
            return
        if path is None:
            self.reset()
        else:
            folder, _, file = path.partition("/")
            if folder in ("packages", "tarballs"):
                self._dirty.add(file.partition("-")[0])
            elif folder == "installs":
                self._dirty.add(INSTALLERS)
            elif path != "versions":
                return
        self.changed.set()

    def _note_rows(self, change: Change) -> None:
        for record, key in change.keys or () if self._versions is not None else ():
            if record is FillFailure:
                self._dirty.add(key[0])
                self.changed.set()
            elif record is AbsentFile or (
                record is CachedFileUse and key[0].startswith(INSTALLERS)
            ):
                self._note_file(key[0])

    async def update(self) -> None:
        """Examine the packages that changed. The cached lists suffice, so this works in an outage."""
        async with self._lock:
            if (lists := await self._files.cached_lists()) is None:
                return
            await self._note_list(versions := lists.versions)
            self._note_due()
            names = self._dirty - self.running if self.is_known else self._dirty
            for number, name in enumerate(sorted(names), 1):
                if self._versions is not versions:  # after a reset
                    return
                if name in self._dirty:
                    await self.examine(name)
                if number % BATCH_PACKAGES == 0:
                    await asyncio.sleep(0)
            self.is_known, self.listed_at = self._versions is versions, lists.as_of
            if self.is_known and not self.missing[Cause.PENDING] and not self.running:
                self.complete_at = lists.as_of

    async def _note_list(self, new: ListEntries) -> None:
        old, self._versions = self._versions, new
        if old is None:
            self._dirty.update(new, [INSTALLERS])
            async for rows in table_scans.rows(self._index.store, FillFailure, pause_s=0):
                self._dirty.update(row.package for row in rows)
        elif old is not new:
            self._dirty.update(await self._files.on_thread(lambda: new.changed_since(old)))

    def recheck(self) -> None:
        """Have the next update examine the incomplete packages."""
        self._dirty.update(self._incomplete)

    def _note_due(self) -> None:
        now, (revision, at) = self._now(), self._rechecked
        if revision != self._revision() or abs(now - at) >= RECHECK_EVERY:
            self._rechecked = (self._revision(), now)
            self.recheck()
        elif self.missing[Cause.FAILED]:
            waiting = self._incomplete.items()
            self._dirty.update(
                name for name, each in waiting if each.retry_at and each.retry_at <= now
            )

    async def examine(self, name: str) -> PackageGaps:
        """Return a package's current gaps, and update the sums and the queue."""
        while (versions := self._versions) is not None:
            self._dirty.discard(name)
            found = await self._finder.find(name, versions)
            if versions is self._versions:
                self._record(name, found)
                return found
        return PackageGaps()

    def _record(self, name: str, found: PackageGaps) -> None:
        self.files += found.listed - self._listed.get(name, 0)
        self._listed[name] = found.listed
        if (old := self._incomplete.pop(name, None)) is not None:
            self._add(old, -1)
        priority = self.priority(name, found)
        if found.gaps:
            causes = Counter(gap.cause for gap in found.gaps)
            failures = [gap.failure for gap in found.gaps if gap.failure]
            self._incomplete[name] = new = _Incomplete(
                causes[Cause.PENDING],
                causes[Cause.FAILED],
                causes[Cause.EXCLUDED],
                sum(gap.cause is Cause.PENDING for gap in found.gaps if gap.version),
                None if priority else min((each.retry_at for each in failures), default=None),
                min((each.since for each in failures), default=None),
            )
            self._add(new, 1)
        for each, queue in self._queues.items():
            if each is not priority:
                queue.pop(name, None)
            elif name not in queue:
                queue[name] = None
                self.has_work.set()

    def _add(self, counts: _Incomplete, sign: int) -> None:
        self.missing[Cause.PENDING] += sign * counts.pending
        self.pending_tarballs += sign * counts.pending_tarballs
        self.missing[Cause.FAILED] += sign * counts.failed
        self.missing[Cause.EXCLUDED] += sign * counts.excluded

    def due(self, found: PackageGaps) -> list[Gap]:
        """Return the gaps that the fill may attempt now."""
        now = self._now()
        return [
            gap
            for gap in found.gaps
            if gap.cause is Cause.PENDING or (gap.failure and gap.failure.retry_at <= now)
        ]

    def priority(self, name: str, found: PackageGaps) -> Priority | None:
        """Return when a package has its turn; None if there is nothing to do."""
        pending, path = (
            [gap.path for gap in found.gaps if gap.cause is Cause.PENDING],
            entry_path(name),
        )
        if not pending:
            return (
                Priority.RETRY
                if found.ended_failures or found.unlisted or self.due(found)
                else None
            )
        entry = self._index.get_any(path)
        if name == INSTALLERS or (entry and path in pending):
            return Priority.NEW_RELEASE
        if entry and not self._index.is_unrequested(entry):
            return Priority.USED
        return Priority.NEWEST if path in pending or found.newest in pending else Priority.REST

    @property
    def is_queued(self) -> bool:
        """Whether any package awaits the fill."""
        return any(self._queues.values())

    def next_package(self, last: Priority) -> str | None:
        """Return the next package up to a priority. It stays queued until `examine` finds no work."""
        for queue in (queue for each, queue in self._queues.items() if each <= last):
            if name := next((each for each in queue if each not in self.running), None):
                return name
        return None

    def failed_before(self, time: datetime) -> int:
        """Count the failed files of the packages whose first failure precedes a time."""
        packages = self._incomplete.values() if self.missing[Cause.FAILED] else ()
        return sum(
            each.failed for each in packages if each.failed_since and each.failed_since < time
        )

    def failed_packages(self) -> list[str]:
        """Return the names of the packages with a failed file."""
        return sorted(name for name, each in self._incomplete.items() if each.failed)

    def listed_packages(self) -> list[str]:
        """Return the names of all examined packages, in order."""
        return sorted(self._listed.keys() - {INSTALLERS})

    async def exceptions(
        self, after: str = "", causes: Collection[Cause] = (Cause.FAILED, Cause.EXCLUDED)
    ) -> AsyncIterator[Gap]:
        """Yield the files that are missing for these causes, by package and then by path."""
        after_name = (
            INSTALLERS
            if after.startswith(INSTALLERS)
            else after.partition("/")[2].partition("-")[0]
        )
        names = (
            name
            for name, each in self._incomplete.items()
            if any(getattr(each, cause) for cause in causes)
        )
        for name in sorted(name for name in names if name >= after_name):
            for gap in sorted((await self.examine(name)).gaps, key=lambda gap: gap.path):
                if gap.cause in causes and (name, gap.path) > (after_name, after):
                    yield gap
            await asyncio.sleep(0)
