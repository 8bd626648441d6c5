"""Maintains the totals of one upstream's cache, so that no page or frequent task scans it.

Files are summarized in groups: a package's tarballs, its docs archives, or any other single file.
One pass reads all rows after a start or a snapshot restore. After that, a change only marks its
group, which is read again from its key range. Every step is synchronous, so readers share the work
without a lock, and a canceled one loses none of it.
"""

from __future__ import annotations

import asyncio
import sys
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from itertools import groupby
from operator import add, sub
from typing import TypeAlias

import msgspec
from msgspec.structs import astuple

from cluster import View
from hexhub.derived import time_slices
from hexhub.domain.operations.cached_files import EVICTABLE, LISTS, last_request
from hexhub.mirror.cache.cache_index import BATCH_ROWS, CacheIndex
from hexhub.schema import CachedFile

ENTRIES, TARBALLS, DOCS = "packages/", "tarballs/", "docs/"
SUFFIXES = {TARBALLS: ".tar", DOCS: ".tar.gz"}
CHANGED_MAX = 300
"""Changed groups that start an update without a reader. It bounds the work left to a page."""

GroupKey: TypeAlias = tuple[str, str]
"""A folder, and a package's name or the rest of a path. `names` is its own folder, without a slash."""


class CachedPackage(msgspec.Struct, frozen=True, gc=False):
    """An upstream package and its most recently fetched release."""

    name: str
    version: str
    at: datetime
    checksum: bytes
    size: int


class Counts(msgspec.Struct, gc=False):
    """Files by origin: fetched for a client, read ahead and used or not, or only filled."""

    direct_files: int = 0
    direct_bytes: int = 0
    used_files: int = 0
    used_bytes: int = 0
    unused_files: int = 0
    unused_bytes: int = 0
    fill_files: int = 0
    fill_bytes: int = 0
    retained_fill_files: int = 0
    """Those of the fill's files that an offline hub has marked like imported ones."""
    idle_import_bytes: int = 0
    """The part of `direct_bytes` that came with a complete transfer, and has had no request."""
    removed: int = 0
    """Requested tarballs that the upstream removed."""
    list_bytes: int = 0
    """Build lists, which the quota exempts."""

    @property
    def requested_files(self) -> int:
        """The number of files that listings show."""
        return self.direct_files + self.used_files

    @property
    def used_size(self) -> int:
        """The size of the files that were requested, prefetched or imported individually."""
        return self.requested_bytes - self.idle_import_bytes

    @property
    def requested_bytes(self) -> int:
        """The size of the files that listings show."""
        return self.direct_bytes + self.used_bytes

    @property
    def read_ahead(self) -> dict[str, int]:
        """The files that were fetched before a request, except those that are only filled."""
        return {
            "files": self.used_files + self.unused_files,
            "bytes": self.used_bytes + self.unused_bytes,
            "used_bytes": self.used_bytes,
        }

    @property
    def files(self) -> int:
        """The number of all files."""
        return self.requested_files + self.unused_files + self.fill_files

    @property
    def size(self) -> int:
        """The size of all files."""
        return self.requested_bytes + self.unused_bytes + self.fill_bytes


class Group(Counts, gc=False):
    """The summary of a group. It is replaced, never changed."""

    oldest_use: datetime | None = None
    """The earliest download of an unrequested file; without one, the earliest last use."""
    last_request: datetime | None = None
    newest: CachedPackage | None = None
    """Among the archives with a request that the upstream has not removed."""
    is_transferred: bool = False
    """Whether any file came from a complete mirror's export."""
    admitted_like: CachedFile | None = None
    """For an entry or `versions`, a shared row with the same admission, upstream URL and signer."""
    versions: str | None = None
    """The tarballs' versions, separated by spaces, unless one is removed or admitted differently."""


@dataclass(frozen=True, slots=True)
class Totals:
    by_folder: Mapping[str, Counts]
    overall: Counts
    tarball_files: int
    tarball_bytes: int
    quota_bytes: int


def group_of(path: str) -> GroupKey:
    """Return the group of a file."""
    folder, slash, rest = path.partition("/")
    folder += slash
    return folder, rest.partition("-")[0] if folder in SUFFIXES else rest


class CacheTotals:
    def __init__(self, index: CacheIndex) -> None:
        self._index = index
        self._groups: defaultdict[str, dict[str, Group]] = defaultdict(dict)
        self._sums: dict[str, Counts] = {}
        self._samples: dict[object, CachedFile] = {}
        self._changed: set[GroupKey] = set()
        self._after: str | None = ""
        """The last path that the pass has read; None once it is complete."""
        self._updating: asyncio.Task[None] | None = None
        index.watchers.append(self._note_change)
        index.use_watchers.append(self._note_change)

    def _note_change(self, path: str | None) -> None:
        if path is None:
            self._groups, self._sums, self._after = defaultdict(dict), {}, ""
            self._changed.clear()
        else:
            self._changed.add(group_of(path))
        if len(self._changed) >= CHANGED_MAX and (self._updating is None or self._updating.done()):
            self._updating = asyncio.get_running_loop().create_task(self._update())

    async def close(self) -> None:
        """Stop following the index."""
        self._index.watchers.remove(self._note_change)
        self._index.use_watchers.remove(self._note_change)
        if self._updating is not None:
            self._updating.cancel()
            await asyncio.gather(self._updating, return_exceptions=True)

    async def read(self) -> Totals:
        """Return the totals, including unwritten changes. It reads only the groups that changed."""
        await self._update()
        sums = {folder: counts for folder, counts in self._sums.items() if counts.files}
        overall = Counts(*map(sum, zip(*map(astuple, sums.values()), strict=True)))
        tarballs = sums.get(TARBALLS, Counts())
        return Totals(
            sums,
            overall,
            tarball_files=tarballs.files,
            tarball_bytes=tarballs.size,
            quota_bytes=sum(sums[f].size - sums[f].list_bytes for f in EVICTABLE if f in sums),
        )

    async def groups(self, folder: str) -> dict[str, Group]:
        """Return a copy of a folder's groups by name, in no particular order."""
        await self._update()
        return self._groups[folder].copy()

    async def requested(self, folder: str) -> list[str]:
        """Return the sorted names of a folder's groups that have a requested file."""
        groups = await self.groups(folder)
        return sorted(name for name, group in groups.items() if group.requested_files)

    async def requested_since(self, folder: str, since: datetime) -> dict[str, datetime]:
        """Return the time of the last request by name, for the groups with a later one."""
        await self._update()
        groups = self._groups[folder].items()
        return {name: at for name, each in groups if (at := each.last_request) and at > since}

    def usable_versions(self, name: str, *, if_requested: bool = False) -> list[str] | None:
        """Return the versions of a package's tarballs if all are usable. None: read their rows."""
        group = self._groups[TARBALLS].get(name)
        if group is None or group.versions is None or (TARBALLS, name) in self._changed:
            return None
        if if_requested and group.requested_files < group.files:
            return None
        sample = group.admitted_like
        return group.versions.split(" ") if sample and self._index.accepts(sample) else None

    def rows(self, view: View, key: GroupKey) -> list[CachedFile]:
        """Return the files of a group, by path."""
        folder, name = key
        if folder in SUFFIXES:
            return list(self._index.scan(view, prefix=f"{folder}{name}-"))
        return list(filter(None, [self._index.get_any(folder + name)]))

    async def _update(self) -> None:
        # Only the changes so far: under constant load, the set might never be empty.
        if self._changed:
            await time_slices.read(self._index.store, list(self._changed), self._read_changed)
        while self._after is not None:
            with self._index.store.view() as view:
                self._after = self._read_next(view, self._after)
            if self._after is not None:
                await asyncio.sleep(0)

    def _read_changed(self, view: View, key: GroupKey) -> None:
        if key in self._changed:
            rows = self.rows(view, key)
            self._summarize(key, rows, self._index.uses_among(view, rows))
            self._changed.discard(key)

    def _read_next(self, view: View, after: str) -> str | None:
        """Summarize a batch of whole groups, and return the position for the next."""
        groups: dict[GroupKey, list[CachedFile]] = {}
        batch: list[CachedFile] = []
        for key, rows in groupby(self._index.scan(view, after), lambda row: group_of(row.path)):
            groups[key] = list(rows)
            batch += groups[key]
            if len(batch) >= BATCH_ROWS:
                break
        self._index.add_marks(batch)
        uses = self._index.uses_among(view, batch)
        for key, members in groups.items():
            self._summarize(key, members, uses)
        return batch[-1].path if len(batch) >= BATCH_ROWS else None

    def _summarize(self, key: GroupKey, rows: list[CachedFile], uses: dict[str, datetime]) -> None:
        folder, name = key
        sums, new = astuple(self._sums.get(folder) or Counts()), _count(key, rows, uses)
        if old := self._groups[folder].pop(name, None):
            sums = tuple(map(sub, sums, astuple(old)))
        self._sums[folder] = Counts(*map(add, sums, astuple(new)))  # `map` omits a group's extras
        if rows:
            self._groups[folder][name] = new
            first = rows[0]
            if folder == TARBALLS and all(_is_like(row, first) for row in rows):
                start = len(folder) + len(name) + 1
                new.versions = " ".join([row.path[start : -len(".tar")] for row in rows])
            if folder == ENTRIES or new.versions:
                key_of_sample = (first.admission, first.upstream, first.signer)
                new.admitted_like = self._samples.setdefault(key_of_sample, first)


def _is_like(row: CachedFile, other: CachedFile) -> bool:
    is_same = row.admission == other.admission and row.upstream == other.upstream
    return is_same and row.removed_at is None


def _count(key: GroupKey, rows: list[CachedFile], uses: dict[str, datetime]) -> Group:
    (folder, name), group, newest = key, Group(), None
    unrequested_since, last_uses = [], []
    for row in rows:
        used_at = uses.get(row.path)
        if row.read_ahead_at is None:
            group.direct_files += 1
            group.direct_bytes += row.size
            group.idle_import_bytes += row.size if row.is_transferred and not used_at else 0
        elif used_at is not None:
            group.used_files += 1
            group.used_bytes += row.size
        else:
            if row.is_fill or row.is_transferred:
                group.retained_fill_files += row.is_transferred
                group.fill_files += 1
                group.fill_bytes += row.size
            else:
                group.unused_files += 1
                group.unused_bytes += row.size
            unrequested_since.append(row.fetched_at)
            continue
        last_uses.append(used_at if used_at and used_at > row.fetched_at else row.fetched_at)
        group.is_transferred |= row.is_transferred
        if at := last_request(row, used_at):
            group.last_request = max(at, group.last_request or at)
        if row.removed_at is not None:
            group.removed += 1
        elif at and (newest is None or newest.fetched_at < row.fetched_at):
            newest = row
    if folder in EVICTABLE:
        group.oldest_use = min(unrequested_since or last_uses, default=None)
        group.list_bytes = group.size if (folder + name).endswith(LISTS) else 0
    if newest is not None and folder in SUFFIXES:
        version = sys.intern(newest.path.removesuffix(SUFFIXES[folder]).partition("-")[2])
        group.newest = CachedPackage(name, version, newest.fetched_at, newest.checksum, newest.size)
    return group
