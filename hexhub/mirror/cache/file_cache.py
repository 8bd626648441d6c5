"""Stale-while-revalidate cache of upstream files. Concurrent requests share one fetch.

A fresh file is served immediately. A recently expired file is served immediately and revalidated in
the background. An older file is revalidated first, but served stale if the upstream is slow or
fails. A file that the signed lists confirm counts as fresh. A fetch continues when its clients
disconnect.

Waiting requests are bounded in number and time, and failures are cached for a few seconds. The
waits for an archive count from its last progress, on whichever member downloads it.
"""

from __future__ import annotations

import asyncio
import math
from collections import Counter
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any, TypeVar

import structlog

from hexhub.clock import Clock
from hexhub.errors import (
    BadUpstreamResponse,
    HubError,
    NotFound,
    Unavailable,
    Unreachable,
)
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.downloading import Downloader
from hexhub.mirror.cache.failures import Failures
from hexhub.mirror.cache.fetch_coordinator import SERVING_PEER, ValidatedFile
from hexhub.mirror.cache.freshness import Freshness
from hexhub.mirror.cache.local_records import (
    Validation,
)
from hexhub.mirror.cache.peer_fetching import PeerFetcher
from hexhub.mirror.cache.policies import (
    COLD_WAIT_S,
    PEER_MAX_AGE,
    CachePolicy,
    CacheResult,
    Confirmation,
    Removed,
)
from hexhub.mirror.cache.rejections import Rejections
from hexhub.mirror.cache.running_fetches import (
    MISS_WAIT_S,
    Fetch,
    RunningFetches,
    still_fetching,
    wait_for,
)
from hexhub.mirror.cache.signature_failures import SignatureFailures
from hexhub.mirror.cache.storing import FileStorer
from hexhub.mirror.client.progress import Progress
from hexhub.mirror.client.upstream import Upstream
from hexhub.mirror.signatures.trust import (
    Trust,
)
from hexhub.runtime.shielding import shield
from hexhub.schema import CachedFile
from hexhub.storage import Storage, open_referenced
from hexhub.storage.backends import layers_of
from hexhub.storage.caches.memory import SmallBlobs
from hexhub.storage.spool import is_small

T = TypeVar("T")
FETCHES_MAX = 1000
"""Limit on concurrent fetches. Further fetches are rejected; revalidations already at half of it."""
NEW_FOR = timedelta(seconds=60)
"""For this long, the member that downloaded a file returns it without a revalidation."""
PEER_LIST_WAIT_S = 8.0
"""How long a member waits for a list on behalf of a peer. Shorter than the peer's own timeout."""


class FileCache:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        storage: Storage,
        small: SmallBlobs,
        clock: Clock,
        trust: Trust,
        coordinator: Coordinator,
        folder: Path,
    ) -> None:
        self._upstream = upstream
        self._index = index
        self._storage = storage
        peers = layers_of(storage).peers
        self._copies = peers.queue if peers else None
        self._small = small
        self.now = clock.now
        self._timings = clock.timings
        self.running = RunningFetches()
        self._tasks: set[asyncio.Task[Any]] = set()
        self._confirming: dict[str, asyncio.Task[bool]] = {}
        self.trust = trust
        self.freshness = Freshness(upstream, index, clock, folder)
        self.failures = Failures(clock.now)
        self.rejections = Rejections(index, self.failures, trust, clock.now)
        self.signature_failures = SignatureFailures(
            index, self.failures, trust, self.freshness.validated_at, clock.now
        )
        self.storer = FileStorer(
            upstream,
            index,
            storage,
            small,
            self.freshness,
            self.failures,
            self.rejections,
            trust.admission,
            clock,
        )
        self.peers = PeerFetcher(
            upstream,
            index,
            trust,
            self.freshness,
            self.storer,
            self.signature_failures,
            coordinator,
            clock,
        )
        self.answers: Counter[str] = Counter()
        """Responses by state, which the HTTP layer counts, and rejected downloads."""
        self._downloader = Downloader(
            upstream,
            index,
            trust,
            self.freshness,
            self.storer,
            self.failures,
            self.rejections,
            self.signature_failures,
            self.answers,
            clock,
        )

    @property
    def upstream_name(self) -> str:
        """The name of the upstream whose files are cached."""
        return self._upstream.name

    @property
    def under_way(self) -> int:
        """Number of files being fetched or stored, including queued ones."""
        return len(self._tasks)

    async def get(
        self,
        path: str,
        policy: CachePolicy,
        *,
        newer_than: datetime | None = None,
        patient: bool = False,
        listed: Confirmation | None = None,
    ) -> CacheResult:
        """Return a file, fetching it if needed.

        A file last validated at or before `newer_than` is revalidated first. Otherwise, only a
        `patient` caller waits for a revalidation while the upstream is slow. `listed` is a copy
        that current lists confirm.
        Raises NotFound, Unreachable, BadUpstreamResponse, Unavailable.
        """
        copy = await self.find(path, policy, newer_than, patient=patient, listed=listed)
        self.record_use(copy)
        return copy

    def record_use(self, copy: CacheResult) -> None:
        """Count a result of `find` as a use of the file."""
        if copy.row.read_ahead_at is not None:
            self._index.record_request(copy.row.path)
        # A tarball's row has the time of its download. Other files are replaced under their name.
        if copy.state != "miss" or not copy.row.path.startswith("tarballs/"):
            self._index.record_use(copy.row.path, self.now())

    async def look_up(
        self, path: str, policy: CachePolicy, newer_than: datetime | None = None
    ) -> CacheResult:
        """Like a patient `get`, for the hub's own purposes: it counts as no use."""
        return await self.find(path, policy, newer_than, patient=True)

    async def read_ahead(self, path: str, policy: CachePolicy) -> CachedFile:
        """Download a missing file on this node, or join its fetch. Raises like `get`."""
        return await shield(self._start_fetch(path, policy, FETCHES_MAX // 2, None).outcome)

    async def download_apart(self, path: str, policy: CachePolicy) -> CachedFile:
        """Revalidate a file on this node, in a fetch that no request joins. Raises like `get`."""
        outcome: asyncio.Future[CachedFile] = asyncio.get_running_loop().create_future()
        await self._run(path, policy, outcome, None)
        return outcome.result()

    async def refresh(
        self,
        path: str,
        policy: CachePolicy,
        max_age: timedelta = PEER_MAX_AGE,
        wait_s: float = COLD_WAIT_S,
    ) -> CacheResult:
        """Revalidate a file for a background task, unless it was validated within `max_age`."""
        row = self._index.get(path)
        if row is None or self.storer.is_lost(row):
            return await self.look_up(path, policy)
        # A validation time in the future comes from a wrong clock, and proves nothing.
        age = self.now() - self.freshness.checked_at(row)
        if timedelta() <= age < max_age:
            return CacheResult(row, "hit", age)
        return await self.revalidate(row, policy, wait_s, max_age, slow_wait_s=policy.slow_wait_s)

    async def read(
        self,
        find: Callable[[], Awaitable[CacheResult]],
        use: Callable[[CacheResult], Awaitable[T]],
    ) -> tuple[CacheResult, T]:
        """Return the file from `find` and the result of `use`. Refetch an unreadable file once.

        The row is never dropped: the storage may recover, and the upstream may not have the file.
        """
        copy = await find()
        if self._awaits_copy(copy.row) and (body := await self.peers.fetch_content(copy.row)):
            self._small.put(copy.row.checksum, body)
        try:
            return copy, await use(copy)
        except (Unavailable, BadUpstreamResponse):
            self.failures.record(copy.row.path).is_unreadable = True
        try:
            again = await find()
        finally:
            self.failures.get(copy.row.path).is_unreadable = False
        return again, await use(again)

    def _awaits_copy(self, row: CachedFile) -> bool:
        """Whether a new row has arrived before its small object, whose copy a burst defers.

        Storage would fetch each such object on a stream of its own, and write it before the read.
        """
        return (
            self._copies is not None
            and self._small.get(row.checksum) is None
            and self._copies.may_want(row.checksum)
            and is_small(row.size)
            and self.now() - row.fetched_at < NEW_FOR
            and self.peers.coordinator.has_upstream_access
        )

    async def repair(self, path: str, policy: CachePolicy) -> None:
        """Download a cached file again and wait until it is stored."""
        await self._downloader.download(
            path, policy, None, self.running.progress_of(path), lost=True
        )

    async def _refetched(self, row: CachedFile, policy: CachePolicy) -> CacheResult:
        """Replace a lost object. On failure return the old row, which reads as 503 and not 404."""
        if self.failures.is_missing(row.path):
            return CacheResult(row, "stale", self.freshness.age(row))
        fetch = partial(self.revalidate, row, policy, policy.wait_s, slow_wait_s=policy.slow_wait_s)
        if self.running.is_fetching(row.path):  # a conditional request would store nothing
            copy = await fetch()
            if copy.failed or not self.storer.is_lost(copy.row):
                return copy
        return await fetch()

    async def find(
        self,
        path: str,
        policy: CachePolicy,
        newer_than: datetime | None = None,
        *,
        patient: bool,
        listed: Confirmation | None = None,
    ) -> CacheResult:
        """Like `get`, without recording a use."""
        row = self._index.get(path)
        if row is None:
            try:
                return CacheResult(await self._fetch_on_miss(path, policy), "miss", timedelta())
            except Unreachable as error:
                if (row := self._index.get_any(path)) is None or self.trust.accepts(row):
                    raise
                reason = self.trust.describe_refusal(row)
                raise Unreachable(f"{error}, and {reason}", error.retry_after_s) from None
        if self.storer.is_lost(row):
            return await self._refetched(row, policy)
        age = self.freshness.age(row)
        if newer_than is not None and self.freshness.checked_at(row) <= newer_than:
            max_age = min(PEER_MAX_AGE, self.now() - newer_than)
            return await self.revalidate(row, policy, peer_max_age=max_age)
        if listed is not None and listed.row.checksum == row.checksum:
            age = min(age, max(timedelta(), self.now() - listed.checked_at))
            if listed.held_until is not None:
                return CacheResult(row, "hit", age, fresh_for=listed.held_until - self.now())
            return CacheResult(row, "hit", age, listed=True)
        if policy.fresh is None or age < policy.fresh:
            return CacheResult(row, "hit", age, fresh_for=policy.fresh and policy.fresh - age)
        if self.failures.error(path) is not None:
            return CacheResult(row, "stale", age, failed=True)
        expired = age >= policy.fresh + policy.stale
        # After a 404, the file may have been removed, which is worth waiting for.
        if expired and (
            patient or self.failures.was_missing(path) or not self._upstream.is_slow(policy.site)
        ):
            return await self.revalidate(row, policy, peer_max_age=policy.fresh)
        self.revalidate_soon(path, policy)
        return CacheResult(row, "stale", age, failed=expired)

    def revalidate_soon(self, path: str, policy: CachePolicy) -> None:
        """Start a revalidation in the background."""
        with suppress(Unavailable):  # too many fetches; the next request tries again
            self._start_fetch(path, policy, FETCHES_MAX // 2, policy.fresh)

    async def _fetch_on_miss(self, path: str, policy: CachePolicy) -> CachedFile:
        if (row := self.storer.unstored(path)) is not None and self.trust.accepts(row):
            return row
        # The 404 may be this node's refusal, from before it began to delegate its fetches.
        if self.failures.is_missing(path) and not self.peers.coordinator.substitutes:
            raise NotFound
        failed = self.failures.error(path)
        if failed is not None:
            raise failed.with_traceback(None)
        fetch = self._start_fetch(path, policy, FETCHES_MAX)
        try:
            wait_s = max(policy.wait_s, MISS_WAIT_S.get())
            return await wait_for(fetch, wait_s, policy.slow_wait_s, self._queue())
        except TimeoutError:
            raise still_fetching() from None
        except HubError:
            if not fetch.is_read_ahead:
                raise
        return await self._fetch_on_miss(path, policy)  # read-ahead makes only one attempt

    def _queue(self) -> Progress | None:
        """A member waits while the queue moves, because it would repeat a request that fails."""
        return self._upstream.queue if SERVING_PEER.get() else None

    async def revalidate(
        self,
        row: CachedFile,
        policy: CachePolicy,
        wait_s: float | None = None,
        peer_max_age: timedelta | None = PEER_MAX_AGE,
        *,
        slow_wait_s: float = 0.0,
    ) -> CacheResult:
        """Revalidate a file, or return it as stale. Without `peer_max_age`, no member is asked."""
        if self.failures.error(row.path) is not None:
            return CacheResult(row, "stale", self.freshness.age(row), failed=True)
        wait_s = wait_s or self._upstream.settings.wait_s
        try:
            began = self.now()
            while True:
                fetch = self._start_fetch(row.path, policy, FETCHES_MAX // 2, peer_max_age)
                new = await wait_for(fetch, wait_s, slow_wait_s, self._queue())
                # A fetch that was already running may have accepted an older copy from a member.
                if fetch.peer_max_age is None:
                    break
                if peer_max_age is not None and (
                    fetch.peer_max_age <= peer_max_age
                    or self.freshness.checked_at(new) >= began - peer_max_age
                ):
                    break
        except NotFound as error:
            # Object stores report permission errors the same way, so a removal needs confirmation.
            if policy.removed is not None:
                with suppress(TimeoutError):
                    async with asyncio.timeout(2 * wait_s):  # for each of the two lists
                        if await shield(self._confirm_removal(row, policy.removed, error)):
                            raise
            unconfirmed = policy.removed is not None or policy.is_list
            return CacheResult(row, "stale", self.freshness.age(row), failed=unconfirmed)
        except (TimeoutError, Unavailable, BadUpstreamResponse):
            return CacheResult(row, "stale", self.freshness.age(row), failed=True)
        return CacheResult(new, "revalidated", self.freshness.age(new))

    def _confirm_removal(
        self, row: CachedFile, removed: Removed, error: NotFound
    ) -> asyncio.Task[bool]:
        """The running check of a 404, or a new one. It outlasts clients of a slow upstream."""

        async def confirm() -> bool:
            try:
                return await removed(row, error)
            finally:
                del self._confirming[row.path]

        if row.path not in self._confirming:
            self._confirming[row.path] = self._spawn(confirm())
        return self._confirming[row.path]

    def _spawn(self, work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        task = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def _start_fetch(
        self,
        path: str,
        policy: CachePolicy,
        limit: int,
        peer_max_age: timedelta | None = PEER_MAX_AGE,
    ) -> Fetch:
        """The running fetch of a path, or a new one. Raises Unavailable at `limit` fetches."""
        fetch = self.running.by_path.get(path)
        # Two members that select each other, as two releases can, would wait for each other.
        if fetch is None or (fetch.is_delegated and SERVING_PEER.get()):
            if len(self.running.by_path) >= limit:
                raise Unavailable("too many files are being fetched from the upstream", 5)
            loop = asyncio.get_running_loop()
            outcome: asyncio.Future[CachedFile] = loop.create_future()
            progress = Progress(is_awaited=not policy.is_read_ahead) if policy.is_archive else None
            is_delegated = peer_max_age is not None and bool(self.peers.coordinator.peer_for(path))
            fetch = Fetch(
                outcome, loop.time(), peer_max_age, progress, policy.is_read_ahead, is_delegated
            )
            self.running.by_path[path] = fetch
            self._spawn(self._run(path, policy, outcome, peer_max_age))
        return fetch

    async def _run(
        self,
        path: str,
        policy: CachePolicy,
        outcome: asyncio.Future[CachedFile],
        peer_max_age: timedelta | None,
    ) -> None:
        """Fetch a file and resolve `outcome`, possibly before the storage write completes."""

        def settle(row: CachedFile, peer_file: ValidatedFile | None = None) -> None:
            if outcome.done():
                return
            checked_at = min(peer_file.checked_at, self.now()) if peer_file else self.now()
            self.rejections.end(row, checked_at)
            self.signature_failures.end(path, checked_at)
            self.failures.end(path)
            if not policy.is_fill or old is not None:  # a new row has this time
                self.freshness.validations.put(path, Validation(row.checksum, checked_at))
            self.freshness.record_headers(row, peer_file.headers if peer_file else None)
            self.running.end(path, outcome)
            outcome.set_result(row)

        old = None
        try:
            old = self._index.get(path)
            lost = old is not None and self.storer.is_lost(old)
            # Another member would only return the row of the lost object again.
            peer_file = None if lost else await self.peers.fetch(path, policy, peer_max_age)
            if peer_file is None:
                if (direct := self.running.end_delegation(path, outcome)) and not lost:
                    settle(await shield(direct.outcome))
                    return
                if policy.prepare is not None:
                    await policy.prepare(path)
                try:
                    progress = self.running.progress_of(path)
                    settle(
                        await self._downloader.download(path, policy, settle, progress, lost=lost)
                    )
                    return
                except NotFound as refusal:
                    if (peer_file := await self.peers.fetch_refused(path, policy, refusal)) is None:
                        raise
            await self.storer.adopt(peer_file, policy, partial(settle, peer_file=peer_file))
        except asyncio.CancelledError:
            self.running.end(path, outcome)
            outcome.cancel()
            raise
        except Exception as error:
            if outcome.done():
                structlog.get_logger().warning(
                    "failed to cache upstream file", path=path, reason=str(error)
                )
                return
            self.running.end(path, outcome)
            outcome.set_exception(error)
            outcome.exception()  # mark as retrieved, since no client may be waiting
            if isinstance(error, NotFound) and old is not None and policy.removed is not None:
                self._confirm_removal(old, policy.removed, error)

    async def fetch_for_peer(
        self, path: str, policy: CachePolicy, newer_than: datetime | None, *, stores_body: bool
    ) -> ValidatedFile:
        """Fetch a file for another member, which then writes its row.

        Unless that member stores the body itself, this returns once the object is durable here.
        """
        wait_s = PEER_LIST_WAIT_S if policy.is_list else self._upstream.settings.wait_s
        if policy.is_archive:  # after a failure, the member would start a second download
            policy, wait_s = replace(policy, slow_wait_s=math.inf), policy.wait_s
        if newer_than is None:
            copy = await self.look_up(path, policy)
        else:
            copy = await self.refresh(path, policy, self.now() - newer_than, wait_s)
        if copy.failed:
            raise Unreachable("this member cannot reach the upstream")
        body = self._small.get(copy.row.checksum) if is_small(copy.row.size) else None
        found = ValidatedFile(
            copy.row,
            self.freshness.checked_at(copy.row),
            body,
            headers=self.freshness.headers.get(copy.row),
        )
        if body is not None and stores_body:
            return found
        is_overdue = self._small.unstored.get(copy.row.checksum) is not None
        async with asyncio.timeout(
            self._timings.mirror_store_wait_s if is_overdue else COLD_WAIT_S
        ):
            self.storer.writer.hurry()
            await self._index.wait_until_stored(path)
            # A downloaded file stays in the index only if it was stored.
            if (row := self._index.get(path)) is None or row.checksum != copy.row.checksum:
                raise Unavailable("this member has not stored the file")
            if copy.state != "miss":
                await open_referenced(self._storage, copy.row.checksum)
        return found

    def evict(self, path: str) -> None:
        """Evict a file, along with any cached 404 or failure for its path."""
        self.freshness.validations.discard(path)
        self.failures.discard(path)
        self._index.drop(path)

    def is_rolled_back(self, path: str) -> bool:
        """Whether the upstream's file was rejected as a rollback, and it has not refused it since."""
        row = self._index.get(path)
        return (
            row is not None and row.rejected_at is not None and not self.failures.is_missing(path)
        )

    async def close(self) -> None:
        """Store the files that were already served, and cancel the other downloads and writes."""
        self.storer.writer.hurry()
        with suppress(TimeoutError):
            async with asyncio.timeout(self._timings.mirror_last_store_s):
                await self._index.wait_until_all_stored()
        tasks = list(self._tasks)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await self.storer.writer.close()
        await self.freshness.save()
        await self.peers.coordinator.close()
