"""Starts walks from the packages in use, and deletes the files that none of them needs.

Whether a package needs a walk follows from the tables, so a restart or failover loses no change.
The records of finished walks only save work.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Iterable, MutableMapping, Set
from contextvars import Context
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import partial
from itertools import compress, starmap

from cachetools import LRUCache

from hexhub.derived import time_slices
from hexhub.derived.active_rules import ActiveRules
from hexhub.formats.packages.version import is_stable
from hexhub.formats.repository.resolution import ANY
from hexhub.formats.repository.resource_path import entry_path
from hexhub.mirror.background_downloads.expiry import Expiry
from hexhub.mirror.background_downloads.queue import DownloadQueue
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.totals import ENTRIES, TARBALLS, group_of
from hexhub.mirror.cache.usage import Usage
from hexhub.mirror.eviction import Eviction
from hexhub.mirror.read_ahead.locked_releases import LockedReleases
from hexhub.mirror.read_ahead.steps import Result, Step, Steps
from hexhub.mirror.read_ahead.suspension import Suspension
from hexhub.mirror.read_ahead.toolchains import ToolchainReadAhead
from hexhub.mirror.read_ahead.walk import Walk
from hexhub.mirror.registry.list_poller import POLL_EVERY_S, ListPoller
from hexhub.runtime.burst import Burst
from hexhub.runtime.task_runner import Task, for_each
from hexhub.schema import ProjectLock

REPEAT_AFTER = timedelta(days=1)
CONCURRENCY = 4
CLIENT_WALKS_MAX = 200
RESULTS_MAX = 5000


@dataclass(frozen=True, slots=True)
class _Finished:
    """A walk's selection holds `until` then, unless the rules, its entries or `versions` change."""

    selected: tuple[str, ...]
    """Interned paths, because most packages have dependencies in common."""
    versions: int
    """A hash of the package's releases in use."""
    rules: int
    until: datetime
    is_postponed: bool
    """Such a walk is repeated as soon as the queue can take its files."""
    failures: dict[str, Result]


class ReadAhead:
    def __init__(
        self,
        index: CacheIndex,
        usage: Usage,
        poller: ListPoller,
        rules: ActiveRules,
        queue: DownloadQueue,
        suspension: Suspension,
        steps: Steps,
        locked: LockedReleases,
        toolchains: ToolchainReadAhead,
        coordinator: Coordinator,
        expiry: Expiry,
        eviction: Eviction,
        burst: Burst,
    ) -> None:
        self._burst = burst
        self._index = index
        self._usage = usage
        self._poller = poller
        self._now = rules.now
        self._rules = rules
        self._queue = queue
        self.suspension = suspension
        self.steps = steps
        self._locked = locked
        self.toolchains = toolchains
        self._expiry = expiry
        self._eviction = eviction
        self._coordinator = coordinator
        self.client_walks: dict[str, asyncio.Task[None]] = {}
        self._finished: dict[str, _Finished] = {}
        self._checksums: dict[str, bytes | None] = {}
        """The entries from which the walks selected; None if one was missing, or changed between them."""
        self._changed: set[str] = set()
        self._running = asyncio.Lock()
        self._was_exceeded = False
        index.watchers.append(self._note_change)
        index.use_watchers.append(self._note_change)

    def _note_change(self, path: str | None) -> None:
        if path is None:
            self._finished, self._checksums = {}, {}
        elif self._poller.is_followed and path.startswith((ENTRIES, TARBALLS)):
            self._changed.add(group_of(path)[1])

    @property
    def _can_walk(self) -> bool:
        """After a burst, the periodic walk covers its packages."""
        return not self._burst.is_active and self._queue.can_read_ahead

    def follow(self, name: str, *, with_tarballs: bool) -> None:
        """Start a walk from an entry that a client has requested for the first time."""
        walks = self.client_walks
        if name not in walks and len(walks) < CLIENT_WALKS_MAX and self._can_walk:
            walk = Walk(self.steps, {}, with_tarballs=with_tarballs, only_new=True)
            # The walk outlasts the request, and must not share its trace or log fields.
            walks[name] = asyncio.create_task(walk.run(name, [ANY]), context=Context())
            walks[name].add_done_callback(lambda _: walks.pop(name))

    def task(self) -> Task:
        """Return the task that follows changes. It acts on the member that refreshes packages."""
        wake = self._locked.wake
        return Task("mirror_read_ahead", self.run, 2 * POLL_EVERY_S, wake=wake, on_copy=False)

    async def run(self) -> None:
        """Walk from the changed packages that are in use, and delete unneeded files."""
        async with self._running:
            await self._run()

    async def enforce_quota(self) -> None:
        """Evict the excess. The member whose walks show the unneeded files gets the first turn."""
        is_exceeded = (await self._eviction.measure()).is_exceeded
        was_exceeded, self._was_exceeded = self._was_exceeded, is_exceeded
        if is_exceeded and self._queue.has_read_ahead:
            if self._coordinator.is_refresher():
                await self.run()
            elif not was_exceeded:
                return
        await self._eviction.enforce_quota()

    async def _run(self) -> None:
        await self._eviction.measure()
        await self._queue.space.measure()
        self.suspension.track()
        is_refresher = self._coordinator.is_refresher()
        if is_refresher:
            self._expiry.delete_removed()
        is_active = is_refresher and not self._index.is_offline()
        names = await self._usage.packages() if is_active and self._queue.has_read_ahead else set()
        self._poller.is_followed = bool(names)
        self._finished = {name: walk for name, walk in self._finished.items() if name in names}
        if not is_active:
            return
        if self._queue.has_read_ahead:  # first, because the walks can use up the budget
            await self._locked.run()
        is_expiry_due = await self._expiry.is_due()
        needs_room = self._queue.has_read_ahead and self._eviction.needs_headroom
        follow = partial(self._walk, LRUCache(RESULTS_MAX), must_select=is_expiry_due or needs_room)
        await for_each(await self._due(names), follow, CONCURRENCY)
        if (is_expiry_due or needs_room) and self._finished.keys() == names:
            selected = await self._selected()
            if needs_room:
                await self._eviction.make_headroom(selected)
            if is_expiry_due:
                await self._expiry.run(selected)
            if needs_room:  # the walks that waited for room continue now
                follow = partial(self._walk, LRUCache(RESULTS_MAX), must_select=False)
                await for_each(await self._due(names), follow, CONCURRENCY)

    async def _selected(self) -> set[str]:
        selected = set(await self.toolchains.selected())
        walks = [each.selected for each in self._finished.values()]
        await time_slices.gather(map(selected.update, walks))
        return selected

    async def _due(self, names: Set[str]) -> list[str]:
        """Return the packages to walk. The changed ones precede retries and first walks."""
        changed, self._changed, now = self._changed, set(), self._now()
        # An evicted file does not count, or a quota would make the hub download it in a loop.
        rows = map(self._index.get, self._checksums.keys() & map(entry_path, changed))
        entries = {row.path for row in rows if row and row.checksum != self._checksums[row.path]}
        for path in entries:
            del self._checksums[path]
        has_room = not self._queue.space.lack(is_fill=False, counts_for_quota=True)

        def is_due(name: str, walk: _Finished) -> bool:
            is_used_differently = name in changed and walk.versions != hash(
                (*self._usage.versions(name),)
            )
            if is_used_differently or (entries and not entries.isdisjoint(walk.selected)):
                self._finished[name] = walk = replace(walk, until=now)
            is_outdated = walk.until <= now or walk.rules != self._rules.changes
            return is_outdated or (walk.is_postponed and has_room)

        walks = list(self._finished.items())
        due = await time_slices.gather(starmap(is_due, walks))
        backlog = {name: walk.is_postponed for name, walk in compress(walks, due)}
        backlog |= {name: name not in changed for name in sorted(names - self._finished.keys())}
        return sorted(backlog, key=backlog.__getitem__)

    async def _walk(
        self, results: MutableMapping[Step, Result], name: str, *, must_select: bool
    ) -> None:
        """With `must_select`, walk through the cached files even if no download is possible."""
        if not (must_select or self._can_walk):
            return
        rules, versions = self._rules.changes, self._usage.versions(name)
        walk = Walk(self.steps, results, with_tarballs=True)
        if self._index.get(entry_path(name)) is not None:
            await walk.run(name, _requirements(versions))
        await self._expiry.retain(walk.selected)
        selected = {entry_path(name): None} | walk.selected
        for path, checksum in selected.items():
            if path.startswith(ENTRIES) and self._checksums.setdefault(path, checksum) != checksum:
                self._checksums[path] = None
        until = min([*walk.deadlines, self._now() + REPEAT_AFTER])
        paths = tuple(map(sys.intern, selected))
        if walk.is_postponed and name in self._finished:  # it has not retried them
            walk.failures = self._finished[name].failures | walk.failures
        self._finished[name] = _Finished(
            paths, hash((*versions,)), rules, until, walk.is_postponed, walk.failures
        )

    def is_downloading(self, *lock_key: str) -> bool:
        """Whether the releases of a project's lock file are being downloaded."""
        is_due = self._locked.is_in_progress(lock_key) and self._queue.has_read_ahead
        return is_due and not (self._index.is_offline() or self.suspension.reason)

    def locked_advice(self, lock: ProjectLock) -> str:
        """Return why a locked release may be uncached, or how to cache it."""
        if not self._queue.has_read_ahead:
            return "read-ahead is off for its upstream, so build through the hub once"
        if reason := self.suspension.reason:
            return f"background downloads wait, because {reason}"
        if self.is_downloading(lock.organization, lock.project, lock.ref):
            return "it is being downloaded"
        return (
            "its download is postponed, failed or was evicted; upload the lock file again to retry"
        )

    def failures(self) -> dict[str, Result]:
        """Return the files that the walks have failed to cache, unless they also lack the room."""
        if self._queue.space.lack(is_fill=False, counts_for_quota=True):
            return {}
        failed = (each for walk in self._finished.values() for each in walk.failures.items())
        return {path: result for path, result in failed if self._index.get_any(path) is None}

    async def close(self) -> None:
        """Cancel the walks that clients started."""
        self._locked.close()
        walks = list(self.client_walks.values())
        for walk in walks:
            walk.cancel()
        await asyncio.gather(*walks, return_exceptions=True)


def _requirements(versions: Iterable[str]) -> list[str]:
    """Return requirements for the highest release, and for each major and minor series."""
    found = {ANY}
    for version in versions:
        major, minor, _ = version.split(".", 2)
        # A lower release of the series replaces one that is removed or blocked.
        found |= {
            f"~> {major}.0",
            f"~> {major}.{minor}.0" if is_stable(version) else f"~> {version}",
        }
    return sorted(found)
