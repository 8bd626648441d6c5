"""Caches the builds of Hex, rebar3, Elixir and OTP that a changed list selects instead of a used one.

A list is not held back: its signature is a separate file, and a client may need its newest line.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress

from cachetools import LRUCache

from hexhub.errors import HubError
from hexhub.mirror.background_downloads.queue import DownloadQueue, Postponed, Priority, RetryLater
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.policies import CachePolicy
from hexhub.mirror.toolchains.builds import Builds
from hexhub.mirror.toolchains.installs import Installers
from hexhub.runtime.task_runner import Task

RUN_EVERY_S = 60.0
BUILDS_MAX = 1000


class ToolchainReadAhead:
    def __init__(
        self,
        index: CacheIndex,
        installers: Installers,
        builds: Builds,
        queue: DownloadQueue,
        coordinator: Coordinator,
    ) -> None:
        self._index = index
        self._installers = installers
        self._builds = builds
        self._queue = queue
        self._coordinator = coordinator
        self._changed = asyncio.Event()
        self._downloaded = LRUCache[str, object](BUILDS_MAX)
        """A build that exceeds the quota's room is evicted, and must not be downloaded in a loop."""
        index.watchers.append(self._note_change)

    def _note_change(self, path: str | None) -> None:
        if path is None or path.startswith(("installs/", "builds/")):
            self._changed.set()

    def task(self) -> Task:
        """A separate task, so that a new build never waits for the walks."""
        return Task("mirror_toolchains", self.run, RUN_EVERY_S, wake=self._changed, on_copy=False)

    async def selected(self) -> list[str]:
        """Return the paths that the cached lists select. Raises Unavailable."""
        return [*await self._installers.selectable(), *await self._builds.selectable()]

    async def run(self) -> None:
        """Download the selected builds that are missing or were rebuilt."""
        if not (self._coordinator.is_refresher() and self._queue.can_read_ahead):
            return
        # A failing storage has its own finding, and the next run repeats the rest.
        with suppress(Postponed, HubError):
            for path, (since, policy) in self._installers.outdated_signatures().items():
                await self._download(path, since, policy)
            for source in (self._installers, self._builds):
                for path, sums in (await source.selectable()).items():
                    if not await source.is_current(path, sums):
                        policy = source.policy_of(path.partition("/")[2], sums)
                        await self._download(path, frozenset(sums), policy)

    async def _download(self, path: str, content: object, policy: CachePolicy) -> None:
        if self._downloaded.get(path) != content:
            with suppress(RetryLater):
                await self._queue.replace(path, policy, Priority.TOOLCHAIN, content)
                if path.startswith("builds/"):
                    self._downloaded[path] = content
