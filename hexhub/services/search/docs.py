"""Full-text search over documentation: the newest docs of each package, indexed when they change.

For upstream packages, the newest cached documentation is indexed.
"""

from __future__ import annotations

import asyncio
import contextlib
import sqlite3
from collections.abc import Callable, Collection, Iterable, Mapping, Set
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar

import structlog

from cluster import Change, Record, View
from hexhub.derived import table_scans
from hexhub.derived.package_values import Name
from hexhub.derived.release_lists import ReleaseLists
from hexhub.domain.operations import cached_files
from hexhub.domain.rules import package_sources
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import NotFound, StorageFull
from hexhub.runtime.task_runner import Batch, Task
from hexhub.schema import (
    PUBLIC,
    AllowedName,
    CachedFile,
    FormerName,
    Package,
    Release,
    Removed,
    ReservedName,
)
from hexhub.services.search import sources
from hexhub.services.search.fetch_queue import FetchQueue
from hexhub.services.search.fulltext import entries
from hexhub.services.search.fulltext.index import (
    Index,
    IndexedPackage,
    Results,
    delete_files,
    disk_size,
    estimate_size,
)
from hexhub.storage.caches.replica_cache import bulk_reads
from hexhub.storage.disk.disk_reserve import Disposable, Purpose
from hexhub.storage.unpacked import PackCache

if TYPE_CHECKING:
    from cluster import Store

T = TypeVar("T")

POLL_EVERY_S = 600.0
BATCH_MAX = 200
"""Packages compared with the index before other tasks run."""
LIMIT_MAX = 50
KEPT_ITEMS_MAX = 1_000_000
"""Index size at which upstream documentation is no longer added."""
EVICTED_SIZE_MIN = 1 << 20
"""Deleting a smaller index would not help a full volume."""
WAITING_MAX = 8
"""Limit on queued searches. Further searches return an empty, incomplete result."""


@dataclass(frozen=True, slots=True)
class _Source:
    """An archive to index, with its version."""

    version: str
    checksum: bytes
    ours: bool = True


class DocsSearch:
    """The index of a node, and the task that keeps it up to date."""

    def __init__(
        self,
        store: Store,
        releases: ReleaseLists,
        unpacked: PackCache,
        path: Path,
        *,
        upstream: bool = False,
    ) -> None:
        """With `upstream`, cached upstream documentation is indexed too."""
        self._store = store
        self._releases = releases
        self._upstream = upstream
        self._unpacked = unpacked
        self._reserve = unpacked.reserve
        self._reserve.register(Disposable(self._evict, Purpose.PUBLISH))
        self._path = path
        self._thread = ThreadPoolExecutor(1, "search")
        self._index: Index | None = None
        self._stale: set[tuple[str, str]] = set()
        self._failed: set[Name] = set()
        """Packages to retry in the next run."""
        self._indexed: dict[Name, IndexedPackage] = {}
        self._skipped: dict[Name, bytes] = {}
        """The checksums of archives that are invalid, or that the index had no room for."""
        self._is_building = True
        """Whether the index has yet to be compared with every package."""
        self.fetches = FetchQueue()
        self._all = True
        self._has_removals = True
        """Whether the index files may contain text of a removed release."""
        self._wake = asyncio.Event()
        self._wake.set()
        self._waiting = 0
        self._idle = asyncio.Event()
        store.subscribe(self._changed)

    def _changed(self, change: Change) -> None:
        if change.keys is None:
            self._all = self._is_building = self._has_removals = True
        else:
            changed = self._named(change.keys)
            if any(record is Removed for record, _ in change.keys):
                self._has_removals = True
            elif not changed:
                return
            self._stale |= changed
        self._idle.clear()
        self._wake.set()

    def _named(self, keys: Iterable[tuple[type[Record], tuple[str, ...]]]) -> set[tuple[str, str]]:
        """The packages whose documentation may have changed."""
        found: set[tuple[str, str]] = set()
        for record, key in keys:
            if record is Release:
                found.add((key[0], key[1]))
            elif not self._upstream:
                continue
            elif record is Package:
                found.add((PUBLIC, key[1]))
            elif record is CachedFile and (name := cached_files.docs_name(key[0])):
                found.add((PUBLIC, name))
            elif record in (AllowedName, FormerName, ReservedName):
                found |= self._cached_packages()
        return found

    def _cached_packages(self) -> set[tuple[str, str]]:
        """The upstream packages with cached documentation."""
        if not self._upstream:
            return set()
        with self._store.view() as view:
            return {(PUBLIC, name) for name in cached_files.packages_with_docs(view)}

    @property
    def indexed(self) -> Mapping[Name, IndexedPackage]:
        """The searchable packages."""
        return self._indexed

    @property
    def failed(self) -> Set[Name]:
        """The packages whose last update failed, and will be retried."""
        return self._failed

    async def can_index(self, name: Name) -> bool | None:
        """Whether a package's stored documentation can be indexed; None if there is none."""
        source = await self._newest(*name)
        return None if source is None else self._skipped.get(name) != source.checksum

    async def find(
        self, text: str, names: Collection[Name], *, limit: int = 20, offset: int = 0
    ) -> Results:
        """Search the documentation of these packages, best matches first."""
        if self._waiting >= WAITING_MAX:
            return Results(is_complete=False)
        is_complete = not self._is_building
        self._waiting += 1
        try:
            found = await self._run(
                lambda index: index.find(text[:200], names, min(limit, LIMIT_MAX), offset)
            )
        except sqlite3.DatabaseError as error:
            structlog.get_logger().warning("docs search failed", error=str(error))
            return Results(is_complete=False)
        finally:
            self._waiting -= 1
        return replace(found, is_complete=is_complete)

    async def wait_until_indexed(self) -> None:
        """Wait until all earlier changes are indexed."""
        await self._idle.wait()

    def task(self) -> Task:
        """Return the task that indexes documentation after each change."""
        return Task(
            "docs_index",
            self._index_changes,
            POLL_EVERY_S,
            wake=self._wake,
            resources=lambda: contextlib.aclosing(self.fetches),
        )

    async def _index_changes(self) -> None:
        try:
            await self._catch_up()
        finally:
            if not self._wake.is_set():
                self._idle.set()

    async def _catch_up(self) -> None:
        if self._all:
            await self._mark_all_stale()
        self._stale |= self._failed
        with Batch() as batch:
            while changed := tuple(islice(self._stale, BATCH_MAX)):
                for name in changed:
                    self._stale.discard(name)
                    with batch.item("/".join(name)):
                        try:
                            await self._update(name)
                        except BaseException:
                            self._failed.add(name)
                            raise
                        self._failed.discard(name)
                await asyncio.sleep(0)  # a batch without changes may never suspend
            self._is_building = self._all
            if self._has_removals:
                await self._erase_removed()

    async def _erase_removed(self) -> None:
        self._has_removals = False
        try:
            _, at = await table_scans.read_in_thread(self._store, View.revision, Removed)
            if self._stale:  # a removal that `at` includes may not be applied to the index yet
                self._has_removals = True
            elif at and not await self._run(lambda index: index.is_erased(at)):
                await self._rewrite(at)
        except BaseException:
            self._has_removals = True
            raise

    async def _rewrite(self, removals: int) -> None:
        """A rewrite needs two copies. Without room for them, deleting the index erases the text."""
        size = await asyncio.to_thread(disk_size, self._path)
        async with contextlib.AsyncExitStack() as stack:
            try:
                await stack.enter_async_context(self._reserve.claim(2 * size, Purpose.COPY))
            except StorageFull:
                await self._delete()
            await self._run(lambda index: index.erase_deleted(removals))

    async def _evict(self, size: int) -> None:
        if await asyncio.to_thread(disk_size, self._path) >= EVICTED_SIZE_MIN:
            await self._delete()

    async def _delete(self) -> None:
        """Delete the index, which is rebuilt as far as the free space allows."""

        def delete() -> None:
            self._close_index()
            delete_files(self._path)

        try:
            await asyncio.get_running_loop().run_in_executor(self._thread, delete)
        finally:
            self._indexed = {}
            self._all = self._is_building = True
            self._idle.clear()
            self._wake.set()

    async def _mark_all_stale(self) -> None:
        self._indexed = await self._run(Index.packages)
        self._all = False  # before the scan, because a snapshot may arrive during it
        try:
            self._stale |= self._indexed.keys() | self._cached_packages()
            async for rows in table_scans.rows(self._store, Release):
                self._stale |= {(row.repository, row.package) for row in rows if row.has_docs}
        except BaseException:
            self._all = True
            raise

    async def _update(self, name: Name) -> None:
        """Reindex a package if its newest archive is not the indexed one."""
        found, known = await self._newest(*name), self._indexed.get(name)
        self._skipped.pop(name, None)
        if found is not None:
            if known and (known.version, known.checksum) == (found.version, found.checksum.hex()):
                return
            if (problem := await self._put(name, found)) is None:
                return
            self._skipped[name] = found.checksum
            structlog.get_logger().warning("docs not indexed", package=name[1], error=problem)
        if known is not None:
            await self._run(lambda index: index.remove(name))
            self._indexed.pop(name, None)

    async def _newest(self, repository: str, package: str) -> _Source | None:
        """The documentation to index for a package: the one published here, else the newest cached one."""
        release = (await self._releases.get(repository, package)).with_docs.latest
        if release is not None and release.docs_checksum is not None:
            return _Source(release.version, release.docs_checksum)
        with self._store.view() as view:
            if (
                not self._upstream
                or repository != PUBLIC
                or package_sources.resolve(view, package) is not PackageSource.UPSTREAM
            ):
                return None
            newest = cached_files.newest_docs(view, package)
        if newest is None:
            return None
        version, row = newest
        return _Source(version, row.checksum, ours=False)

    async def _put(self, name: Name, source: _Source) -> str | None:
        """Index an archive, or return a problem that retrying cannot solve."""
        is_optional = not source.ours and name not in self._indexed
        if is_optional and sum(each.size for each in self._indexed.values()) >= KEPT_ITEMS_MAX:
            return "the index is full"
        await self._reserve.admit(0, Purpose.COPY)  # before the work that a full volume would waste
        try:
            with bulk_reads():
                pack = await self._unpacked.get("docs", source.checksum)
        except NotFound as error:
            return str(error)
        # Not on the index's thread, where searches would wait for it.
        items, is_partial = await asyncio.to_thread(sources.extract_items, pack)
        docs = await asyncio.to_thread(entries.analyze, name[1], items)
        async with self._reserve.claim(await asyncio.to_thread(estimate_size, docs), Purpose.COPY):
            self._indexed[name] = await self._run(
                lambda index: index.put(
                    name, source.version, source.checksum.hex(), docs, is_partial=is_partial
                )
            )
        return None

    async def _run(self, work: Callable[[Index], T]) -> T:
        def call() -> T:
            if self._index is None:
                self._index = Index(self._path)
            return work(self._index)

        return await asyncio.get_running_loop().run_in_executor(self._thread, call)

    async def close(self) -> None:
        """Close the file once the current operation has ended."""
        # Only the thread can check for an index: a canceled operation may still be opening it.
        closed = self._thread.submit(self._close_index)
        self._thread.shutdown(wait=False)
        await asyncio.shield(asyncio.wrap_future(closed))

    def _close_index(self) -> None:
        if self._index is not None:
            with contextlib.suppress(sqlite3.Error):
                self._index.close()
            self._index = None
