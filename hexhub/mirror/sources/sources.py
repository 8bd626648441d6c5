"""The mirror of allowed sources: its files, Git repositories and NIFs, and their upkeep."""

from __future__ import annotations

import asyncio
from collections.abc import Hashable
from pathlib import Path
from typing import TYPE_CHECKING

import structlog
from cachetools import LRUCache

from cluster import Change, Record
from hexhub.clock import Clock
from hexhub.derived import table_scans
from hexhub.domain.operations import sources
from hexhub.errors import BadUpstreamResponse, HubError, Malformed, NotFound
from hexhub.formats.dependencies import build_downloads
from hexhub.formats.dependencies.build_downloads import DownloadPlan, Nif
from hexhub.formats.network import outbound_url
from hexhub.formats.network.outbound_url import OutboundUrl
from hexhub.mirror.sources import git_scan
from hexhub.mirror.sources.downloads import StillFetching
from hexhub.mirror.sources.files import BATCH_MAX, SourceFiles
from hexhub.mirror.sources.git_copies import LocalCopies
from hexhub.mirror.sources.git_server import GitServer
from hexhub.mirror.sources.origin import Origins
from hexhub.mirror.sources.repositories import COMMIT, SourceRepositories
from hexhub.runtime.task_runner import Task
from hexhub.schema import AllowedSource, SourceFile, SourceRepository
from hexhub.storage import open_referenced

if TYPE_CHECKING:
    from cluster import Node
    from hexhub.mirror.settings_override import SettingsOverride
    from hexhub.storage import Storage
    from hexhub.storage.spool import Spool

UPKEEP_EVERY_S = 60.0
PACKAGES_CACHED_MAX = 500


class Sources:
    def __init__(
        self,
        node: Node,
        storage: Storage,
        spool: Spool,
        settings: SettingsOverride,
        *,
        folder: Path,
        marker: str,
        clock: Clock,
    ) -> None:
        self._node = node
        self._store = store = node.store
        self._storage = storage
        self._settings = settings
        self.origins = Origins(store, settings, marker, clock)
        self.files = SourceFiles(store, storage, spool, self.origins, clock.now)
        copies = LocalCopies(folder, store, storage, spool.reserve, clock)
        self.repositories = SourceRepositories(
            store, storage, spool, self.origins, copies, settings, clock.now
        )
        self.git_server = GitServer(self.origins, copies, clock)
        self._plans: LRUCache[Hashable, DownloadPlan] = LRUCache(PACKAGES_CACHED_MAX)
        self._reading = asyncio.Lock()
        store.subscribe(self._changed)

    def _changed(self, change: Change) -> None:
        if any(record in (AllowedSource, SourceFile) for record, _ in change.keys or ()):
            self.files.downloads.forget_failures()
            self.repositories.downloads.forget_failures()

    async def plan_tarball(self, tarball: bytes) -> DownloadPlan:
        """Return the downloads of the stored Hex tarball that has this checksum."""
        if tarball not in self._plans:
            async with self._reading:  # a tarball is read into memory
                data = await (await open_referenced(self._storage, tarball)).read()
                try:
                    self._plans[tarball] = await asyncio.to_thread(
                        build_downloads.scan_tarball, data
                    )
                except Malformed as error:
                    raise BadUpstreamResponse(f"the package cannot be read: {error}") from None
        return self._plans[tarball]

    async def plan_commit(self, url: OutboundUrl, commit: str, directory: str) -> DownloadPlan:
        """Return the downloads of a stored Git dependency. Raises NotAllowed, NotFound."""
        repositories, row = self.repositories, self.repositories.cached(url)
        if not (row and COMMIT.fullmatch(commit) and await repositories.has_commit(row, commit)):
            raise NotFound(f"the hub has not stored this commit of {url.location}")
        origin = repositories.origin_of(row)
        if (key := (origin, commit, directory)) not in self._plans:
            folder = await repositories.open(row)
            async with self._reading:
                try:
                    self._plans[key] = await git_scan.scan(folder, commit, origin, directory)
                except Malformed as error:
                    raise BadUpstreamResponse(f"the package cannot be read: {error}") from None
        return self._plans[key]

    async def nif(self, package: DownloadPlan, nif: Nif) -> SourceFile:
        """Return an archive that matches its package's checksum, from any URL that it may have."""
        urls = package.urls_of(nif)
        if not urls:
            raise NotFound(f"the package does not state where {nif.file} is published")
        with self._store.view() as view:
            allowed = [url for url in urls if sources.find(view, url) is not None]
        if not allowed:
            raise sources.NotAllowed(urls[0])
        errors = []
        for url in sorted(allowed, key=lambda url: self.files.cached(url, nif.checksum) is None):
            try:
                return await self.files.get(url, nif.checksum)
            except StillFetching:
                raise
            except HubError as error:
                errors.append(error)
        cause = min(errors, key=lambda each: isinstance(each, NotFound))
        if isinstance(cause, NotFound) and urls[0] not in allowed:
            raise sources.NotAllowed(urls[0])
        raise cause

    async def mark_prefetched(self, row: SourceFile) -> None:
        """Make the quota evict a file last. Raises ClusterError."""
        if not row.prefetched:
            await self._store.transact(sources.mark_prefetched, row.location)

    async def repair(self, row: Record) -> None:
        """Replace the lost objects of a file or repository. Raises NotFound for any other row."""
        if isinstance(row, SourceRepository):
            await self.repositories.repair(row)
        elif isinstance(row, SourceFile):
            await self.files.get(outbound_url.parse_location(row.location))
        else:
            raise NotFound

    def task(self) -> Task:
        """Return the task that records uses, enforces the quota and deletes unused Git copies."""
        return Task("source_upkeep", self._upkeep, UPKEEP_EVERY_S)

    async def _upkeep(self) -> None:
        repositories = await table_scans.collect_rows(self._store, SourceRepository)
        await self.repositories.copies.delete_unused({row.id for row in repositories})
        await self.files.record_uses()
        quota = self._settings.quota
        # An offline mirror could not fetch an evicted file again.
        if quota and self._node.leading and not self._settings.effective.offline:
            await self._evict_files(quota - sum(row.size for row in repositories))

    async def _evict_files(self, size_max: int) -> None:
        rows = await table_scans.collect_rows(self._store, SourceFile)

        def select() -> list[SourceFile]:
            size, over = 0, []
            stored = (row for row in rows if not row.evicted)
            for row in sorted(stored, key=lambda row: (row.prefetched, row.used_at), reverse=True):
                if size + row.size > size_max:
                    over.append(row)
                else:
                    size += row.size
            return over

        over = await asyncio.to_thread(select)
        for start in range(0, len(over), BATCH_MAX):
            batch = [row.location for row in over[start : start + BATCH_MAX]]
            await self._store.transact(sources.evict_for_quota, batch)
        if count := sum(row.prefetched for row in over):
            structlog.get_logger().warning(
                "the mirror quota evicted prefetched NIFs or tools; raise it and prefetch them again",
                count=count,
            )

    async def close(self) -> None:
        """Cancel the downloads, and close the outbound connections."""
        await self.files.downloads.close()
        await self.repositories.close()
        await self.origins.close()
