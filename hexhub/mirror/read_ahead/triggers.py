"""Starts walks for new and changed packages, and deletes the files that nobody needed.

Whether a package needs a walk follows from the tables, so a restart or failover loses no change.
The records of finished walks only save work.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from contextvars import Context
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial

from hexhub.derived import time_slices
from hexhub.derived.active_rules import ActiveRules
from hexhub.errors import HubError
from hexhub.formats.repository.resolution import ANY
from hexhub.mirror.background.allowance import Allowance
from hexhub.mirror.background.expiry import UNUSED_AFTER, Expiry
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.read_ahead.steps import Outcome, Steps
from hexhub.mirror.read_ahead.walk import Walk
from hexhub.mirror.registry.list_poller import IDLE_AFTER, PACKAGES, POLL_EVERY_S
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.mirror.releases.verdicts import UpstreamVerdicts
from hexhub.runtime.task_runner import Task, for_each
from hexhub.schema import CachedFile

REPEAT_AFTER = timedelta(days=1)
RETRY_MIN = timedelta(seconds=25)
POSTPONED_MAX = timedelta(minutes=5)
FAILED_MAX = timedelta(hours=6)
"""The longest delays before an incomplete walk is repeated."""
CONCURRENCY = 4
CLIENT_WALKS_MAX = 200


@dataclass(frozen=True, slots=True)
class _Finished:
    """A walk's selection holds `until` then, unless the rules or one of its entries change."""

    selected: Mapping[str, bytes | None]
    rules: int
    until: datetime
    retry_delay: timedelta | None
    """None if the walk was complete."""


class ReadAhead:
    def __init__(
        self,
        index: CacheIndex,
        cache: FileCache,
        files: VerifiedFiles,
        verdicts: UpstreamVerdicts,
        rules: ActiveRules,
        allowance: Allowance,
        steps: Steps,
        coordinator: Coordinator,
        expiry: Expiry,
    ) -> None:
        self._index = index
        self._cache = cache
        self._files = files
        self._now = self._cache.now
        self._verdicts = verdicts
        self._rules = rules
        self.allowance = allowance
        self.steps = steps
        self._expiry = expiry
        self._coordinator = coordinator
        self.client_walks: dict[str, asyncio.Task[None]] = {}
        self._finished: dict[str, _Finished] = {}

    def follow(self, name: str, *, with_tarballs: bool) -> None:
        """Start a walk from an entry that a client has requested for the first time."""
        walks = self.client_walks
        if name not in walks and len(walks) < CLIENT_WALKS_MAX and self.allowance.is_available:
            walk = Walk(self.steps, with_tarballs=with_tarballs, only_new=True)
            # The walk outlasts the request, and must not share its trace or log fields.
            walks[name] = asyncio.create_task(walk.run(name, [ANY]), context=Context())
            walks[name].add_done_callback(lambda _: walks.pop(name))

    def task(self, refreshed: asyncio.Event) -> Task:
        """Return the task that follows changes. It acts on the member that refreshes packages."""
        return Task("mirror_read_ahead", self.run, 2 * POLL_EVERY_S, wake=refreshed, on_copy=False)

    async def run(self) -> None:
        """Walk from the changed packages that are in use, and delete unneeded files."""
        if not self._coordinator.is_refresher():
            return
        self._expiry.delete_removed()
        if self._index.is_offline():
            return
        is_expiry_due = await self._expiry.is_due()
        paths = await self._used_entries() if self.allowance.is_enabled else []
        self._finished = {path: self._finished[path] for path in paths if path in self._finished}
        await for_each(paths, partial(self._follow_change, must_select=is_expiry_due), CONCURRENCY)
        if is_expiry_due:
            await self._expiry.run(
                {path for each in self._finished.values() for path in each.selected}
            )

    async def _used_entries(self) -> list[str]:
        has_cooldown = any(each.kind == "cooldown" for each in self._verdicts.rules.rules)
        used = await self._index.used_since(PACKAGES, self._now() - IDLE_AFTER)
        rows = await time_slices.gather(map(self._index.get_any, used))
        return [row.path for row in rows if row and (has_cooldown or not row.is_first_copy)]

    async def _follow_change(self, path: str, *, must_select: bool) -> None:
        """With `must_select`, walk through the cached files even if no download is possible."""
        last, row, rules = self._finished.get(path), self._index.get(path), self._rules.changes
        if row is None or (last is not None and self._still_holds(last)):
            return
        if not (must_select or self.allowance.is_available):
            return
        name, walk = path.removeprefix(PACKAGES), Walk(self.steps, with_tarballs=True)
        if not row.is_first_copy or await self._had_cooldown(row):
            await walk.run(name, self._requirements(name))
        delay = None
        if walk.outcomes - {Outcome.DONE}:
            longest = POSTPONED_MAX if Outcome.POSTPONED in walk.outcomes else FAILED_MAX
            before = last.retry_delay if last and last.selected == walk.selected else None
            delay = min(2 * before, longest) if before else RETRY_MIN
        until = min([*walk.deadlines, self._now() + (delay or REPEAT_AFTER)])
        self._finished[path] = _Finished(walk.selected or {path: row.checksum}, rules, until, delay)

    def _still_holds(self, walk: _Finished) -> bool:
        if walk.rules != self._rules.changes or walk.until <= self._now():
            return False
        # An evicted file does not count, or a quota would make the hub download it in a loop.
        return not any(
            checksum and (row := self._index.get(path)) and row.checksum != checksum
            for path, checksum in walk.selected.items()
        )

    async def _had_cooldown(self, row: CachedFile) -> bool:
        """For clients, the end of a cooldown is a new release, although the entry is unchanged."""
        with suppress(HubError):
            entry = await self._files.read_package(row, remember=False)
            return await self._verdicts.had_cooldown(entry, row.fetched_at)
        return False

    def _requirements(self, name: str) -> list[str]:
        """Return requirements for the highest release, and for each major and minor series in use.

        Warm clients request no tarball, so the latest download counts at any age.
        """
        uses = {
            version: self._index.last_used(row)
            for version, row in self._index.tarballs(name).items()
            if not self._index.is_unrequested(row)
        }
        since = min(self._now() - UNUSED_AFTER, max(uses.values(), default=self._now()))
        found = {ANY}
        for version, used_at in uses.items():
            if used_at >= since:
                found |= {f"~> {version}", "~> " + ".".join(version.split(".")[:2])}
        return sorted(found)

    async def close(self) -> None:
        """Cancel the walks that clients started."""
        walks = list(self.client_walks.values())
        for walk in walks:
            walk.cancel()
        await asyncio.gather(*walks, return_exceptions=True)
