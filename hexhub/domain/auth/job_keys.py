"""The keys of CI jobs, and the permissions that trusted publishers give them.

Anyone can name any source repository in a publisher, so one job may match publishers of unrelated
owners. The job gets one secret, stored as one key row per owner. Each owner sees and revokes only
its own row.

A job has no memberships, only `Actor.job`. Its API reads are denied unless `PUBLISHER_READS` in
`sites/api/access.py` lists the route.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from itertools import takewhile

from cluster import Transaction, View
from hexhub.domain.accounts import (
    bulk_revocation,
    effective_credentials,
    job_publishers,
    publisher_authority,
)
from hexhub.schema import Key, Permission, Publisher

MERGE_QUEUE = ("event_name", "merge_group")
"""A maintainer queues the change, but it is not merged yet: it may pass a gate, but not publish."""


def row_lookup(lookup: str, position: int) -> str:
    """Return the table key of a CI job's key row: `lookup`, then `lookup.001` and so on.

    Earlier releases find only the first row.
    """
    return f"{lookup}.{position:03d}" if position else lookup


def rows_of_secret(view: View, lookup: str) -> list[Key]:
    """All key rows that share a secret with this lookup. Only a CI job has several."""
    stored = _stored_rows(view, lookup.partition(".")[0])
    return [effective_credentials.key(view, key) for key in stored]


def _stored_rows(view: View, lookup: str) -> list[Key]:
    first = view.get(Key, lookup)
    if first is not None and first.provenance is None:
        return [first]
    following = view.scan(Key, after=(lookup,))
    others = takewhile(lambda key: key.lookup.startswith(f"{lookup}."), following)
    return [first, *others] if first else list(others)


def reference(row: Publisher) -> str:
    """Return a trusted publisher's `repository/package/id`, as stored in `Key.publishers`."""
    return f"{row.repository}/{row.package}/{row.id}"


def permissions_of(
    view: View, row: Publisher, event: tuple[str, str] | None, now: datetime
) -> tuple[Permission, ...]:
    """The permissions that a publisher currently gives a job with this restricted event, if any."""
    names = (n for n in row.fetches if not publisher_authority.fetch_problem(view, row, n, now))
    fetches = (Permission(domain="repository", resource=name) for name in names)
    if event_problem(row, event):
        return tuple(fetches)
    return (job_publishers.main_permission(row), *fetches)


def event_problem(row: Publisher, event: tuple[str, str] | None) -> str | None:
    """Why a publisher lets a job with this restricted event only fetch; None if it allows more."""
    if event is None or event in row.claims.items():
        return None
    if event == MERGE_QUEUE:
        if job_publishers.main_permission(row).domain == "project":
            return None
        return (
            "this job can only fetch, because its code is not merged yet; publish after the merge, "
            "or accept that risk with a publisher that has the claim event_name=merge_group"
        )
    name, value = event
    if not value:
        return (
            f"this job can only fetch, because its token has no {name} claim; "
            "ask an administrator to add its issuer with the kind generic"
        )
    return (
        f"this job can only fetch, because an outsider or a bot may have caused its {value} event; "
        f"to allow more, add a publisher with the claim {name}={value}"
    )


def delete_publishers(tx: Transaction, rows: Sequence[Publisher], now: datetime) -> None:
    """Delete publishers and withdraw their permissions from running jobs."""
    for row in rows:
        tx.delete(row)
    for owner in sorted({row.acts_for for row in rows if row.acts_for}):
        bulk_revocation.revoke(tx, owner, effective_credentials.PUBLISHERS, now)
