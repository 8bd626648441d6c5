"""Imports of releases and docs that were published elsewhere.

An import is an operator action. The audit record names the protections that it bypassed.
"""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import permissions
from hexhub.domain.cascade import cascade
from hexhub.domain.catalog import owners, packages
from hexhub.domain.core import audit, audit_params
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import Origin
from hexhub.domain.operations import locks
from hexhub.domain.publishing import admission, docs, import_history, releases, requirements
from hexhub.domain.publishing.admission import Action, Settings, Submission, UpstreamLookup
from hexhub.domain.publishing.candidates import Candidate
from hexhub.errors import Forbidden, Invalid, NotFound
from hexhub.schema import PUBLIC, Organization, Owner, Package, Release, StagedRelease

IMPORTER = Origin(user_agent=import_history.USER_AGENT, operator=True)


def check_release(
    view: View,
    publisher: Actor,
    repository: str,
    candidate: Candidate,
    clash: str,
    now: datetime,
    *,
    allows_public: bool = False,
) -> Release:
    """Validate an import and return the row that it would write. Raises Forbidden, Invalid.

    A preview passes NOBODY for a publisher whose account the import would create.
    """
    if not publisher.anonymous:
        try:
            permissions.require_owner(view, publisher, repository, candidate.name, "maintainer")
        except (Forbidden, NotFound):
            raise Forbidden(
                f"{publisher.name} may not publish {repository}/{candidate.name}: "
                f"specify an owner, or a member of {repository} with the write role, as --user"
            ) from None
    release = releases.new_release(publisher, repository, candidate, None, now)
    admission.check(
        view,
        Submission(
            Action.IMPORT, release, now, upstream=UpstreamLookup(clash), allows_public=allows_public
        ),
    )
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
    *,
    allows_public: bool = False,
) -> None:
    """Import a release under a user's name, with its original date and without notifications."""
    cascade.clear_unowned_name(tx, repository, candidate.name, now)
    release = msgspec.structs.replace(
        check_release(
            tx, publisher, repository, candidate, clash, now, allows_public=allows_public
        ),
        provenance=None,
        created_at=min(published_at or now, now),
    )
    bypassed = admission.bypassed_by_import(tx, repository, candidate.name, settings)
    details = {"import": {"publisher": publisher.name, "bypassed": bypassed}}
    published = releases.put(tx, origin, release, candidate.meta, clash, now, details)
    if repository == PUBLIC and clash == "unchecked":
        # It already has users, so an upstream namesake must not replace it after the outage.
        tx.put(msgspec.structs.replace(published.package, unchecked_at=None))


def check_docs(view: View, release: Release, now: datetime) -> None:
    """Validate an import of docs for a release. Raises Invalid."""
    admission.check(view, Submission(Action.IMPORT_DOCS, release, now))


def import_docs(
    tx: Transaction,
    repository: str,
    name: str,
    version: str,
    checksum: bytes,
    now: datetime,
    origin: Origin = IMPORTER,
    size: int | None = None,
) -> None:
    """Import the docs of a published release. Raises NotFound, Invalid."""
    release = tx.get(Release, repository, name, version)
    if release is None:
        raise NotFound(f"there is no release {name} {version}")
    check_docs(tx, release, now)
    bypassed = admission.bypassed_by_import(tx, repository, name, admission.NO_SETTINGS)
    # Docs are never scanned for secrets, so an import does not bypass that protection.
    details = {"import": {"bypassed": [each for each in bypassed if each != "secret_scan"]}}
    docs.put(tx, origin, release, checksum, now, details, size=size)


def repair_requirements(
    tx: Transaction,
    origin: Origin,
    repository: str,
    name: str,
    version: str,
    checksum: str,
    repositories: Mapping[str, str],
    now: datetime,
) -> bool:
    """Correct the repositories of a release's requirements. Returns whether any changed."""
    package, release = tx.get(Package, repository, name), tx.get(Release, repository, name, version)
    if package is None or release is None:
        raise NotFound(f"there is no release {name} {version}")
    if release.outer_checksum.hex() != checksum:
        raise Invalid({"version": "already exists with different content"})
    locks.require_free(tx, locks.publishing(repository, name))
    wanted = requirements.with_repositories(release.requirements, repositories)
    if wanted == release.requirements:
        return False
    changed = {each.package: each.repository for each in wanted if each not in release.requirements}
    tx.put(msgspec.structs.replace(release, requirements=wanted, updated_at=now))
    tx.put(packages.with_changes(package, now))
    params = audit_params.release(package, release) | {"repositories": changed}
    audit.record(tx, origin, "release.repair", params, now, package=package)
    return True


def import_owner(
    tx: Transaction,
    origin: Origin,
    repository: str,
    name: str,
    who: str,
    level: str | None,
    now: datetime,
    *,
    replace: bool,
) -> None:
    """Add an owner without notifications. With `replace`, an organization gets a transfer."""
    transfer = (
        replace and repository == PUBLIC and isinstance(owners.resolve(tx, who), Organization)
    )
    owners.put(tx, origin, repository, name, who, level, transfer=transfer, now=now, tell=False)


def remove_stand_in(
    tx: Transaction,
    origin: Origin,
    repository: str,
    name: str,
    username: str,
    stand_in: str | None,
    now: datetime,
) -> bool:
    """Remove the owner that an import assigned for lack of a real one. Returns whether it did.

    `stand_in` is from `import_history.read`, which reads too much for a transaction.
    """
    if tx.get(Owner, repository, name, username) is None:
        return False
    if stand_in != username:
        raise Invalid({"username": "was not made an owner by an import, or has used the package"})
    owners.remove(tx, origin, repository, name, username, now, tell=False)
    return True
