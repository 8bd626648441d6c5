"""Lets concurrent callers share one run of an expensive operation."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Hashable
from typing import Any, Generic, TypeVar

from hexhub.runtime.shielding import shield

T = TypeVar("T")


class SingleFlight(Generic[T]):
    """Runs one operation per key at a time. It continues if its callers are canceled."""

    def __init__(self) -> None:
        self._running: dict[Hashable, asyncio.Task[T]] = {}

    async def run(self, key: Hashable, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Return the result of the running operation for `key`, or start `work`."""
        return await shield(self.start(key, work))

    def start(self, key: Hashable, work: Callable[[], Coroutine[Any, Any, T]]) -> asyncio.Task[T]:
        """Return the running task for `key`, or a new task for `work`."""
        task = self._running.get(key)
        if task is None or task.done():
            task = self._running[key] = asyncio.get_running_loop().create_task(work())
            task.add_done_callback(lambda done: self._finished(key, done))
        return task

    def is_running(self, key: Hashable) -> bool:
        """Whether `start` would return a task that began earlier."""
        return key in self._running and not self._running[key].done()

    def tasks(self) -> list[asyncio.Task[T]]:
        """Return the current task of every key."""
        return list(self._running.values())

    def forget(self, key: Hashable) -> None:
        """Make later callers start a new run, because the input of the current one changed."""
        self._running.pop(key, None)

    def forget_all(self) -> None:
        """Call `forget` for every key."""
        self._running.clear()

    def is_current(self, key: Hashable) -> bool:
        """Whether the calling operation is still the one for `key`, and may cache its result."""
        return self._running.get(key) is asyncio.current_task()

    def _finished(self, key: Hashable, task: asyncio.Task[T]) -> None:
        if self._running.get(key) is task:
            del self._running[key]
        if not task.cancelled():
            task.exception()  # mark it as retrieved; every caller may have been canceled
