"""Runs background jobs on this node, and shows their progress on all nodes.

The request that starts a job returns immediately. A job can be canceled from any node. A job
interrupted by a node's shutdown is not resumed, unlike a batched operation (`operations.py`). After
45 s without a heartbeat, a job counts as interrupted and can be restarted.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import TYPE_CHECKING, TypeAlias

import msgspec
import structlog
from cachetools import TTLCache

from cluster import Change, ClusterError
from hexhub.clock import Clock
from hexhub.domain.core.audit import Origin
from hexhub.domain.operations import jobs
from hexhub.errors import HubError, StateConflict, TooLarge
from hexhub.schema import Account, CredentialReference, Job, Key, Revocations, Session, Token, User
from hexhub.services.jobs.operations import Operations, enclosing_job

if TYPE_CHECKING:
    from cluster import Store

WRITE_EVERY_S = 0.5
BEAT_EVERY_S = 15.0
FINAL_WRITE_TIMEOUT_S = 3.0
AT_ONCE_MAX = 4
OUTPUTS_SIZE_MAX = 64 << 20
OUTPUTS_TTL_S = 24 * 3600
ROW_SIZE = 16 << 10
"""Counted for each finished job in addition to its output, which bounds their number."""
ACCESS_TABLES = frozenset({User, Key, Token, Session, Revocations})


class Progress:
    """A job's progress, which a separate task writes to the database."""

    def __init__(self, job: Job) -> None:
        self.job = job
        self.moved = asyncio.Event()
        self.ended = asyncio.Event()
        self.output = b""
        """A command's encoded response. It can be large, so it stays in this node's memory."""

    def step(self, count: int = 1, *, failed: bool = False, note: str = "") -> None:
        """Report completed items. `note` is shown to the user, typically for a failure."""
        job = self.job
        notes = (*job.notes, note) if note and len(job.notes) < jobs.NOTES_MAX else job.notes
        self.job = msgspec.structs.replace(
            job, done=job.done + count, failed=job.failed + failed, notes=notes
        )
        self.moved.set()

    def set_output(self, output: bytes) -> None:
        """Store a command's response. Raises TooLarge."""
        if len(output) + ROW_SIZE > OUTPUTS_SIZE_MAX:
            raise TooLarge("the command finished, but its output is too large to retain")
        self.output = output

    def set_total(self, total: int) -> None:
        """Report the total."""
        self.job = msgspec.structs.replace(self.job, total=total)
        self.moved.set()


Work: TypeAlias = Callable[[Progress], Awaitable[str]]
"""A job's body. It reports progress and returns a summary."""


def _access_keys(job: Job) -> tuple[str | None, ...]:
    """The primary keys of the rows in `ACCESS_TABLES` that a job depends on."""
    held = job.started_with or CredentialReference()
    return job.by, Account(job.by).user, held.key, held.token, held.session


class Jobs:
    def __init__(self, store: Store, node: str, clock: Clock) -> None:
        self._store = store
        self._node = node
        self._now = clock.now
        self._running: dict[str, asyncio.Task[None]] = {}
        self._active: dict[str, Progress] = {}
        self._finished: TTLCache[str, Progress] = TTLCache(
            OUTPUTS_SIZE_MAX, OUTPUTS_TTL_S, getsizeof=lambda each: len(each.output) + ROW_SIZE
        )
        self.operations = Operations(store, node, clock)
        store.subscribe(self._changed)

    async def begin(
        self,
        origin: Origin,
        kind: str,
        about: str,
        work: Work,
        *,
        total: int | None = None,
        unit: str = "",
        key: str = "",
    ) -> str:
        """Start a job and return its ID. `unit` is `bytes` or a noun for the counted items.

        Raises StateConflict while the same job, or too many, are running here.
        """
        job = msgspec.structs.replace(self.new_job(kind, about), total=total, unit=unit, key=key)
        return (await self.start(origin, job, work)).id

    def new_job(self, kind: str, about: str) -> Job:
        """Return the row of a job that has not started."""
        now = self._now()
        id = f"{now:%Y%m%dT%H%M%S%f}-{secrets.token_hex(2)}-{self._node}"
        return Job(id=id, kind=kind, about=about, node=self._node, started_at=now, seen_at=now)

    async def start(self, origin: Origin, job: Job, work: Work) -> Job:
        """Start a job, unless one with its key exists on any node. Returns whichever runs."""
        with self._store.view() as view:
            if (earlier := jobs.find_by_key(view, job.key)) is not None:
                return earlier
        # Counted separately, so that a read-only key cannot block administrators.
        similar = [each for each in self._active.values() if each.job.read_only == job.read_only]
        if len(similar) >= AT_ONCE_MAX:
            raise StateConflict(
                "too many jobs are running on this node: wait until one has finished"
            )
        # Registered first: a row that is visible without local progress means a lost job.
        progress = self._active[job.id] = Progress(job)
        try:
            stored = await self._store.transact(jobs.begin, origin, job)
            if stored.id == job.id:
                progress.job = stored
                task = self._running[job.id] = asyncio.create_task(self._run(progress, work))
                task.add_done_callback(lambda _: self._finish(progress))
            return stored
        finally:
            if job.id not in self._running:
                del self._active[job.id]

    def progress_of(self, id: str) -> Progress | None:
        """Return a job that runs in this process, or that finished here recently."""
        return self._active.get(id) or self._finished.get(id)

    async def _run(self, progress: Progress, work: Work) -> None:
        writing = asyncio.create_task(self._write_progress(progress))
        state = "failed"
        enclosing_job.set(progress)
        try:
            summary = await work(progress)
            state = "done"
        except asyncio.CancelledError:
            state, summary = "stopped", "Stopped before completion."
        except (HubError, ClusterError, OSError) as error:
            summary = str(error) or type(error).__name__
        except Exception:
            structlog.get_logger().exception("background job failed", kind=progress.job.kind)
            summary = "An unexpected error occurred. See the node's log."
        finally:
            writing.cancel()
        # Recorded before the next await, so that another change of the row does not cancel again.
        now = self._now()
        progress.job = msgspec.structs.replace(
            progress.job, state=state, said=summary, seen_at=now, ended_at=now
        )
        await asyncio.gather(writing, return_exceptions=True)
        with suppress(TimeoutError):
            async with asyncio.timeout(FINAL_WRITE_TIMEOUT_S):
                await self._write(progress.job)

    def _finish(self, progress: Progress) -> None:
        id = progress.job.id
        del self._running[id], self._active[id]
        if progress.job.ended_at is not None:  # Otherwise, it was canceled before it started.
            self._finished[id] = progress
        progress.ended.set()

    async def _write_progress(self, progress: Progress) -> None:
        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(BEAT_EVERY_S):
                    await progress.moved.wait()
            progress.moved.clear()
            progress.job = msgspec.structs.replace(progress.job, seen_at=self._now())
            await self._write(progress.job)
            await asyncio.sleep(WRITE_EVERY_S)

    async def _write(self, job: Job) -> None:
        try:
            await self._store.transact(jobs.save_progress, job)
        except ClusterError as error:  # progress is cumulative, so the next write covers this one
            structlog.get_logger().warning("failed to record job progress", reason=str(error))

    def _changed(self, change: Change) -> None:
        """Cancel local jobs whose stop was requested on any node."""
        if not self._running or change.keys is None:
            return
        for record, key in change.keys:
            if record in ACCESS_TABLES:  # The next progress write checks the job's access.
                for progress in self._active.values():
                    if key[0] in _access_keys(progress.job):
                        progress.moved.set()
            task = self._running.get(key[0]) if record is Job else None
            if task is None or self._active[key[0]].job.ended_at is not None:
                continue
            with self._store.view() as view:
                row = view.get(Job, key[0])
            if row is not None and row.stop and row.state == "running":
                task.cancel()

    async def close(self) -> None:
        """Stop the running jobs, and store that if possible."""
        tasks = list(self._running.values())
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
