"""Tracks the progress and results of background jobs that administrators start.

Rows are replicated, so that any node can report on a job of another one, and the result is known
after a restart. The node that works writes at most twice a second.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from functools import partial
from itertools import islice

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import continued_access, permissions
from hexhub.domain.core import audit
from hexhub.domain.core.audit import Origin
from hexhub.errors import NotFound, StateConflict
from hexhub.schema import Job

HISTORY_MAX = 100
"""The number of jobs that are retained."""
RETRY_WINDOW = timedelta(minutes=10)
"""A job with a key is retained this long after it ends, so that a retry cannot start it again."""
ROWS_MAX = 1000
HEARTBEAT_TIMEOUT = timedelta(seconds=45)
"""A job without a progress update for this long is considered interrupted."""
NOTES_MAX = 50
NOTE_LENGTH_MAX = 300
SUMMARY_LENGTH_MAX = 500
ABOUT_LENGTH_MAX = 200


def is_running(job: Job, now: datetime) -> bool:
    """Whether a job is running, and is resumable or its node has reported recently."""
    return job.state == "running" and (job.resumable or now - job.seen_at < HEARTBEAT_TIMEOUT)


def find_by_key(view: View, key: str) -> Job | None:
    """Return the job that an earlier attempt of the same request started."""
    return next((job for job in view.scan(Job) if job.key == key), None) if key else None


def begin(tx: Transaction, origin: Origin, job: Job) -> Job:
    """Record the start of a job, or return the existing job with the same key.

    Raises StateConflict while the same job is running. Commands may overlap, and write their own
    audit records, as they do on the control socket.
    """
    if (earlier := find_by_key(tx, job.key)) is not None:
        return earlier
    now = job.started_at
    for other in () if job.command else tx.scan(Job):
        if (other.kind, other.about) == (job.kind, job.about) and is_running(other, now):
            raise StateConflict(f"this job is already running on {other.node}")
    if delete_old(tx, now, keep=HISTORY_MAX - 1) >= ROWS_MAX:
        raise StateConflict("too many jobs were started recently: try again in a few minutes")
    about, credential = job.about[:ABOUT_LENGTH_MAX], continued_access.reference(origin.actor)
    job = msgspec.structs.replace(job, about=about, by=origin.by, started_with=credential)
    tx.put(job)
    if not job.command:
        audit.record(tx, origin, job.kind, {"about": job.about, "node": job.node}, now)
    return job


def delete_old(tx: Transaction, now: datetime, *, keep: int = HISTORY_MAX) -> int:
    """Delete the finished jobs beyond the newest `keep`. Returns the number of remaining jobs."""
    rows = list(tx.scan(Job, reverse=True))
    expired = [old for old in rows[keep:] if not _is_needed(old, now)]
    for old in expired:
        tx.delete(old)
    return len(rows) - len(expired)


def _is_needed(job: Job, now: datetime) -> bool:
    is_awaited = bool(job.key) or job.resumable
    return is_running(job, now) or (is_awaited and now - job.seen_at < RETRY_WINDOW)


def save_progress(tx: Transaction, job: Job) -> bool:
    """Store a job's progress, and stop it if its user lost access. Returns whether it must stop."""
    stored = tx.get(Job, job.id)
    is_permitted = partial(permissions.still_administers, write=not job.read_only)
    if (
        stored
        and job.state == "running"
        and job.stoppable
        and continued_access.find_loss(tx, job.by, job.started_with, is_permitted, job.seen_at)
    ):
        _request_stop(tx, audit.OPERATOR, stored, job.seen_at)
        stored = tx.get(Job, job.id)
    stop = stored is not None and stored.stop
    tx.put(
        msgspec.structs.replace(
            job,
            stop=stop,
            said=job.said[:SUMMARY_LENGTH_MAX],
            notes=tuple(note[:NOTE_LENGTH_MAX] for note in job.notes[:NOTES_MAX]),
        )
    )
    return stop


def stop(tx: Transaction, origin: Origin, id: str, now: datetime) -> None:
    """Ask the working node to stop a job. Raises NotFound, StateConflict."""
    _request_stop(tx, origin, find(tx, id), now)


def _request_stop(tx: Transaction, origin: Origin, job: Job, now: datetime) -> None:
    if job.state == "running" and not job.stop:
        if not job.stoppable:
            raise StateConflict(f"{job.kind} cannot be stopped safely: wait until it has finished")
        tx.put(msgspec.structs.replace(job, stop=True))
        audit.record(tx, origin, "job.stop", {"job": job.kind, "about": job.about}, now)


def find(view: View, id: str) -> Job:
    """Return a job by ID. Raises NotFound."""
    job = view.get(Job, id)
    if job is None:
        raise NotFound("Job not found. Only recent jobs are retained.")
    return job


def newest(view: View, count: int = HISTORY_MAX) -> list[Job]:
    """The jobs, newest first."""
    return list(islice(view.scan(Job, reverse=True), count))
