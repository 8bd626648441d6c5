"""Tracks the progress and results of background jobs that administrators start.

Rows are replicated, so that any node can report on a job of another one, and the result is known
after a restart. The node that works writes at most twice a second.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from itertools import islice

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import audit
from hexhub.domain.core.audit import Origin
from hexhub.errors import NotFound, StateConflict
from hexhub.schema import Job

HISTORY_MAX = 100
"""The number of jobs that are retained."""
HEARTBEAT_TIMEOUT = timedelta(seconds=45)
"""A job without a progress update for this long is considered interrupted."""
NOTES_MAX = 50
NOTE_LENGTH_MAX = 300
SUMMARY_LENGTH_MAX = 500
ABOUT_LENGTH_MAX = 200


def is_running(job: Job, now: datetime) -> bool:
    """Whether a job is running and its node has reported recently."""
    return job.state == "running" and now - job.seen_at < HEARTBEAT_TIMEOUT


def begin(tx: Transaction, origin: Origin, job: Job) -> Job:
    """Record the start of a job. Raises StateConflict while the same job is running."""
    for other in list(tx.scan(Job)):
        if (other.kind, other.about) == (job.kind, job.about) and is_running(other, job.started_at):
            raise StateConflict(f"this job is already running on {other.node}")
    for old in list(islice(tx.scan(Job, reverse=True), HISTORY_MAX - 1, None)):
        if not is_running(old, job.started_at):
            tx.delete(old)
    job = msgspec.structs.replace(job, about=job.about[:ABOUT_LENGTH_MAX], by=origin.by)
    tx.put(job)
    audit.record(tx, origin, job.kind, {"about": job.about, "node": job.node}, job.started_at)
    return job


def save_progress(tx: Transaction, job: Job) -> bool:
    """Store a job's progress. Returns whether cancellation was requested."""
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
    """Ask the working node to stop a job. Raises NotFound; a finished job stays as it is."""
    job = find(tx, id)
    if job.state == "running" and not job.stop:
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
