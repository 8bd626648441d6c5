"""Records which contents of HEXHUB_APPLY were applied.

A superseded content is applied again only as a revert: by a node whose file held the latest content
before. Otherwise a node that restarts with a stale file would restore old settings.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.errors import StateConflict
from hexhub.schema import AppliedFile

KEPT_MAX = 1000


def latest(view: View) -> AppliedFile | None:
    """Return the record of the most recently applied configuration file, or None."""
    return max(view.scan(AppliedFile), key=lambda row: row.applied_at, default=None)


def may_apply(view: View, digest: str, previous: AppliedFile | None) -> bool:
    """Whether the configuration file with this digest is new or a deliberate revert.

    `previous` is the record that this node's file last matched.
    """
    return view.get(AppliedFile, digest) is None or previous == latest(view)


def record_applied(
    tx: Transaction, digest: str, node: str, now: datetime, previous: AppliedFile | None = None
) -> None:
    """Record a configuration file's digest as the latest applied, and prune old records.

    Raises StateConflict if `may_apply` is false.
    """
    if not may_apply(tx, digest, previous):
        raise StateConflict("another node has applied it")
    rows = sorted(tx.scan(AppliedFile), key=lambda row: row.applied_at, reverse=True)
    if rows:  # The previous leader's clock may have been ahead.
        now = max(now, rows[0].applied_at + timedelta(microseconds=1))
    for row in rows[KEPT_MAX - 1 :]:
        tx.delete(row)
    tx.put(AppliedFile(digest=digest, node=node, applied_at=now))


def set_unfinished_job(tx: Transaction, digest: str, job: str | None) -> None:
    """Record the job that still has to apply this content, or None once it has succeeded."""
    if (row := tx.get(AppliedFile, digest)) is not None:
        tx.put(replace(row, unfinished_job=job))
