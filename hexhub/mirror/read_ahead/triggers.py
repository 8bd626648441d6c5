"""Starts walks from the packages in use, and deletes the files that none of them needs.

Whether a package needs a walk follows from the tables, so a restart or failover loses no change.
The records of finished walks only save work.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping, Set
from contextvars import Context
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import partial
from itertools import compress, starmap

from hexhub.derived import time_slices
from hexhub.derived.active_rules import ActiveRules
from hexhub.formats.packages.version import is_stable
from hexhub.formats.repository.resolution import ANY
from hexhub.formats.repository.resource_path import entry_path, tarball_path
from hexhub.mirror.background.allowance import Allowance
from hexhub.mirror.background.expiry import Expiry
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.totals import ENTRIES, TARBALLS, group_of
from hexhub.mirror.cache.usage import Usage
from hexhub.mirror.eviction import Eviction
from hexhub.mirror.read_ahead.steps import Outcome, Result, Step, Steps
from hexhub.mirror.read_ahead.toolchains import ToolchainReadAhead
from hexhub.mirror.read_ahead.walk import Walk
from hexhub.mirror.registry.list_poller import POLL_EVERY_S, ListPoller
from hexhub.runtime.task_runner import Task, for_each

REPEAT_AFTER = timedelta(days=1)
RETRY_MIN = timedelta(seconds=25)
POSTPONED_MAX = timedelta(minutes=5)
FAILED_MAX = timedelta(hours=6)
"""The longest delays before an incomplete walk is repeated."""
CONCURRENCY = 4
CLIENT_WALKS_MAX = 200


@dataclass(frozen=True, slots=True)
class _Finished:
    """A walk's selection holds `until` then, unless the rules, its entries or `versions` change."""

    selected: Mapping[str, bytes | None]
    versions: list[str]
    """The package's releases in use."""
    rules: int
    until: datetime
    retry_delay: timedelta | None
    """None if the walk was complete."""


class ReadAhead:
    def __init__(
        self,
        index: CacheIndex,
        usage: Usage,
        poller: ListPoller,
        rules: ActiveRules,
        allowance: Allowance,
        steps: Steps,
        toolchains: ToolchainReadAhead,
        coordinator: Coordinator,
        expiry: Expiry,
        eviction: Eviction,
    ) -> None:
        self._index = index
        self._usage = usage
        self._poller = poller
        self._now = rules.now
        self._rules = rules
        self.allowance = allowance
        self.steps = steps
        self.toolchains = toolchains
        self._expiry = expiry
        self._eviction = eviction
        self._coordinator = coordinator
        self.client_walks: dict[str, asyncio.Task[None]] = {}
        self._finished: dict[str, _Finished] = {}
        self._changed: set[str] = set()
        self._running = asyncio.Lock()
        self._was_exceeded = False
        index.watchers.append(self._note_change)
        index.use_watchers.append(self._note_change)

    def _note_change(self, path: str | None) -> None:
        if path is None:
            self._finished = {}
        elif self._poller.is_followed and path.startswith((ENTRIES, TARBALLS)):
            self._changed.add(group_of(path)[1])

    def follow(self, name: str, *, with_tarballs: bool) -> None:
        """Start a walk from an entry that a client has requested for the first time."""
        walks = self.client_walks
        if name not in walks and len(walks) < CLIENT_WALKS_MAX and self.allowance.is_available:
            walk = Walk(self.steps, {}, with_tarballs=with_tarballs, only_new=True)
            # The walk outlasts the request, and must not share its trace or log fields.
            walks[name] = asyncio.create_task(walk.run(name, [ANY]), context=Context())
            walks[name].add_done_callback(lambda _: walks.pop(name))

    def task(self, refreshed: asyncio.Event) -> Task:
        """Return the task that follows changes. It acts on the member that refreshes packages."""
        return Task("mirror_read_ahead", self.run, 2 * POLL_EVERY_S, wake=refreshed, on_copy=False)

    async def run(self) -> None:
        """Walk from the changed packages that are in use, and delete unneeded files."""
        async with self._running:
            await self._run()

    async def enforce_quota(self) -> None:
        """Evict the excess. The member whose walks show the unneeded files gets the first turn."""
        is_exceeded = (await self._eviction.measure()).is_exceeded
        was_exceeded, self._was_exceeded = self._was_exceeded, is_exceeded
        if is_exceeded and self.allowance.is_enabled:
            if self._coordinator.is_refresher():
                await self.run()
            elif not was_exceeded:
                return
        await self._eviction.enforce_quota()

    async def _run(self) -> None:
        await self._eviction.measure()
        await self.allowance.track_suspension()
        is_refresher = self._coordinator.is_refresher()
        if is_refresher:
            self._expiry.delete_removed()
        is_active = is_refresher and not self._index.is_offline()
        names = await self._usage.packages() if is_active and self.allowance.is_enabled else set()
        self._poller.is_followed = bool(names)
        self._finished = {name: walk for name, walk in self._finished.items() if name in names}
        if not is_active:
            return
        is_expiry_due = await self._expiry.is_due()
        needs_room = self.allowance.needs_room
        follow = partial(self._walk, {}, must_select=is_expiry_due or needs_room)
        await for_each(await self._due(names), follow, CONCURRENCY)
        if (is_expiry_due or needs_room) and self._finished.keys() == names:
            selected = await self._selected()
            if needs_room:
                await self._eviction.make_headroom(selected)
            if is_expiry_due:
                await self._expiry.run(selected)
            if needs_room and self.allowance.fits_quota:
                # The walks that waited for room continue now, instead of after their retry delay.
                waiting = [name for name, each in self._finished.items() if each.retry_delay]
                await for_each(waiting, partial(self._walk, {}, must_select=False), CONCURRENCY)

    async def _selected(self) -> set[str]:
        selected = set(await self.toolchains.selected())
        walks = [each.selected for each in self._finished.values()]
        await time_slices.gather(map(selected.update, walks))
        return selected

    async def _due(self, names: Set[str]) -> list[str]:
        """Return the packages to walk. The changed ones precede retries and first walks."""
        changed, self._changed, now = self._changed, set(), self._now()
        entries = set(map(entry_path, changed))

        def is_outdated(name: str, walk: _Finished) -> bool:
            if name in changed and walk.versions != self._usage.versions(name):
                return True
            # An evicted file does not count, or a quota would make the hub download it in a loop.
            rows = filter(None, map(self._index.get, walk.selected.keys() & entries))
            return any(row.checksum != walk.selected[row.path] for row in rows)

        def is_due(name: str, walk: _Finished) -> bool:
            if changed and is_outdated(name, walk):
                self._finished[name] = walk = replace(walk, until=now)
            return walk.until <= now or walk.rules != self._rules.changes

        walks = list(self._finished.items())
        due = await time_slices.gather(starmap(is_due, walks))
        backlog = {name: walk.retry_delay is not None for name, walk in compress(walks, due)}
        backlog |= {name: name not in changed for name in sorted(names - self._finished.keys())}
        return sorted(backlog, key=backlog.__getitem__)

    async def _walk(self, results: dict[Step, Result], name: str, *, must_select: bool) -> None:
        """With `must_select`, walk through the cached files even if no download is possible."""
        if not (must_select or self.allowance.is_available):
            return
        last, rules, versions = (
            self._finished.get(name),
            self._rules.changes,
            self._usage.versions(name),
        )
        walk, delay = Walk(self.steps, results, with_tarballs=True), None
        if self._index.get(entry_path(name)) is not None:
            await walk.run(name, _requirements(versions))
        # The quota must not evict the tarballs that identify the series.
        selected = (
            dict.fromkeys([entry_path(name), *(tarball_path(name, each) for each in versions)])
            | walk.selected
        )
        if walk.outcomes - {Outcome.DONE}:
            longest = POSTPONED_MAX if Outcome.POSTPONED in walk.outcomes else FAILED_MAX
            before = last.retry_delay if last and last.selected == selected else None
            delay = min(2 * before, longest) if before else RETRY_MIN
        until = min([*walk.deadlines, self._now() + (delay or REPEAT_AFTER)])
        self._finished[name] = _Finished(selected, versions, rules, until, delay)

    async def close(self) -> None:
        """Cancel the walks that clients started."""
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
