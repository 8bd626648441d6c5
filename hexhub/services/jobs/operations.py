"""Runs the batches of operations (`domain/operations/batches.py`), off the event loop.

The node that starts an operation runs it while the caller waits. The leader resumes every
operation that stops advancing, such as after a restart or when the caller disconnects.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec

import msgspec
import structlog

from cluster import ClusterError, Conflict, TooLarge, Transaction
from hexhub.clock import Clock
from hexhub.domain.core import change_notices
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.operations import batches, jobs
from hexhub.domain.operations.locks import Locked
from hexhub.errors import HubError, StateConflict, Unavailable
from hexhub.health import membership
from hexhub.runtime.task_runner import Batch, Task, describe
from hexhub.schema import Job, PendingOperation

if TYPE_CHECKING:
    from cluster import Node, Store
    from hexhub.services.jobs.jobs import Progress

P = ParamSpec("P")

RESUME_EVERY_S = 1.0
RETRY_S = 0.2
OUTAGE_MAX_S = 20.0
"""How long a caller waits for the store to accept a batch again."""
STALLED_AFTER_S = 5.0
POSTPONE_MAX_S = 120.0

enclosing_job: ContextVar[Progress | None] = ContextVar("enclosing_job", default=None)
"""The command that runs in this task. It shows an operation's progress, and can stop it."""


class Stuck(Unavailable):
    """An operation cannot advance now, and will be retried in the background (503)."""

    def __init__(self, row: PendingOperation, error: BaseException) -> None:
        super().__init__(
            f"{row.kind} has started, but was interrupted: {describe(error)}. "
            f"It continues in the background as job {row.id}"
        )


async def wait_while_advancing(store: Store, clock: Clock) -> None:
    """Postpone a task whose runs scan the hub, and which every batch of an operation wakes.

    Otherwise, both the number and the cost of its runs would grow with the data. A stuck operation
    does not postpone it, and a long one only for POSTPONE_MAX_S.
    """
    began = advanced_at = clock.monotonic()
    seen = None
    while (now := clock.monotonic()) - began < POSTPONE_MAX_S:
        with store.view() as view:
            revision = view.revision(PendingOperation)
        if revision != seen:
            seen, advanced_at = revision, now
        if not revision[0] or now - advanced_at > STALLED_AFTER_S:
            return
        await clock.sleep(RETRY_S)


class Operations:
    def __init__(self, store: Store, node: str, clock: Clock) -> None:
        self.store = store
        self._node = node
        self._clock = clock
        self._awaited: Counter[str] = Counter()
        self._seen: dict[str, PendingOperation] = {}

    async def run(
        self,
        start: Callable[Concatenate[Transaction, P], batches.Started],
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> Any:
        """Commit a transaction that calls `batches.start`, and return the operation's result.

        An earlier operation that holds one of its locks is finished first. Raises the errors of
        `start` and `finish`.
        """
        finished: set[str] = set()
        while True:
            try:
                started = await self.store.transact_in_thread(start, *args, **kwargs)
                break
            except Locked as locked:
                if locked.operation in finished:
                    raise
                finished.add(locked.operation)
                try:
                    with change_notices.collecting(
                        asyncio.current_task
                    ):  # they are meant for another caller
                        await self._run_batches(locked.operation)
                except Stuck:
                    raise locked from None
        return started.result if started.job is None else await self.finish(started.job)

    async def finish(self, id: str) -> Any:
        """Run an operation to its end, and return its result.

        Raises Stuck, the error that aborted it, or StateConflict if it was stopped.
        """
        progress = enclosing_job.get()
        try:
            error = await self._run_batches(id, progress)
        except asyncio.CancelledError:
            command = progress and self._job(progress.job.id)
            if command and command.stop:
                with suppress(HubError, ClusterError):
                    await self.store.transact(jobs.stop, OPERATOR, id, self._clock.now())
            raise
        if error is not None:
            raise error
        with self.store.view() as view:
            job = jobs.find(view, id)
        if job.state != "done":
            raise StateConflict(f"{job.kind} of {job.about} did not finish: {job.said}")
        return msgspec.json.decode(job.result)

    async def _run_batches(self, id: str, progress: Progress | None = None) -> Exception | None:
        """Run the remaining batches. Returns the first error that the operation recovered from."""
        cache: dict[str, Any] = {}
        first_error = None
        advanced_at = self._clock.monotonic()
        self._awaited[id] += 1
        try:
            while (row := self._find(id)) is not None:
                if progress is not None and row.total is not None:
                    progress.set_total(max(row.total, row.done))
                    progress.step(row.done - progress.job.done)
                try:
                    error = await self._run_batch(row, cache)
                except ClusterError as outage:
                    if self._clock.monotonic() - advanced_at > OUTAGE_MAX_S:
                        raise Stuck(row, outage) from outage
                    await self._clock.sleep(RETRY_S)
                else:
                    first_error, advanced_at = first_error or error, self._clock.monotonic()
        finally:
            self._awaited -= Counter([id])
        return first_error

    async def _run_batch(self, row: PendingOperation, cache: dict[str, Any]) -> Exception | None:
        """Run one batch. Returns an error that it recovered from. Raises Stuck, ClusterError."""
        store, failure = self.store, None
        try:
            await store.transact_in_thread(
                batches.run_batch, row.id, self._node, cache, self._clock.now()
            )
        except Exception as error:
            if isinstance(error, ClusterError) and not isinstance(error, Conflict | TooLarge):
                raise
            if not isinstance(error, HubError | ClusterError):
                structlog.get_logger().exception("operation failed", kind=row.kind, job=row.id)
            if not await store.transact(
                batches.record_failure, row, describe(error), self._node, self._clock.now()
            ):
                raise Stuck(row, error) from error
            failure = error
        if self._find(row.id) is None:
            with suppress(ClusterError):  # the next job deletes them
                await store.transact(jobs.delete_old, self._clock.now())
        return failure

    def _find(self, id: str) -> PendingOperation | None:
        with self.store.view() as view:
            return view.get(PendingOperation, id)

    def _job(self, id: str) -> Job | None:
        with self.store.view() as view:
            return view.get(Job, id)

    async def resume(self) -> None:
        """Finish the operations that have not advanced since the previous call.

        They take turns, one batch each, so a long or failing one does not delay the others.
        """
        caches: dict[str, dict[str, Any]] = {}
        failed: set[str] = set()
        looked_at = None
        with Batch() as batch:
            while looked_at is None or caches:
                if looked_at is None or self._clock.monotonic() - looked_at >= RESUME_EVERY_S:
                    caches = {id: {} for id in self._idle() - failed} | caches
                    looked_at = self._clock.monotonic()
                for id, cache in list(caches.items()):
                    if (row := self._find(id)) is None or id in failed:
                        del caches[id]
                        continue
                    failed.add(id)
                    with batch.item(f"{row.kind} {id}"):
                        await self._run_batch(row, cache)
                        failed.remove(id)

    def _idle(self) -> set[str]:
        """The operations whose row is unchanged since the previous call."""
        with self.store.view() as view:
            rows = {row.id: row for row in view.scan(PendingOperation)}
        before, self._seen = self._seen, rows
        return {id for id, row in rows.items() if before.get(id) == row and not self._awaited[id]}

    def task(self, node: Node) -> Task:
        """Return the task that resumes interrupted operations."""

        async def step() -> None:
            if node.leading and membership.is_member(node):
                await self.resume()

        return Task("operations", step, RESUME_EVERY_S)
