"""Operations whose size grows with the data, as a sequence of bounded transactions.

The transaction that validates a request also runs its first batch. An operation that fits there
stores nothing. Any other gets a `PendingOperation` row and a job. Each later batch reads and
rewrites that row, so any node may run it, and none is applied twice (`services/jobs/operations.py`).

An `Operation` is a small state and a function that advances it. Locks are separate rows, so that
checking one does not conflict with each batch.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import count
from typing import Any, ClassVar, TypeVar

import msgspec
from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.accounts import continued_access, permissions
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.budget import Budget
from hexhub.domain.operations import jobs, locks
from hexhub.schema import Job, OperationLock, PendingOperation

PROGRESS_INTERVAL = timedelta(seconds=0.5)
"""Starting any job reads all jobs, and would keep conflicting with more frequent updates."""
STOPPED = "Stopped before completion."
LOST_ACCESS = "Stopped before completion, because the user who started it lost access."

T = TypeVar("T")

_KINDS: dict[str, type[Operation]] = {}


class Batch(Budget):
    """The budget and context of one transaction. `now` increases with every batch."""

    def __init__(
        self, tx: Transaction, origin: Origin, now: datetime, cache: dict[str, Any]
    ) -> None:
        super().__init__(tx)
        self.origin = origin
        self.now = now
        self.cache = cache
        """Shared with the next batch on this node. It may hold values of a failed transaction."""
        self.done = 0
        """The number of items that this batch completed, for the job's progress."""


@dataclass(frozen=True, slots=True)
class Done:
    """The end of an operation. `result` is small, and is returned to the caller as JSON values."""

    summary: str = ""
    result: object = None


class Operation(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The arguments and position of an operation. Its `kind` and fields are a storage format."""

    kind: ClassVar[str]
    unit: ClassVar[str] = "row"

    def __init_subclass__(cls) -> None:
        _KINDS[cls.kind] = cls

    @property
    def about(self) -> str:
        """The subject, for the job list and error messages."""
        raise NotImplementedError

    @property
    def locks(self) -> tuple[str, ...]:
        """The locks held in this state. A batch fails with Locked if it adds a held one."""
        return ()

    def advance(self, tx: Transaction, batch: Batch) -> Operation | Done:
        """Process the items that `batch.take` yields, and return the next state."""
        raise NotImplementedError

    def count_items(self, view: View) -> int | None:
        """The number of items, if known. Called once, before the first batch."""
        return None

    def abort(self) -> Operation | Done | None:
        """The state that ends this operation early. None: it must run to completion."""
        return None

    def is_permitted(self, view: View, actor: Actor, *, operator: bool) -> bool:
        """Whether the actor who started this may continue. Called only while `abort` is possible."""
        return not operator or permissions.still_administers(actor)

    def recover(self) -> Operation | Done | None:
        """The state after a batch has failed permanently. None: the batch is retried."""
        return self.abort()


@dataclass(frozen=True, slots=True)
class Started:
    """The job of an operation that continues, or else the result of its only batch."""

    job: str | None = None
    result: Any = None


def start(tx: Transaction, origin: Origin, operation: Operation, now: datetime) -> Started:
    """Run the first batch, and store the operation if more remain. Raises Locked, MemberTooOld."""
    locks.require_free(tx, *operation.locks)
    total = operation.count_items(tx)
    batch = Batch(tx, origin, now, {})
    following = operation.advance(tx, batch)
    if isinstance(following, Done):
        started = Started(result=msgspec.to_builtins(following.result))
    else:
        ids = (f"{now:%Y%m%dT%H%M%S%f}-{number:04x}" for number in count())
        row = PendingOperation(
            id=next(id for id in ids if tx.get(Job, id) is None),
            kind=operation.kind,
            state=b"",
            author=origin.to_author(),
            started_with=continued_access.reference(origin.actor),
            done=batch.done,
            total=total,
            started_at=now,
            updated_at=now,
        )
        _save(tx, row, operation, following, "")
        started = Started(job=row.id)
    return started


def run_batch(
    tx: Transaction, id: str, node: str, cache: dict[str, Any], now: datetime
) -> PendingOperation | None:
    """Run the next batch of an operation. Returns its row, or None once it has ended."""
    row = tx.get(PendingOperation, id)
    if row is None:
        return None
    operation, row = _decode(row), _touch(row, now)
    origin = Origin.from_author(row.author, now)
    ending = None if row.outcome == "stopped" else operation.abort()
    if ending and (reason := _reason_to_stop(tx, row, operation, origin.by)):
        return _save(tx, replace(row, outcome="stopped", error=reason), operation, ending, node)
    batch = Batch(tx, origin, row.updated_at, cache)
    following = operation.advance(tx, batch)
    return _save(tx, replace(row, done=row.done + batch.done), operation, following, node)


def _reason_to_stop(view: View, row: PendingOperation, operation: Operation, by: str) -> str | None:
    def is_permitted(actor: Actor) -> bool:
        if row.started_with is None and not row.author.operator:
            return True  # Release 0.4.0 wrote the row, and requires only an active user.
        return operation.is_permitted(view, actor, operator=row.author.operator)

    if continued_access.find_loss(view, by, row.started_with, is_permitted, row.updated_at):
        return LOST_ACCESS
    job = view.get(Job, row.id)
    return STOPPED if job and job.stop else None


def record_failure(
    tx: Transaction, failed: PendingOperation, error: str, node: str, now: datetime
) -> bool:
    """Record that the batch after `failed` cannot commit. Returns whether the operation goes on."""
    if tx.get(PendingOperation, failed.id) != failed:
        return True
    operation = _decode(failed)
    following = operation.recover()
    if following is not None:
        row = replace(_touch(failed, now), outcome="failed", error=failed.error or error)
        _save(tx, row, operation, following, node)
        return True
    job = tx.get(Job, failed.id)
    note = f"A batch failed and will be retried: {error}"[: jobs.NOTE_LENGTH_MAX]
    if job is not None and job.notes != (note,):
        tx.put(replace(job, notes=(note,), said=note, failed=job.failed + 1))
    return False


def _decode(row: PendingOperation) -> Operation:
    return msgspec.msgpack.decode(row.state, type=_KINDS[row.kind])


def _touch(row: PendingOperation, now: datetime) -> PendingOperation:
    return replace(row, updated_at=max(now, row.updated_at + timedelta(microseconds=1)))


def _save(
    tx: Transaction,
    row: PendingOperation,
    previous: Operation,
    following: Operation | Done,
    node: str,
) -> PendingOperation | None:
    """Store the next state, its locks and the job's progress."""
    held = previous.locks if row.state else ()
    needed = () if isinstance(following, Done) else following.locks
    description = f"{row.kind} of {previous.about}"
    for name in {*held} ^ {*needed}:
        lock = OperationLock(name=name, operation=row.id, description=description)
        if name in held:
            tx.delete(lock)
        else:
            locks.require_free(tx, name)
            tx.put(lock)
    stored = tx.get(Job, row.id)
    job = replace(
        stored or _new_job(row, previous),
        node=node,
        resumable=True,
        done=row.done,
        total=None if row.total is None else max(row.total, row.done),
        said="",
        seen_at=row.updated_at,
    )
    if isinstance(following, Done):
        tx.delete(row)
        tx.put(
            replace(
                job,
                state=row.outcome,
                total=row.done if row.outcome == "done" else job.total,
                said=(row.error or following.summary)[: jobs.SUMMARY_LENGTH_MAX],
                result=msgspec.json.encode(following.result),
                ended_at=row.updated_at,
            )
        )
        return None
    job = replace(job, stoppable=following.abort() is not None)
    if (
        stored is None
        or (stored.node, stored.stoppable) != (job.node, job.stoppable)
        or job.seen_at - stored.seen_at >= PROGRESS_INTERVAL
    ):
        tx.put(job)
    row = replace(row, state=msgspec.msgpack.encode(following))
    tx.put(row)
    return row


def _new_job(row: PendingOperation, operation: Operation) -> Job:
    return Job(
        id=row.id,
        kind=row.kind,
        about=operation.about[: jobs.ABOUT_LENGTH_MAX],
        node="",
        by=Origin.from_author(row.author, row.started_at).by,
        unit=operation.unit,
        started_at=row.started_at,
        seen_at=row.started_at,
    )
