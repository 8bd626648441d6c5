"""Selects the missing files of the incomplete packages on one member, and records the failures."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Sequence
from datetime import datetime, timedelta
from functools import partial

from hexhub.clock import Clock
from hexhub.derived import table_scans
from hexhub.domain.operations import complete_mirror
from hexhub.mirror.background_downloads.queue import NOT_STORED, DownloadQueue, Postponed, Priority
from hexhub.mirror.cache.backoff import retry_time
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.complete.coverage import Coverage
from hexhub.mirror.complete.gaps import INSTALLERS, Cause, Gap, is_installer_list
from hexhub.mirror.complete.package_fill import Attempts, PackageFill
from hexhub.mirror.registry.package_refresher import OUTDATED_ENTRY
from hexhub.mirror.toolchains.installs import Installers
from hexhub.schema import FillFailure

WORKERS = 24
"""More than the connections, because each package also waits for its storage write.

New releases have as many more, because a turn of the others can take minutes.
"""
TURN_FILES = 25
"""A package with many releases takes several turns, so that a new release never waits long."""
FAILURES_MAX = 100
"""Consecutive new failures of entries or of tarballs, as behind a web filter, pause the fill."""
FAILURE_PAUSE = timedelta(minutes=10)
INSTALLERS_EVERY = timedelta(hours=1)
LISTS_WAIT_S = 1.0
NO_SPACE = {
    "volume": "the rest of the volume is reserved for the packages in use; enlarge it",
    "quota": "the cache has reached 90% of its quota; raise it",
}


class Fill:
    def __init__(
        self,
        index: CacheIndex,
        coverage: Coverage,
        packages: PackageFill,
        installers: Installers,
        queue: DownloadQueue,
        clock: Clock,
    ) -> None:
        self._index = index
        self._store = index.store
        self._coverage = coverage
        self._packages = packages
        self._installers = installers
        self._queue = queue
        self.installers_due = clock.now()
        self._now = clock.now
        self._running = coverage.running
        self._is_stopping = False
        self._failures: Counter[str] = Counter()
        self._paused: tuple[datetime, str, str] | None = None
        """The start, reason and kind of file of the last pause, until such a file is stored."""

    async def run(self) -> None:
        """Download until the queue is empty or a limit applies. Raises ClusterError."""
        lists = asyncio.create_task(self._refresh_installers())
        try:
            await self._download()
            # The lists have another host, which must not delay a package if it hangs.
            while (await asyncio.wait([lists], timeout=LISTS_WAIT_S))[1]:
                await self._download()
            lists.result()
        finally:
            lists.cancel()
            await asyncio.gather(lists, return_exceptions=True)

    async def _download(self) -> None:
        is_stopped = await self._publish_stop()
        if self._coverage.is_queued and not (is_stopped or self._queue.fill_obstacle):
            await self._store.barrier()  # the previous member's rows, and no fill without a quorum
            self._is_stopping = False
            await self._work()
            await self._publish_stop()

    async def _publish_stop(self) -> bool:
        """A retry after a pause resolves nothing yet, or the problem would never be emailed."""
        if not self._coverage.is_queued:
            self._paused = None
        paused, lack = self._paused, self._coverage.is_queued and await self._lack_of_space()
        reason = lack or (paused[1] if paused else None)
        with self._store.view() as view:
            recorded = complete_mirror.stop_reason(view)
        if reason != recorded:
            await self._store.transact(complete_mirror.set_stop_reason, reason)
        return bool(lack or (paused and abs(self._now() - paused[0]) < FAILURE_PAUSE))

    async def _lack_of_space(self) -> str | None:
        await self._queue.space.measure(0)
        lack = self._queue.space.lack(is_fill=True, counts_for_quota=True)
        return lack and f"{NO_SPACE[lack]}, or turn off the complete mirror"

    async def _work(self) -> None:
        """Start packages as they are queued, so that one slow download delays no other."""
        coverage, turns = self._coverage, set[asyncio.Task[None]]()
        try:
            while True:
                coverage.has_work.clear()
                while len(turns) < 2 * WORKERS and not self._is_stopping:
                    last = Priority.RETRY if len(turns) < WORKERS else Priority.NEW_RELEASE
                    if (name := coverage.next_package(last)) is None:
                        break
                    self._running.add(name)
                    turns.add(turn := asyncio.create_task(self._turn(name)))
                    turn.add_done_callback(lambda _: coverage.has_work.set())
                if not turns:
                    return
                await coverage.has_work.wait()
                for turn in [each for each in turns if each.done()]:
                    turns.remove(turn)
                    turn.result()
        finally:
            for turn in turns:
                turn.cancel()
            await asyncio.gather(*turns, return_exceptions=True)
            self._running.clear()
            coverage.changed.set()

    async def _turn(self, name: str) -> None:
        coverage, attempts = self._coverage, Attempts()
        found = await coverage.examine(name)
        gaps = coverage.due(found)
        priority = coverage.priority(name, found) or Priority.RETRY
        if priority is Priority.NEWEST:
            gaps = [gap for gap in gaps if not gap.version or gap.path == found.newest]
        for row in found.unlisted:
            self._index.drop_unrequested(row)
        # The last, large packages use every connection.
        width = max(1, WORKERS // len(self._running))
        try:
            await self._packages.run(name, gaps[:TURN_FILES], priority, attempts, width)
        except Postponed:
            self._is_stopping = True
        for path in attempts:
            await self._index.wait_until_stored(path)
        found = await coverage.examine(name)
        is_unstored = any(attempts.get(gap.path) == "" for gap in found.gaps)
        if is_unstored and await self._lack_of_space():  # those files are pending, and not at fault
            attempts = {path: error for path, error in attempts.items() if error}
            self._is_stopping = True
        failed = self._failures_of(name, found.gaps, attempts)
        ended = [(name, row.path) for row in found.ended_failures[: complete_mirror.BATCH_MAX]]
        if failed or ended:
            await self._store.transact(complete_mirror.update_failures, failed, ended)
            await coverage.examine(name)
        elif not attempts and coverage.due(found) == gaps != []:
            self._is_stopping = True  # never repeat a turn that had no effect without a pause
        self._running.remove(name)

    def _failures_of(self, name: str, gaps: Sequence[Gap], attempts: Attempts) -> list[FillFailure]:
        """An attempted file that is still missing has failed, whatever its download reported."""
        now, failed = self._now(), []
        missing = {gap.path: gap for gap in gaps if gap.cause is not Cause.EXCLUDED}
        for path, error in attempts.items():
            kind = path.partition("/")[0]
            if (gap := missing.get(path)) is None:
                del self._failures[kind]
                if self._paused and self._paused[2] == kind and not self._is_stopping:
                    self._paused, self._is_stopping = None, True  # the next run reports the end
                continue
            is_outdated = kind == "packages" and self._index.get(path) is not None
            reason = error or (OUTDATED_ENTRY if is_outdated else NOT_STORED)
            since = min(now, gap.failure.since) if gap.failure else now
            retry_at = retry_time(since, now)
            failed.append(
                FillFailure(package=name, path=path, reason=reason, since=since, retry_at=retry_at)
            )
            self._failures[kind] += gap.failure is None
            if self._failures[kind] >= FAILURES_MAX:
                del self._failures[kind]
                self._paused = (
                    now,
                    f"{FAILURES_MAX} files in a row failed ({reason}); check the upstream, the proxy and the storage",
                    kind,
                )
                self._is_stopping = True
        return failed[: complete_mirror.BATCH_MAX]

    async def _refresh_installers(self) -> None:
        """The lists that fail become exceptions, because their installers are unknown."""
        if (now := self._now()) < self.installers_due:
            return
        try:
            download = partial(self._queue.replace, priority=Priority.NEW_RELEASE)
            errors = await self._installers.refresh_lists(download)
        except Postponed:
            return
        with self._store.view() as view:
            old = {row.path: row.since for row in view.scan(FillFailure, INSTALLERS)}
        since = {path: old.get(path, now) for path in errors}
        retries = (retry_time(each, now) for each in since.values())
        self.installers_due = due = min([now + INSTALLERS_EVERY, *retries])
        failed = [
            FillFailure(package=INSTALLERS, path=path, reason=why, since=since[path], retry_at=due)
            for path, why in errors.items()
        ]
        ended = [(INSTALLERS, path) for path in old.keys() - errors if is_installer_list(path)]
        if failed or ended:
            await self._store.transact(complete_mirror.update_failures, failed, ended)

    async def delete_records(self) -> None:
        """Delete the failures and the stop reason, after the setting was turned off."""
        async for rows in table_scans.rows(self._store, FillFailure):
            for start in range(0, len(rows), size := complete_mirror.BATCH_MAX):
                keys = [(row.package, row.path) for row in rows[start : start + size]]
                await self._store.transact(complete_mirror.update_failures, (), keys)
        with self._store.view() as view:
            reason = complete_mirror.stop_reason(view)
        if reason is not None:
            await self._store.transact(complete_mirror.set_stop_reason, None)
