"""Records which files were prefetched, and finds those that are no longer cached."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence

import structlog

from cluster import ClusterError, using_disk_reserve
from hexhub.derived import table_scans
from hexhub.domain.operations import cached_files
from hexhub.domain.rules.known_package import State
from hexhub.formats.repository import resource_path
from hexhub.formats.repository.resource_path import entry_path
from hexhub.mirror.cache.cache_index import BATCH_MAX, CacheIndex
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.mirror.releases.release_status import ReleaseStatuses
from hexhub.schema import PrefetchedFile


class PrefetchedFiles:
    def __init__(self, index: CacheIndex, releases: ReleaseStatuses, names: PrivateNames) -> None:
        self._index = index
        self._store = index.store
        self._upstream = index.upstream
        self._releases = releases
        self._names = names

    async def commit(self, paths: Sequence[str]) -> None:
        """Write the rows of one release's files, and mark its archives. Raises ClusterError."""
        await self._index.commit(paths)
        archives = {path for path in paths if path.startswith(cached_files.EVICTABLE)}
        if unmarked := sorted(archives.difference(self.among(archives))):
            await self._store.transact(cached_files.mark_prefetched, self._upstream, unmarked)

    def among(self, paths: Iterable[str]) -> list[str]:
        """Return those of `paths` that are marked."""
        with self._store.view() as view:
            return [
                each for each in paths if cached_files.prefetch_mark(view, self._upstream, each)
            ]

    async def paths(self, package: str | None = None) -> list[str]:
        """Return all marked paths, or those of one package."""
        if package is not None and resource_path.parse(entry_path(package)) is None:
            return []
        prefix = (self._upstream,) if package is None else (self._upstream, package)
        rows = await table_scans.collect_rows(self._store, PrefetchedFile, *prefix)
        return [row.path for row in rows]

    async def unmark(self, paths: Iterable[str]) -> None:
        """Delete marks. A failure is only logged, because an eviction needs no quorum."""
        marked = self.among(paths)
        try:
            with using_disk_reserve():
                for start in range(0, len(marked), BATCH_MAX):
                    batch = marked[start : start + BATCH_MAX]
                    await self._store.transact(
                        cached_files.unmark_prefetched, self._upstream, batch
                    )
        except ClusterError as error:
            structlog.get_logger().warning(
                "evicted files are still marked as prefetched; evict them again", error=str(error)
            )

    async def missing(self) -> list[str]:
        """Return the marked paths that are not cached, except those that cannot be fetched again."""
        found = []
        for path in await self.paths():
            await asyncio.sleep(0)
            resource, row = resource_path.parse(path), self._index.get(path)
            if resource is None or (row is not None and not self._index.is_unrequested(row)):
                continue
            status = await self._releases.cached(resource.name, resource.version)
            if status.state is not State.REMOVED and not self._names.withheld_among(
                [resource.name]
            ):
                found.append(path)
        return found
