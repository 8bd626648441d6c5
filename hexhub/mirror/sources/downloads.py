"""Runs downloads in the background, so that they outlast the requests that wait for them."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Hashable
from datetime import datetime, timedelta
from typing import Any, Generic, TypeVar

import structlog
from cachetools import LRUCache

from cluster import ClusterError
from hexhub.errors import HubError, Unavailable
from hexhub.formats.network import time_budgets
from hexhub.storage.disk.disk_errors import translate_write_error

T = TypeVar("T")

CLIENT_WAIT_S = time_budgets.SOURCES.wait_s * 3 / 4
"""The rest of the budget is for finding the download, or for serving the stored copy instead."""
PENDING_MAX = 100
FAILED_FOR = timedelta(seconds=10)


class StillFetching(Unavailable):
    """A download takes longer than a request may wait. It continues."""

    def __init__(self) -> None:
        super().__init__("it is still being fetched: try again", 5)


class Downloads(Generic[T]):
    """Runs one download per key, and repeats a recent failure instead of the download."""

    def __init__(self, now: Callable[[], datetime]) -> None:
        self._now = now
        self._running: dict[Hashable, asyncio.Task[T]] = {}
        self._failed: LRUCache[Hashable, tuple[datetime, Exception]] = LRUCache(10 * PENDING_MAX)

    def start(self, key: Hashable, work: Callable[[], Coroutine[Any, Any, T]]) -> asyncio.Task[T]:
        """Return the running download for `key`, or a new one. Raises its recent error."""
        if (task := self._running.get(key)) is not None:
            return task
        if (failed := self._failed.get(key)) and self._now() < failed[0]:
            raise failed[1].with_traceback(None)
        if len(self._running) >= PENDING_MAX:
            raise Unavailable("too many downloads from sources are pending", 5)
        task = self._running[key] = asyncio.get_running_loop().create_task(self._run(key, work))
        task.add_done_callback(lambda done: done.cancelled() or done.exception())
        return task

    def is_running(self, key: Hashable) -> bool:
        """Whether `start` would return a download that began earlier."""
        return key in self._running

    async def _run(self, key: Hashable, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
        try:
            try:
                return await work()
            except TimeoutError:
                raise Unavailable("the download exceeded its time limit", 120) from None
            except OSError as error:
                raise translate_write_error(error) from error
        except (HubError, ClusterError, OSError) as error:
            self._failed[key] = (self._now() + FAILED_FOR, error)
            structlog.get_logger().warning("download from a source failed", reason=str(error))
            raise
        finally:
            del self._running[key]

    def forget_failures(self) -> None:
        """Let the next requests try again, because the sources or pins have changed."""
        self._failed.clear()

    async def close(self) -> None:
        """Cancel the downloads, and wait for them to stop."""
        tasks = list(self._running.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def result_of(task: asyncio.Task[T]) -> T:
    """Wait for a download as long as a request may. Raises StillFetching."""
    done, _ = await asyncio.wait([task], timeout=CLIENT_WAIT_S)
    if not done or task.cancelled():
        raise StillFetching
    return task.result()
