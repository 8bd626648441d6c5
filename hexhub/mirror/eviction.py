"""Evicts cached files, on request or to meet the quota."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable

import structlog

from hexhub.domain.operations import cached_files
from hexhub.formats.repository import resource_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.quota import Quota
from hexhub.mirror.client.upstream import Upstream
from hexhub.mirror.registry.package_facts import PackageFacts
from hexhub.mirror.transfers.prefetched_files import PrefetchedFiles
from hexhub.schema import CachedFile

LOGGED_PATHS_MAX = 20


class Eviction:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        cache: FileCache,
        facts: PackageFacts,
        prefetched: PrefetchedFiles,
        quota: Quota,
    ) -> None:
        self._upstream = upstream
        self._index = index
        self._cache = cache
        self._facts = facts
        self._prefetched = prefetched
        self._quota = quota
        self.can_download: Callable[[str], Awaitable[bool]] | None = None
        """Tests whether a vendor's license still covers a package, before the quota evicts it."""

    async def files_to_evict(self, quota: int) -> list[CachedFile]:
        """Return the files to evict to meet a quota, in the order of eviction."""
        uses = [
            (row, None if self._index.is_unrequested(row) else self._index.last_used(row))
            async for rows in self._index.batches()
            for row in rows
            if cached_files.counts_for_quota(row)
        ]
        self._quota.used = sum(row.size for row, _ in uses)
        return cached_files.to_evict(uses, quota, set(await self._prefetched.paths()))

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

    async def enforce_quota(self) -> None:
        # An offline mirror could not fetch an evicted file again.
        if not self._quota.limit or self._upstream.settings.offline:
            return
        rows = await self.files_to_evict(self._quota.limit)
        if self.can_download is not None:
            names = {row.path: row.path.partition("/")[2].partition("-")[0] for row in rows}
            covered = {name for name in set(names.values()) if await self.can_download(name)}
            rows = [row for row in rows if names[row.path] in covered]
        self.evict_for_quota(rows)
