"""Tracks the fetches that concurrent requests share, and bounds the waits for them."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from datetime import timedelta

from hexhub.errors import (
    Unreachable,
)
from hexhub.mirror.cache.policies import (
    COLD_WAIT_S,
)
from hexhub.mirror.client.progress import Progress
from hexhub.runtime.shielding import shield
from hexhub.schema import CachedFile

MISS_WAIT_S = ContextVar("miss_wait_s", default=0.0)
"""The least wait for a file that is not cached."""


@dataclass(frozen=True, slots=True)
class Fetch:
    outcome: asyncio.Future[CachedFile]
    began: float
    peer_max_age: timedelta | None
    """The age up to which it accepts the responsible member's copy; None if it accepts none."""
    progress: Progress | None
    """None unless the file is an archive."""
    is_read_ahead: bool
    is_delegated: bool
    """Whether it is waiting for another member."""
    waits: set[asyncio.Timeout] = field(default_factory=set)


class RunningFetches:
    def __init__(self) -> None:
        self.by_path: dict[str, Fetch] = {}

    def is_fetching(self, path: str) -> bool:
        """Whether a file is being downloaded or revalidated."""
        return path in self.by_path

    def end(self, path: str, outcome: asyncio.Future[CachedFile]) -> None:
        """Remove the fetch with this outcome, if requests could join it."""
        if (fetch := self.by_path.get(path)) is not None and fetch.outcome is outcome:
            del self.by_path[path]

    def end_delegation(self, path: str, outcome: asyncio.Future[CachedFile]) -> Fetch | None:
        """Let members join this fetch again. Returns the direct fetch that has replaced it, if any."""
        fetch = self.by_path.get(path)
        if fetch is not None and fetch.outcome is outcome:
            self.by_path[path] = replace(fetch, is_delegated=False)
        elif fetch is not None and not fetch.is_delegated:
            return fetch
        return None

    def progress_of(self, path: str) -> Progress | None:
        """Return the progress of an archive that is being fetched."""
        fetch = self.by_path.get(path)
        return fetch.progress if fetch else None

    @asynccontextmanager
    async def without_slow_wait(self, path: str) -> AsyncIterator[None]:
        """Wait for an archive only as long as for any other file. Raises Unreachable."""
        fetch = self.by_path.get(path)
        began = fetch.began if fetch else asyncio.get_running_loop().time()
        try:
            async with asyncio.timeout_at(began + COLD_WAIT_S):
                yield
        except TimeoutError:
            raise still_fetching() from None

    def end_slow_waits(self) -> None:
        """Return 503 for slow archives, so that a stopping node neither waits nor drops clients."""
        for fetch in self.by_path.values():
            for wait in fetch.waits:
                if not wait.expired():
                    wait.reschedule(fetch.began + COLD_WAIT_S)


@contextmanager
def waiting_for_misses(wait_s: float) -> Iterator[None]:
    """Let a caller with its own deadline wait longer than a Hex client would."""
    token = MISS_WAIT_S.set(wait_s)
    try:
        yield
    finally:
        MISS_WAIT_S.reset(token)


def still_fetching() -> Unreachable:
    """Return the error for a client that cannot wait any longer."""
    return Unreachable("the upstream is slow; the file is still being fetched", 5)


async def wait_for(
    fetch: Fetch, wait_s: float, slow_wait_s: float, queue: Progress | None
) -> CachedFile:
    """Wait for a fetch, until `wait_s` after it began or last advanced. Raises TimeoutError.

    A file other than an archive advances with the `queue`, if any.
    """
    left_s = fetch.began + wait_s - asyncio.get_running_loop().time()
    progress = fetch.progress or queue or Progress()
    progress.is_awaited = True
    async with progress.timeout(left_s, idle_s=wait_s, max_s=slow_wait_s) as wait:
        fetch.waits.add(wait)
        try:
            return await shield(fetch.outcome)
        finally:
            fetch.waits.remove(wait)
