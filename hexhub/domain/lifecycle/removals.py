"""Permanent removal of releases, packages and organizations by an administrator.

A removed name or version stays reserved. Each removal records the objects that every node then
deletes (tasks/removed_objects.py). It counts as a revocation, so it waits for read replicas and
reports the unreachable members.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from cluster import Record, Transaction, View
from hexhub.domain.accounts import organizations
from hexhub.domain.cascade import cascade
from hexhub.domain.catalog import quotas
from hexhub.domain.core import audit, audit_params, mail_queue, objects, validation
from hexhub.domain.core.audit import Origin
from hexhub.domain.publishing import releases
from hexhub.domain.rules import upstream_names
from hexhub.errors import Invalid, NotFound
from hexhub.schema import (
    PUBLIC,
    ExpiredRelease,
    FormerUser,
    Key,
    Membership,
    Owner,
    Package,
    Policy,
    Release,
    Removed,
    StagedRelease,
)

REASON_LENGTH_MAX = 1_000


def stored_releases(
    view: View, repository: str, *name_and_version: str
) -> list[Release | StagedRelease | ExpiredRelease]:
    """The releases of a repository, package or version in every state."""
    return [
        *view.scan(Release, repository, *name_and_version),
        *view.scan(StagedRelease, repository, *name_and_version),
        *view.scan(ExpiredRelease, repository, *name_and_version),
    ]


def remove_release(
    tx: Transaction,
    origin: Origin,
    repository: str,
    name: str,
    version: str,
    reason: object,
    now: datetime,
) -> None:
    """Remove a published, staged or expired version. Raises NotFound, Invalid.

    Removing the last published release removes the package.
    """
    package, text = _package(tx, repository, name, now), _reason(reason)
    rows = stored_releases(tx, repository, name, str(releases.parse_version(version)))
    if not rows:
        raise NotFound
    if isinstance(rows[0], Release):
        release = rows[0]
        if tx.count(Release, repository, name) == 1:
            remove_package(tx, origin, repository, name, reason, now)
            return
        quotas.charge(tx, repository, size=-release.size)
    else:
        release = rows[0].release
    for row in rows:
        cascade.delete(tx, row, now)
    tx.put(_removed(repository, name, release.version, text, now, rows))
    tx.mark_revocation()
    params = audit_params.release(package, release) | {"reason": text}
    audit.record(tx, origin, "release.remove", params, now, package=package)
    _notify_owners(tx, package, release.version, text, now)


def remove_package(
    tx: Transaction, origin: Origin, repository: str, name: str, reason: object, now: datetime
) -> None:
    """Remove a package with everything that belongs to it. Raises NotFound, Invalid."""
    package, text = _package(tx, repository, name, now), _reason(reason)
    _notify_owners(tx, package, "", text, now)
    rows = stored_releases(tx, repository, name)
    size = sum(row.size for row in rows if isinstance(row, Release))
    quotas.charge(tx, repository, size=-size, packages=-tx.count(Package, repository, name))
    upstream_names.remember_deleted(tx, package, now)
    cascade.cascade_package(tx, "remove", repository, name, now)
    tx.delete(package)
    tx.put(_removed(repository, name, "", text, now, rows))
    tx.mark_revocation()
    params = {"package": audit_params.package(package), "reason": text}
    audit.record(tx, origin, "package.remove", params, now, package=package)


def _package(view: View, repository: str, name: str, now: datetime) -> Package:
    """The package, or an unsaved row for a name that has only staged or expired releases."""
    package = view.get(Package, repository, name)
    if package is None and not stored_releases(view, repository, name):
        raise NotFound
    return package or Package(repository=repository, name=name, created_at=now, updated_at=now)


def _reason(reason: object) -> str:
    problem = validation.text(reason)
    if problem is None and len(str(reason)) > REASON_LENGTH_MAX:
        problem = f"should be at most {REASON_LENGTH_MAX} character(s)"
    validation.check({"reason": problem})
    return str(reason)


def _removed(
    repository: str, name: str, version: str, reason: str, now: datetime, rows: Sequence[Record]
) -> Removed:
    return Removed(
        repository=repository,
        package=name,
        version=version,
        reason=reason,
        objects=tuple(dict.fromkeys(each for row in rows for each in objects.checksums_of(row))),
        removed_at=now,
    )


def _notify_owners(
    tx: Transaction, package: Package, version: str, reason: str, now: datetime
) -> None:
    owners = [owner.username for owner in tx.scan(Owner, package.repository, package.name)]
    values = {"package": package.name, "version": version, "reason": reason}
    mail_queue.queue_for_users(tx, owners, "package_removed", values, now)


@dataclass(frozen=True, slots=True)
class RemovalPreview:
    """The data that is deleted together with an organization."""

    packages: tuple[str, ...]
    members: tuple[str, ...]
    keys: int
    policies: int
    left_without_owner: tuple[str, ...]
    """Public packages that only the organization owns: they must be transferred first."""


def preview_removal(view: View, name: str) -> RemovalPreview:
    """List the data that removing an organization would delete. Raises NotFound."""
    organizations.find(view, name)
    owned = [owner for owner in view.find(Owner, "user", name) if owner.repository == PUBLIC]
    names = {package.name for package in view.scan(Package, name)}
    names |= {row.package for row in view.scan(StagedRelease, name)}
    names |= {row.package for row in view.scan(ExpiredRelease, name)}
    return RemovalPreview(
        packages=tuple(sorted(names)),
        members=tuple(member.username for member in view.scan(Membership, name)),
        keys=sum(1 for _ in view.find(Key, "owner", f"org:{name}")),
        policies=view.count(Policy, name),
        left_without_owner=tuple(
            owner.package
            for owner in owned
            if view.count(Owner, owner.repository, owner.package) == 1
        ),
    )


def remove_organization(
    tx: Transaction, origin: Origin, name: str, reason: object, now: datetime
) -> None:
    """Remove an organization, once it has no packages. Raises NotFound, Invalid."""
    organization, text = organizations.find(tx, name), _reason(reason)
    preview = preview_removal(tx, name)
    if preview.left_without_owner:
        listed = ", ".join(preview.left_without_owner[:10])
        raise Invalid({"organization": f"is the only owner of public packages: {listed}"})
    if preview.packages:
        raise Invalid({"organization": "still has packages"})
    cascade.delete(tx, organization, now)
    tx.put(FormerUser(username=name, deleted_at=now))
    params = {"organization": audit_params.organization(organization), "reason": text}
    audit.record(tx, origin, "organization.delete", params, now, organization=name)
