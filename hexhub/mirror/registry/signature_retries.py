"""Requests the files that failed their signature again, so that a report ends without a client."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable
from datetime import timedelta

from hexhub.errors import HubError, NotFound
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import CachePolicy
from hexhub.runtime.task_runner import Task

RETRY_EVERY_S = 60.0
BATCH = 4
"""A run ends with the first batch in which no file recovers."""


class SignatureRetries:
    def __init__(
        self, cache: FileCache, cache_policy: Callable[[str], Awaitable[CachePolicy]]
    ) -> None:
        self._cache = cache
        self._failures = cache.signature_failures
        self._cache_policy = cache_policy
        self.wake = asyncio.Event()

    def task(self) -> Task:
        """Return the background task."""
        return Task("mirror_signatures", self.run, RETRY_EVERY_S, wake=self.wake, on_copy=False)

    async def run(self) -> None:
        """Retry the lists, and the entries in random order, so that none starves the others."""
        paths = sorted(self._failures.current(), key=lambda path: ("/" in path, random.random()))
        for start in range(0, len(paths), BATCH):
            if not any([await self._retry(path) for path in paths[start : start + BATCH]]):
                return

    async def _retry(self, path: str) -> bool:
        try:
            await self._cache.refresh(path, await self._cache_policy(path), timedelta())
        except NotFound:  # the package was removed, or its name is now withheld
            self._failures.end(path, self._cache.now())
        except HubError:
            return False
        return self._failures.since(path) is None
