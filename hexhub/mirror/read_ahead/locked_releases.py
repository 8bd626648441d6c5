"""Caches the public releases of uploaded lock files, as if a client had requested them.

Each upload is handled once. An evicted release therefore stays evicted until the next upload, or
a quota would make the hub download it in a loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from datetime import datetime, timedelta

from cluster import Change, View
from hexhub.derived import table_scans
from hexhub.domain.projects import projects
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.formats.repository.resource_path import tarball_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.read_ahead.steps import Outcome, Step, Steps
from hexhub.mirror.registry.private_names import PACKAGE_NAME, PrivateNames
from hexhub.runtime.task_runner import for_each
from hexhub.schema import PUBLIC, ProjectLock, Release

RETRIED_FOR = timedelta(days=1)
"""How long after an upload its downloads are retried, also after a restart or failover."""
PENDING_MAX = 50_000
EXPECTED_FOR = timedelta(minutes=2)
"""How long the other members assume that an upload's downloads are running."""


class LockedReleases:
    def __init__(
        self,
        index: CacheIndex,
        names: PrivateNames,
        steps: Steps,
        now: Callable[[], datetime],
        wake: asyncio.Event,
    ) -> None:
        self._store = index.store
        self._names = names
        self._steps = steps
        self._now = now
        self._must_scan = True
        self._uploads: dict[tuple[str, ...], datetime] = {}
        """The lock files that have changed since the last run, and when."""
        self._running: set[tuple[str, ...]] = set()
        self._pending: dict[tuple[str, str | None], datetime] = {}
        """The latest upload of each package and version. Without one, only the entry is needed."""
        self._retry_at: dict[tuple[str, str | None], datetime] = {}
        self.wake = wake
        """Starts the task of read-ahead."""
        self.close = self._store.subscribe(self._changed)

    def _changed(self, change: Change) -> None:
        keys = [key for record, key in change.keys or () if record is ProjectLock]
        if keys or change.keys is None:
            self._uploads |= dict.fromkeys(keys, self._now())
            if change.keys is None or len(self._uploads) > PENDING_MAX:  # it may never run here
                self._must_scan, self._uploads = True, {}
            self.wake.set()

    def is_in_progress(self, key: tuple[str, ...]) -> bool:
        """Whether the first attempt to download a lock file's releases has yet to end."""
        at = self._uploads.get(key)
        return key in self._running or (at is not None and self._now() < at + EXPECTED_FOR)

    async def run(self) -> None:
        """Cache the releases of new uploads, and retry those that are still missing."""
        since = self._now() - RETRIED_FOR
        self._running = set(self._uploads)
        try:
            await self._queue_uploads(since)
            self._pending = {key: at for key, at in self._pending.items() if at > since}
            self._retry_at = {key: at for key, at in self._retry_at.items() if at > self._now()}
            await for_each([key for key in self._pending if key not in self._retry_at], self._cache)
        finally:
            self._running = set()

    async def _queue_uploads(self, since: datetime) -> None:
        """Only the first run, or the one after a snapshot, reads every lock file."""
        if self._must_scan:
            self._must_scan = False
            for row in await table_scans.collect_rows(self._store, ProjectLock):
                if row.uploaded_at > since:
                    self._uploads[row.organization, row.project, row.ref] = row.uploaded_at
        for key, at in list(self._uploads.items()):
            with self._store.view() as view:
                lock = view.get(ProjectLock, *key)
            if lock is not None and lock.uploaded_at > since:
                await self._queue(lock, since)
            if self._uploads.get(key) is at:  # or else it was uploaded again meanwhile
                del self._uploads[key]

    async def _queue(self, lock: ProjectLock, since: datetime) -> None:
        for key in await table_scans.read_in_thread(self._store, self._upstream_needs, lock):
            if len(self._pending) < PENDING_MAX:
                self._pending[key] = max(lock.uploaded_at, self._pending.get(key, since))

    def _upstream_needs(self, view: View, lock: ProjectLock) -> list[tuple[str, str | None]]:
        def is_upstream(repository: str, name: str) -> bool:
            is_public = repository == PUBLIC and bool(PACKAGE_NAME.fullmatch(name))
            return is_public and self._names.source(name) is PackageSource.UPSTREAM

        def needs() -> Iterator[tuple[str, str | None]]:
            for each in projects.releases(view, lock):
                if is_upstream(each.repository, each.name):
                    yield each.name, each.version
                elif lock.can_pin(each.repository) and (
                    hosted := view.get(Release, each.repository, each.name, each.version)
                ):
                    for one in hosted.requirements:
                        if one.optional and is_upstream(one.repository, one.package):
                            yield one.package, None

        return list(needs())

    async def _cache(self, key: tuple[str, str | None]) -> None:
        name, version = key
        is_missing = version is not None and not self._steps.is_cached(tarball_path(name, version))
        step = Step(name, version and f"== {version}", with_tarball=is_missing, is_request=True)
        result = await self._steps.run(step)
        # mix requests the entry of an optional dependency, even if the lock file lacks it.
        optional = (each.package for each in result.dependencies if each.requirement is None)
        results = [result] + [
            await self._steps.run(Step(each, None, is_request=True))
            for each in optional
            if self._names.source(each) is PackageSource.UPSTREAM
        ]
        unfinished = [each for each in results if each.outcome is not Outcome.DONE]
        if not unfinished:
            del self._pending[key]
        elif times := [each.until for each in unfinished if each.outcome is Outcome.FAILED]:
            self._retry_at[key] = min(filter(None, times))
