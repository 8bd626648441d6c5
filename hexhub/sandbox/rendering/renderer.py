"""The node's side of rendering: queues tasks for the worker processes and caches the results."""

from __future__ import annotations

import asyncio
from collections import Counter
from typing import Any

import msgspec.msgpack
import structlog
from cachetools import LRUCache

from hexhub.runtime.shielding import shield
from hexhub.sandbox.pool import WorkerPool
from hexhub.sandbox.worker import CpuStarvation, TaskTimeout, WorkerUnavailable
from hexhub.timings import Timings

QUICK_S = 0.4
SIZE_MAX = 4_000_000
WAITING_MAX = 64
ACCOUNT_WAITING_MAX = 16
"""Maximum number of pending tasks per publishing account."""
CACHE_SIZE_MAX = 32 * 1024 * 1024
"""Cache size in bytes. It must exceed the largest result that a worker can return."""
_LIMIT_EXCEEDED = (None, 100)
"""The cache entry of a task that exceeded its limits: no result, and a nominal size."""


class RenderLimitExceeded(Exception):
    """A task that exceeded its limits."""


class RenderPending(RenderLimitExceeded):
    """A task that is still running, or can be tried again later."""


class Renderer:
    """Runs rendering tasks in a worker pool and caches their results."""

    def __init__(self, timings: Timings) -> None:
        self._timings = timings
        self._pool = WorkerPool("hexhub.sandbox.rendering.process")
        self._running: dict[tuple[str, ...], asyncio.Task[Any]] = {}
        self._waiting: Counter[str] = Counter()
        self._cache: LRUCache[tuple[str, ...], tuple[Any, int]] = LRUCache(
            CACHE_SIZE_MAX, getsizeof=lambda entry: entry[1]
        )

    async def render(
        self,
        key: tuple[str, ...],
        kind: str,
        *,
        account: str = "",
        max_wait_s: float | None = None,
        **values: object,
    ) -> Any:
        """Return the result cached under `key`, running a task of this `kind` on a miss.

        `account` is the publisher of the text. Raises RenderLimitExceeded, which is also cached,
        and RenderPending if the task has not finished after `max_wait_s`.
        """
        if key in self._cache:
            return self._cached_result(key)
        task = self._running.get(key)
        if task is None:
            if self._waiting[account] >= ACCOUNT_WAITING_MAX or len(self._running) >= WAITING_MAX:
                raise RenderPending("too many pages are being rendered")
            self._waiting[account] += 1
            # Concurrent requests share one task, which continues if their clients disconnect.
            task = asyncio.ensure_future(
                self._render_and_cache(key, account, {"kind": kind, **values})
            )
            self._running[key] = task
        wait_s = self._timings.render_wait_s if max_wait_s is None else max_wait_s
        try:
            async with asyncio.timeout(wait_s):
                await shield(task)
        except TimeoutError:
            raise RenderPending("this is still being rendered") from None
        return self._cached_result(key)

    def _cached_result(self, key: tuple[str, ...]) -> Any:
        if key not in self._cache:
            raise RenderPending("the rendering process is not running")
        result, _ = self._cache[key]
        if result is None:
            raise RenderLimitExceeded("this takes too long to render")
        return result

    async def _render_and_cache(
        self, key: tuple[str, ...], account: str, work: dict[str, object]
    ) -> None:
        try:
            self._cache[key] = await self._run_task(account, work)
        except WorkerUnavailable as error:
            structlog.get_logger().warning(
                "rendering worker is unavailable", error=repr(error.__cause__)
            )
        finally:
            self._waiting[account] -= 1
            self._waiting += Counter()  # Drops accounts with a count of zero.
            del self._running[key]

    async def _run_task(self, account: str, work: dict[str, object]) -> tuple[Any, int]:
        if len(msgspec.msgpack.encode(work)) > SIZE_MAX:
            return _LIMIT_EXCEEDED
        try:
            return await self._pool.run_task(
                account, work, quick_s=QUICK_S, slow_s=self._timings.render_s
            )
        except CpuStarvation as error:
            # The input may be fine, so this failure must not be cached.
            raise WorkerUnavailable from error
        except TaskTimeout:
            return _LIMIT_EXCEEDED

    async def close(self) -> None:
        """Cancel running tasks and stop the worker processes."""
        running = list(self._running.values())
        for task in running:
            task.cancel()
        await asyncio.gather(*running, return_exceptions=True)
        await self._pool.close()
