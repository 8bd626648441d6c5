"""Imports of releases and docs that were published elsewhere.

An import is an operator action. The audit record names the protections that it bypassed.
"""

from __future__ import annotations

from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import permissions
from hexhub.domain.cascade import cascade
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import Origin
from hexhub.domain.publishing import admission, docs, releases
from hexhub.domain.publishing.admission import Action, Settings, Submission, UpstreamLookup
from hexhub.domain.publishing.candidates import Candidate
from hexhub.errors import Invalid, NotFound
from hexhub.schema import Release, StagedRelease

IMPORTER = Origin(user_agent="hexhub import", operator=True)


def check_release(
    view: View, publisher: Actor, repository: str, candidate: Candidate, clash: str, now: datetime
) -> Release:
    """Validate an import and return the row that it would write. Raises Invalid."""
    release = releases.new_release(publisher, repository, candidate, None, now)
    admission.check(view, Submission(Action.IMPORT, release, now, upstream=UpstreamLookup(clash)))
    if view.get(StagedRelease, repository, candidate.name, candidate.version) is not None:
        raise Invalid({"version": "is awaiting approval: approve or reject it first"})
    return release


def import_release(
    tx: Transaction,
    publisher: Actor,
    repository: str,
    candidate: Candidate,
    clash: str,
    published_at: datetime | None,
    settings: Settings,
    now: datetime,
    origin: Origin = IMPORTER,
) -> None:
    """Import a release under a user's name, with its original date and without notifications."""
    permissions.require_owner(tx, publisher, repository, candidate.name, "maintainer")
    cascade.clear_unowned_name(tx, repository, candidate.name, now)
    release = msgspec.structs.replace(
        check_release(tx, publisher, repository, candidate, clash, now),
        provenance=None,
        created_at=min(published_at or now, now),
    )
    bypassed = admission.bypassed_by_import(tx, repository, candidate.name, settings)
    details = {"import": {"publisher": publisher.name, "bypassed": bypassed}}
    releases.put(tx, origin, release, candidate.meta, clash, now, details)


def import_docs(
    tx: Transaction,
    repository: str,
    name: str,
    version: str,
    checksum: bytes,
    now: datetime,
    origin: Origin = IMPORTER,
) -> None:
    """Import the docs of a published release. Raises NotFound, Invalid."""
    release = tx.get(Release, repository, name, version)
    if release is None:
        raise NotFound(f"there is no release {name} {version}")
    admission.check(tx, Submission(Action.IMPORT_DOCS, release, now))
    bypassed = admission.bypassed_by_import(tx, repository, name, admission.NO_SETTINGS)
    # Docs are never scanned for secrets, so an import does not bypass that protection.
    details = {"import": {"bypassed": [each for each in bypassed if each != "secret_scan"]}}
    docs.put(tx, origin, release, checksum, now, details)
