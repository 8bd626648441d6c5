"""Evicts cached files, on request or to meet the quota."""

from __future__ import annotations

import heapq
from collections.abc import AsyncIterator, Awaitable, Callable, Container, Iterable, Iterator
from datetime import datetime, timedelta
from functools import partial
from itertools import islice
from typing import TypeAlias

import structlog

from hexhub.derived import time_slices
from hexhub.domain.operations import cached_files
from hexhub.errors import Unavailable
from hexhub.formats.repository import resource_path
from hexhub.formats.repository.resource_path import entry_path, tarball_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.quota import HEADROOM_SHARE, READ_AHEAD_SHARE, Quota
from hexhub.mirror.cache.totals import TARBALLS, CacheTotals, group_of
from hexhub.mirror.cache.usage import Usage
from hexhub.mirror.client.upstream import Upstream
from hexhub.mirror.registry.list_poller import CURRENT_FOR
from hexhub.mirror.registry.package_facts import PackageFacts
from hexhub.mirror.transfers.prefetched_files import PrefetchedFiles
from hexhub.schema import CachedFile

LOGGED_PATHS_MAX = 20
HEADROOM_RETRY = timedelta(hours=1)
"""A search that finds too little reads every archive's row."""
EVICTED_MAX = 1000
"""Evictions between two flushes. The index buffers a limited number, and discards the oldest."""

Rank: TypeAlias = tuple[int, bool, datetime, str, bool]
"""A file's `_tier`, whether it is prefetched, its last use, its path, and whether it is a group."""


class Eviction:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        cache: FileCache,
        facts: PackageFacts,
        prefetched: PrefetchedFiles,
        quota: Quota,
        totals: CacheTotals,
        usage: Usage,
    ) -> None:
        self._upstream = upstream
        self._index = index
        self._cache = cache
        self._facts = facts
        self._prefetched = prefetched
        self._quota = quota
        self._totals = totals
        self._usage = usage
        self._headroom_at: datetime | None = None
        """When the files in use last left no headroom."""
        self.can_download: Callable[[str], Awaitable[bool]] | None = None
        """Tests whether a vendor's license still covers a package, before the quota evicts it."""

    async def files_to_evict(self, quota: int) -> list[CachedFile]:
        """Return the files to evict to meet a quota, in the order of eviction."""
        return [row async for rows in self._select(quota) for row in rows]

    async def _select(
        self, quota: int, is_needed: Callable[[CachedFile], bool] = lambda row: False
    ) -> AsyncIterator[list[CachedFile]]:
        """Yield the least recently used files in batches, until the rest fit in the quota.

        Unrequested files come first, and prefetched ones last. A group enters the queue with a
        rank that none of its files precedes, so only the groups that reach the front are read.
        """
        self._quota.used = used = (await self._totals.read()).quota_bytes
        if used <= quota:
            return
        prefetched, queue = set(await self._prefetched.paths()), list[Rank]()
        for folder in cached_files.EVICTABLE:
            ranks = (
                (
                    _tier(folder, each.requested_files == each.files),
                    False,
                    each.oldest_use,
                    folder + name,
                    True,
                )
                for name, each in (await self._totals.groups(folder)).items()
                if each.oldest_use
            )
            await time_slices.gather(map(partial(heapq.heappush, queue), ranks))
        steps = self._pop_until(queue, used - quota, prefetched, is_needed)
        while batch := await time_slices.gather(islice(steps, EVICTED_MAX)):
            yield list(filter(None, batch))

    def _pop_until(
        self,
        queue: list[Rank],
        excess: int,
        prefetched: Container[str],
        is_needed: Callable[[CachedFile], bool],
    ) -> Iterator[CachedFile | None]:
        """Yield each selected file, and None after any other step, so that the caller can pause."""
        while queue and excess > 0:
            *_, path, is_group = heapq.heappop(queue)
            if is_group:
                self._queue_files(queue, path, prefetched)
            elif (row := self._index.get_any(path)) and self._may_evict(row) and not is_needed(row):
                excess -= row.size
                yield row
                continue
            yield None

    def _queue_files(self, queue: list[Rank], group: str, prefetched: Container[str]) -> None:
        with self._index.store.view() as view:
            rows = self._totals.rows(view, group_of(group))
            uses = self._index.uses_among(view, rows)
        for row in filter(cached_files.counts_for_quota, rows):
            is_requested = row.read_ahead_at is None or row.path in uses
            at = max(uses.get(row.path, row.fetched_at), row.fetched_at)
            heapq.heappush(
                queue, (_tier(group, is_requested), row.path in prefetched, at, row.path, False)
            )

    def _may_evict(self, row: CachedFile) -> bool:
        """A used release that the upstream removed cannot be fetched again."""
        return row.removed_at is None or self._index.is_unrequested(row)

    def evict_for_quota(self, rows: list[CachedFile]) -> None:
        """Evict files to free space. Prefetched ones retain their mark, so that they are reported."""
        if paths := self._prefetched.among(row.path for row in rows):
            structlog.get_logger().warning(
                "the mirror quota evicted prefetched files; raise it and prefetch them again",
                upstream=self._upstream.name,
                count=len(paths),
                paths=paths[:LOGGED_PATHS_MAX],
            )
        self.evict(rows)

    def evict(self, rows: Iterable[CachedFile]) -> None:
        """Evict files. Garbage collection deletes their objects."""
        for row in rows:
            if row.path.startswith("packages/"):
                self._facts.before_eviction(row)
            self._cache.evict(row.path)

    async def evict_in_batches(self, rows: list[CachedFile], *, for_quota: bool = False) -> None:
        """Evict any number of files. Raises Unavailable."""
        for start in range(0, len(rows), EVICTED_MAX):
            await self._require_buffer_space()
            (self.evict_for_quota if for_quota else self.evict)(rows[start : start + EVICTED_MAX])

    async def _require_buffer_space(self) -> None:
        if self._index.backlog >= EVICTED_MAX and not await self._index.flush():
            raise Unavailable(
                "the eviction is incomplete, because the cluster cannot write: run it again"
            )

    async def commit(self) -> None:
        """Replicate the evictions so far, which a restart would undo. Raises Unavailable."""
        if not self._index.has_pending_evictions:
            return  # a flush would wait for unrelated downloads
        # On a full disk, the flush writes the evictions, and fails only for other rows.
        if not await self._index.flush() and self._index.has_pending_evictions:
            raise Unavailable(
                "the cluster cannot write; run hexhub doctor. This node retries the eviction, "
                "so repeat it only if the files are still cached afterwards"
            )

    def has_facts(self, path: str) -> bool:
        """Whether a path is the registry entry of a package with stored facts."""
        resource = resource_path.parse(path)
        is_entry = resource is not None and resource.kind == "packages"
        return is_entry and bool(self._facts.store.get(path.removeprefix("packages/")).facts)

    async def evict_path(self, path: str) -> None:
        """Evict one file. For a registry entry, this accepts the withdrawal of its flags."""
        self._cache.evict(path)
        if self.has_facts(path):
            await self._facts.store.accept_withdrawals(
                path.removeprefix("packages/"), self._cache.now()
            )

    async def measure(self) -> Quota:
        """Update the used share of the quota, if there is one."""
        if self._quota.limit:
            self._quota.used = (await self._totals.read()).quota_bytes
        return self._quota

    async def enforce_quota(self) -> None:
        """Evict the excess, unless the mirror could not fetch an evicted file again."""
        if self._quota.limit and not self._upstream.settings.offline:
            await self._evict_selected(self._select(self._quota.limit))

    @property
    def needs_headroom(self) -> bool:
        """Below the quota, only a recent response shows that an evicted file could be replaced."""
        at = self._upstream.valid_at
        is_working = at is not None and abs(self._cache.now() - at) < CURRENT_FOR
        is_working = is_working and not self._upstream.background_obstacle()
        quota = self._quota
        return not quota.is_below(READ_AHEAD_SHARE) and (quota.is_exceeded or is_working)

    async def make_headroom(self, selected: Container[str]) -> None:
        """Evict the files that are neither in use nor `selected`, so that read-ahead has room."""
        quota, now, last = self._quota, self._cache.now(), self._headroom_at
        if last is not None and abs(now - last) < HEADROOM_RETRY:
            return

        def is_needed(row: CachedFile) -> bool:
            if row.path in selected or self._usage.includes(row):
                return True
            # The latest tarball of a package in use identifies its series, however old it is.
            folder, name = group_of(row.path)
            if (
                folder != TARBALLS
                or entry_path(name) not in selected
                or not self._usage.last_request(row)
            ):
                return False
            return row.path in (tarball_path(name, each) for each in self._usage.versions(name))

        before = (await self.measure()).used
        await self._evict_selected(self._select(int(quota.limit * HEADROOM_SHARE), is_needed))
        self._headroom_at = None if (await self.measure()).is_below(READ_AHEAD_SHARE) else now
        if (size := before - quota.used) > 0:
            structlog.get_logger().info(
                "evicted unused files to make room in the quota", bytes=size
            )

    async def _evict_selected(self, batches: AsyncIterator[list[CachedFile]]) -> None:
        covered: dict[str, bool] = {}
        async for rows in batches:
            if self.can_download is not None:
                names = {row.path: row.path.partition("/")[2].partition("-")[0] for row in rows}
                for name in set(names.values()) - covered.keys():
                    covered[name] = await self.can_download(name)
                rows = [row for row in rows if covered[names[row.path]]]
            await self._require_buffer_space()
            if self._upstream.settings.offline:  # paused during a long eviction
                return
            self.evict_for_quota(rows)


def _tier(path: str, is_requested: bool) -> int:
    """One unrequested build of OTP would otherwise displace hundreds of new releases."""
    return 2 if is_requested else 0 if path.startswith("builds/") else 1
