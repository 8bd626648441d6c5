"""The status of staged uploads, for clients that wait for an approval.

A result outlives its staged release. Every later upload of the same version deletes it.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime, timedelta

from cluster import Transaction, View
from hexhub.domain.accounts import permissions
from hexhub.domain.core import objects
from hexhub.domain.core.actors import Actor
from hexhub.errors import NotFound
from hexhub.formats.crypto.checksum import sha256
from hexhub.schema import Release, StagedRelease, StagedResult

RELEASE, DOCS = "release", "docs"
STAGED, APPROVED, REJECTED, EXPIRED = "staged", "approved", "rejected", "expired"
RETENTION = timedelta(days=7)


def describe(row: StagedRelease, status: str, now: datetime) -> StagedResult:
    """Build an unsaved result. Its `approval_checksum` differs for each upload."""
    tarball, docs = row.release.outer_checksum, row.release.docs_checksum or b""
    return StagedResult(
        repository=row.repository,
        package=row.package,
        version=row.version,
        kind=DOCS if row.docs_only else RELEASE,
        status=status,
        has_docs=bool(docs),
        checksum=docs if row.docs_only else tarball,
        approval_checksum=sha256(tarball + docs + f"{row.staged_at.timestamp():.6f}".encode()),
        staged_at=row.staged_at,
        updated_at=now,
    )


def conclude(tx: Transaction, row: StagedRelease, status: str, now: datetime) -> None:
    """Replace a staged release with its result."""
    tx.delete(row)
    published = tx.get(Release, row.repository, row.package, row.version)
    if published and status != APPROVED:  # so that a removal erases the discarded uploads too
        tx.put(objects.superseding(published, row.release))
    tx.put(describe(row, status, now))


def discard(tx: Transaction, release: Release, *, docs_only: bool) -> None:
    """Delete the results that a new upload of this version supersedes."""
    for kind in (DOCS,) if docs_only else (RELEASE, DOCS):
        result = tx.get(StagedResult, release.repository, release.package, release.version, kind)
        if result is not None:
            tx.delete(result)


def find(
    view: View, actor: Actor, repository: str, name: str, version: str, kind: str, now: datetime
) -> StagedResult:
    """The status of an upload, if the actor's credential may publish it. Raises NotFound."""
    if not permissions.may_publish(view, actor, repository, name):
        raise NotFound
    row = view.get(StagedRelease, repository, name, version)
    if row is not None and row.docs_only == (kind == DOCS):
        return describe(row, STAGED, now)
    result = view.get(StagedResult, repository, name, version, kind)
    if result is None:
        raise NotFound
    return result


def list_old(view: View, now: datetime) -> list[StagedResult]:
    """The results that are due for deletion."""
    return [row for row in view.scan(StagedResult) if now - row.updated_at > RETENTION]


def delete_unchanged(tx: Transaction, rows: Iterable[StagedResult]) -> None:
    """Delete these results, unless a newer one has replaced them."""
    for row in rows:
        if tx.get(StagedResult, row.repository, row.package, row.version, row.kind) == row:
            tx.delete(row)
