"""Documentation of releases: which archive belongs to which release."""

from __future__ import annotations

from datetime import datetime

import msgspec

from cluster import Transaction
from hexhub.domain.catalog import packages
from hexhub.domain.core import audit, audit_params, objects
from hexhub.domain.core.audit import Origin
from hexhub.domain.publishing import approvals_results
from hexhub.errors import NotFound
from hexhub.schema import Package, Release


def put(
    tx: Transaction,
    origin: Origin,
    release: Release,
    checksum: bytes | None,
    now: datetime,
    details: audit.Params | None = None,
    *,
    size: int | None = None,
) -> Release:
    """Attach docs that passed `admission.check` to a published release. None deletes its docs.

    `details` are added to the audit record.
    """
    package = tx.get(Package, release.repository, release.package)
    if package is None:
        raise NotFound
    approvals_results.discard(tx, release, docs_only=True)
    changed = msgspec.structs.replace(
        release, docs_checksum=checksum, docs_size=size, updated_at=now
    )
    if release.docs_checksum != checksum:
        changed = objects.superseding(changed, release)
        tx.put(changed)
        tx.put(packages.with_changes(package, now))
        action = "docs.publish" if checksum else "docs.revert"
        params = audit_params.release(package, changed) | (details or {})
        audit.record(tx, origin, action, params, now, package=package)
    return changed
