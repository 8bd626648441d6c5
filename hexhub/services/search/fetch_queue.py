"""Limits the documentation downloads that searches start, and records those that failed."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass

import structlog
from cachetools import LRUCache

from cluster import ClusterError
from hexhub.clock import Clock
from hexhub.errors import HubError, NotFound
from hexhub.runtime.task_runner import describe

CONCURRENCY = 4
QUEUED_MAX = 500
FAILURES_MAX = 5_000
RETRY_S = 60.0
RETRY_MISSING_S = 3600.0


@dataclass(frozen=True, slots=True)
class FetchFailure:
    """A failed download. `is_missing` means that the upstream has no documentation."""

    is_missing: bool
    retry_at: float


class FetchQueue:
    """One node's downloads by package name. They continue after their search has returned."""

    def __init__(self) -> None:
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._slots = asyncio.Semaphore(CONCURRENCY)
        self._failures: LRUCache[str, FetchFailure] = LRUCache(FAILURES_MAX)

    def __contains__(self, name: str) -> bool:
        return name in self._tasks

    @property
    def is_full(self) -> bool:
        """Whether further downloads must wait for a later search."""
        return len(self._tasks) >= QUEUED_MAX

    def recent_failure(self, name: str, clock: Clock) -> FetchFailure | None:
        """Return a package's last failure, until its download may be retried."""
        failure = self._failures.get(name)
        return failure if failure and clock.monotonic() < failure.retry_at else None

    def start(self, name: str, fetch: Callable[[], Awaitable[None]], clock: Clock) -> None:
        """Queue the download of a package that is not in the queue."""
        self._tasks[name] = asyncio.create_task(self._run(name, fetch, clock))

    async def _run(self, name: str, fetch: Callable[[], Awaitable[None]], clock: Clock) -> None:
        try:
            async with self._slots:
                await fetch()
        except NotFound:
            self._failures[name] = FetchFailure(True, clock.monotonic() + RETRY_MISSING_S)
        except Exception as error:
            self._failures[name] = FetchFailure(False, clock.monotonic() + RETRY_S)
            log = structlog.get_logger()
            is_outage = isinstance(error, HubError | ClusterError | OSError)
            report = log.warning if is_outage else log.exception
            report("docs not fetched for search", package=name, error=describe(error))
        finally:
            del self._tasks[name]

    async def wait_for(self, names: Iterable[str]) -> None:
        """Wait for the downloads of these packages. Canceling the wait does not stop them."""
        if tasks := [self._tasks[name] for name in names if name in self._tasks]:
            await asyncio.wait(tasks)

    async def aclose(self) -> None:
        """Cancel all downloads."""
        for task in self._tasks.values():
            task.cancel()
        await self.wait_for(self._tasks)
        self._tasks.clear()
