"""Supervises background tasks: schedules them, logs failures, retries, and records their status."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator
from contextlib import (
    AbstractAsyncContextManager,
    asynccontextmanager,
    contextmanager,
    nullcontext,
)
from dataclasses import KW_ONLY, dataclass
from typing import TypeVar

import structlog

from cluster import ClusterError, NoLeader, TooLarge
from hexhub.clock import SYSTEM_CLOCK, Clock
from hexhub.errors import HubError

RETRY_S = 5.0
RETRY_MAX_S = 900.0
LEADER_POLL_S = 5.0
ERROR_LENGTH_MAX = 300

_URL = re.compile(r"(://)(?:[^/\s'\"]*@)?([^/?\s'\"]*)[^\s'\"]*")

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Task:
    """A background task. `step` performs one run, and raises if that run failed."""

    name: str
    step: Callable[[], Awaitable[object]]
    interval_s: float | None
    """The pause between runs. None: the task ends after its first successful run."""
    _: KW_ONLY
    initial_delay_s: float | None = None
    """The pause before the first run. The default is one interval."""
    leader_only: bool = False
    is_assigned: Callable[[], bool] | None = None
    """Whether this node runs the task now, if the cluster needs it once but not on its leader."""
    while_inactive: bool = False
    """Whether the task also runs on a node that is not part of the live hub."""
    on_copy: bool = True
    """False if the task stores objects, which a copy must not. A copy runs no leader task either."""
    wake: asyncio.Event | None = None
    """Setting this event starts the next run early."""
    debounce_s: float = 0.0
    """The pause after `wake`, so that one run handles a burst of changes."""
    wait_until_ready: Callable[[], Awaitable[None]] | None = None
    """Awaited after the pause. That run also handles the `wake` events of this time."""
    retry_s: float | None = None
    """The first retry delay, for a task that is too expensive to retry after `RETRY_S`."""
    resources: Callable[[], AbstractAsyncContextManager[object]] = nullcontext
    """Entered before the first run and exited when the task stops."""

    def retry_delay_s(self, failures: int) -> float:
        """The exponential backoff after this many consecutive failures."""
        interval = RETRY_MAX_S if self.interval_s is None else self.interval_s
        first = self.retry_s or min(interval, RETRY_S)
        longest = min(max(interval, 4 * first), RETRY_MAX_S)
        return min(first * 2.0 ** min(failures - 1, 20), longest)


@dataclass(slots=True)
class TaskStatus:
    """The state of a task on this node. Times are Unix timestamps."""

    name: str
    standby: bool = False
    """Another node runs the task, usually the leader, or this node is inactive."""
    running_since: float | None = None
    last_success: float | None = None
    failures: int = 0
    consecutive_failures: int = 0
    last_error: str | None = None


@dataclass(frozen=True, slots=True)
class _Pause:
    until: float
    wake: asyncio.Event | None

    def has_ended(self, now: float) -> bool:
        return now >= self.until or (self.wake is not None and self.wake.is_set())


class TaskRunner:
    """Runs the background tasks of one node. An exception never ends a task."""

    def __init__(
        self,
        is_leader: Callable[[], bool] = lambda: True,
        clock: Clock = SYSTEM_CLOCK,
        is_allowed: Callable[[Task], bool] = lambda _: True,
    ) -> None:
        self._is_allowed = is_allowed
        self._is_leader = is_leader
        self.clock = clock
        self.statuses: dict[str, TaskStatus] = {}
        self._schedules: dict[asyncio.Task[None], _Pause | None] = {}
        """The tasks that `running` started, and the pause of each one that is between runs."""
        self._paused = asyncio.Event()
        self._skip_debounce = asyncio.Event()

    @asynccontextmanager
    async def running(self, tasks: Iterable[Task]) -> AsyncIterator[None]:
        """Run the tasks until the block exits."""
        started = [asyncio.create_task(self._run(task), name=task.name) for task in list(tasks)]
        for each in started:
            self._schedules[each] = None
            each.add_done_callback(self._forget)
        try:
            yield
        finally:
            for each in started:
                each.cancel()
            await asyncio.gather(*started, return_exceptions=True)

    @asynccontextmanager
    async def temporarily(self, tasks: Iterable[Task]) -> AsyncIterator[None]:
        """Like `running`, for tasks whose subject can be removed. Their statuses end with them."""
        tasks = list(tasks)
        try:
            async with self.running(tasks):
                yield
        finally:
            for task in tasks:
                self.statuses.pop(task.name, None)

    async def run_until_idle(self) -> None:
        """Wait until no task is running, due or woken. Woken tasks run without their debounce."""
        self._skip_debounce.set()
        try:
            while not all(
                pause and not pause.has_ended(self.clock.monotonic())
                for pause in self._schedules.values()
            ):
                self._paused.clear()
                await self._paused.wait()
        finally:
            self._skip_debounce.clear()

    async def _run(self, task: Task) -> None:
        """Run one task on its schedule until canceled."""
        status = self._status(task)
        while True:
            try:
                async with task.resources():
                    return await self._schedule(task, status)
            except Exception as error:
                _record_failure(status, error)
            _raise_if_canceled()
            await self._pause(task.retry_delay_s(status.consecutive_failures))

    async def run_once(self, task: Task) -> bool:
        """Run one step now and record the result. Returns whether it succeeded."""
        status = self._status(task)
        status.running_since = self.clock.timestamp()
        try:
            # Before Python 3.13, a failed TaskGroup leaves its parent task marked as canceled. In
            # this task, that would look like a shutdown, and end the schedule without a message.
            await asyncio.ensure_future(task.step())
        except (Exception, asyncio.CancelledError) as error:
            # A step also receives CancelledError when a future that it awaits is canceled.
            _raise_if_canceled()
            _record_failure(status, error)
            return False
        finally:
            status.running_since = None
        if status.consecutive_failures:
            structlog.get_logger().info("background task recovered", task=task.name)
        status.last_success, status.consecutive_failures = self.clock.timestamp(), 0
        return True

    def _status(self, task: Task) -> TaskStatus:
        return self.statuses.setdefault(task.name, TaskStatus(task.name))

    async def _schedule(self, task: Task, status: TaskStatus) -> None:
        delay = (task.interval_s or 0.0) if task.initial_delay_s is None else task.initial_delay_s
        while True:
            await self._wait_until_due(task, delay)
            status.standby = not self._runs_here(task)
            if status.standby:
                # The run stays due, so that frequent elections cannot postpone it indefinitely.
                status.consecutive_failures = 0
                delay = self.clock.align(min(task.interval_s or LEADER_POLL_S, LEADER_POLL_S))
            elif not await self.run_once(task):
                # `wake` may shorten the backoff, but must not turn a failure into a busy loop.
                shortest = task.retry_delay_s(1)
                await self._pause(shortest)
                delay = task.retry_delay_s(status.consecutive_failures) - shortest
            elif task.interval_s is None:
                return
            else:
                delay = self.clock.align(task.interval_s)

    def _runs_here(self, task: Task) -> bool:
        if not self._is_allowed(task):
            return False
        if task.is_assigned is not None:
            return task.is_assigned()
        return not task.leader_only or self._is_leader()

    async def _wait_until_due(self, task: Task, seconds: float) -> None:
        _raise_if_canceled()
        await self._pause(seconds, task.wake)
        if task.wake is not None and task.wake.is_set():
            await self.clock.sleep(task.debounce_s, wake=self._skip_debounce)
        if task.wait_until_ready is not None:
            await task.wait_until_ready()
        if task.wake is not None:
            task.wake.clear()

    async def _pause(self, seconds: float, wake: asyncio.Event | None = None) -> None:
        current = asyncio.current_task()
        assert current is not None
        self._schedules[current] = _Pause(self.clock.monotonic() + seconds, wake)
        self._paused.set()
        try:
            await self.clock.sleep(seconds, wake=wake)
        finally:
            self._schedules[current] = None

    def _forget(self, schedule: asyncio.Task[None]) -> None:
        del self._schedules[schedule]
        self._paused.set()


class BatchFailed(HubError):
    """Some items of a batch failed. The other items were processed."""


class Batch:
    """Isolates the items of a batch from each other, and raises BatchFailed at the end.

    with Batch() as batch:
        for row in rows:
            with batch.item(row.name):
                await process(row)
    """

    def __init__(self) -> None:
        self._failures = 0
        self._first = ""

    def __enter__(self) -> Batch:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is None and self._failures:
            others = f" (and {self._failures - 1} more)" if self._failures > 1 else ""
            raise BatchFailed(self._first + others)

    @contextmanager
    def item(self, name: str) -> Iterator[None]:
        """Log an exception of this item and continue with the next one."""
        try:
            yield
        except NoLeader:
            raise  # every remaining item would wait for the same timeout
        except Exception as error:
            _log_failure("batch item failed", error, item=name)
            self._failures += 1
            self._first = self._first or f"{name}: {describe(error)}"


def describe(error: BaseException) -> str:
    """A short description of an error. URLs are reduced to their host: they can hold secrets."""
    text = _URL.sub(r"\1\2", str(error))
    if not (text and isinstance(error, HubError | ClusterError)):
        text = f"{type(error).__name__}: {text}".removesuffix(": ")
    return text[:ERROR_LENGTH_MAX]


def _record_failure(status: TaskStatus, error: BaseException) -> None:
    status.failures += 1
    status.consecutive_failures += 1
    status.last_error = describe(error)
    _log_failure("background task failed; will retry", error, task=status.name)


def _log_failure(event: str, error: BaseException, **fields: str) -> None:
    """An outage is a warning. Any other exception is a bug, and is logged with its traceback."""
    log = structlog.get_logger()
    if isinstance(error, HubError | ClusterError | OSError) and not isinstance(error, TooLarge):
        log.warning(event, error=describe(error), **fields)
    else:
        log.error(event, error=describe(error), exc_info=error, **fields)


async def for_each(
    items: Iterable[T], work: Callable[[T], Awaitable[object]], concurrency: int = 8
) -> None:
    """Process a few items at a time. The first exception cancels the rest and is raised."""
    remaining = iter(items)

    async def worker() -> None:
        for item in remaining:
            await work(item)
            await asyncio.sleep(0)  # `work` may return without suspending

    try:
        async with asyncio.TaskGroup() as group:
            for _ in range(concurrency):
                group.create_task(worker())
    except ExceptionGroup as errors:
        raise errors.exceptions[0] from None


def _raise_if_canceled() -> None:
    """`asyncio.wait_for` in Python 3.11 can swallow a cancellation, which would block shutdown."""
    task = asyncio.current_task()
    if task is not None and task.cancelling():
        raise asyncio.CancelledError
