"""The task that reads a stored tarball past the caches, to measure whether clients can download."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Iterable, Iterator
from contextlib import asynccontextmanager, suppress
from itertools import islice

from cluster import View
from hexhub.errors import NotFound, Unavailable
from hexhub.hub import Hub
from hexhub.runtime.single_flight import SingleFlight
from hexhub.runtime.task_runner import Task, describe
from hexhub.schema import CachedFile, Release
from hexhub.storage import Blob
from hexhub.storage.backends import cache_usage, fetches_on_demand, open_uncached
from hexhub.storage.damage import Damaged
from hexhub.storage.disk.local import drop_cached_pages
from hexhub.storage.peers.fetching import NoRoomToFetch
from hexhub.storage.s3.connection import Archived

INTERVAL_S = 10.0
TRIES = 3
"""The consecutive failures before the answer is no, and the number of tarballs that are tried."""
SCANNED_ROWS = 50
READ_MAX = 64 * 1024


class DownloadCheck:
    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._reads = SingleFlight[None]()  # a file that hangs must not occupy every thread
        self._turn = 0
        self._failures: deque[object] = deque(maxlen=2 * TRIES)
        """Since the last success: the checksum of each damaged object, or else a unique value."""

    def task(self) -> Task:
        return Task("download_check", self._step, INTERVAL_S, resources=self._canceling)

    async def _step(self) -> None:
        hub = self._hub
        published, mirrored = self._find_tarballs()
        # The mirror replaces its files, so they do not prove that published ones are readable.
        tarballs = published if len(published) > 1 else [*published, *mirrored][:TRIES]
        checksum = tarballs[self._turn % len(tarballs)] if tarballs else None
        cause = await self._try_read(checksum) if checksum else None
        if cause is None:
            self._failures.clear()
        else:
            self._turn += 1
        # Damage counts once per object, and only while a row references it and no upstream has it.
        irreplaceable = tarballs if hub.offline else published
        faults = {
            each for each in self._failures if not isinstance(each, bytes) or each in irreplaceable
        }
        is_failing = len(self._failures) >= TRIES and len(faults) > 1
        problem = self._describe_problem() if is_failing else ""
        if problem != hub.files.integrity.read_problem:
            hub.files.integrity.read_problem = problem
            await hub.checks.measure_readiness()
        if problem:
            raise Unavailable(f"{problem}: {cause}")

    def _find_tarballs(self) -> tuple[list[bytes], list[bytes]]:
        """Return the smallest of the first published and the first mirrored tarballs."""
        with self._hub.store.view() as view:
            releases = islice(view.scan(Release), SCANNED_ROWS)
            files = islice(view.scan(CachedFile, after=("tarballs/",)), SCANNED_ROWS)
            # Different packages come first, so that the loss of one is not taken for all.
            candidates = (*_by_size(_first_of_each_package(view)), *_by_size(releases))
            mirrored = sorted(
                (row.size, row.checksum) for row in files if row.path.endswith(".tar")
            )
        return list(dict.fromkeys(candidates))[:TRIES], [each for _, each in mirrored[:TRIES]]

    async def _try_read(self, checksum: bytes) -> str | None:
        """Record a failure, and return its cause."""
        try:
            async with asyncio.timeout(self._hub.timings.health_probe_s):
                await self._reads.run(checksum, lambda: self._read(checksum))
        except Exception as error:
            is_damage = isinstance(error, NotFound | Damaged | Archived) and not self._is_detached()
            self._failures.append(checksum if is_damage else object())
            if isinstance(error, NotFound):  # its text is that of a 404 page
                return "a tarball is missing"
            return "the read timed out" if isinstance(error, TimeoutError) else describe(error)
        return None

    async def _read(self, checksum: bytes) -> None:
        storage = self._hub.storage
        if self._hub.backlogs.backfill and not (fetches_on_demand(storage) or storage.behind):
            # This node's disk has every object, so it is no cache.
            await _read_start(await storage.open(checksum))
            return
        with suppress(NoRoomToFetch):  # a voter has it, and a full disk is reported separately
            async with open_uncached(storage, checksum) as blob:
                await _read_start(blob)

    def _is_detached(self) -> bool:
        return bool(self._hub.files.collector.ownership.status.detached)

    def _describe_problem(self) -> str:
        """The text is public, so it omits the error."""
        status = self._hub.node.status()
        has_voter = any(each.reachable and not each.replica for each in status.members)
        if self._is_detached():
            problem = "storage detached"
        elif fetches_on_demand(self._hub.storage) and status.replica and not has_voter:
            problem = "no voter can be reached"
        elif all(isinstance(each, bytes) for each in self._failures):
            problem = "stored tarballs are missing or damaged"
        else:
            problem = "storage cannot be read"
        usage = cache_usage(self._hub.storage)
        has_cache = usage is not None and usage.cached_bytes > 0
        return f"{problem}, so only cached files are served" if has_cache else problem

    @asynccontextmanager
    async def _canceling(self) -> AsyncIterator[None]:
        try:
            yield
        finally:
            for task in self._reads.tasks():
                task.cancel()
            await asyncio.gather(*self._reads.tasks(), return_exceptions=True)


def _first_of_each_package(view: View) -> Iterator[Release]:
    after = None
    for _ in range(SCANNED_ROWS):
        if (row := next(view.scan(Release, after=after), None)) is None:
            return
        yield row
        after = (row.repository, row.package)


def _by_size(releases: Iterable[Release]) -> list[bytes]:
    return [each for _, each in sorted((row.size, row.outer_checksum) for row in releases)]


async def _read_start(blob: Blob) -> None:
    if blob.path is not None:
        await asyncio.to_thread(drop_cached_pages, blob.path)
    async for _ in blob.chunks(0, min(blob.size, READ_MAX)):
        pass
