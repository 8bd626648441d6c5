"""Permanent removal of releases and packages by an administrator.

A removed name or version stays reserved. Each removal records the objects that every node then
deletes (`removed_objects.py`). It counts as a revocation, so it waits for read replicas and
reports the unreachable members.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime
from itertools import chain, islice
from typing import TypeAlias

import msgspec

from cluster import Transaction, View
from hexhub.domain.auth import revocations
from hexhub.domain.cascade import cascade
from hexhub.domain.catalog import packages, quotas, release_meta
from hexhub.domain.core import audit, audit_params, mail_queue, objects, validation
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.governance import governing_organization
from hexhub.domain.operations import batches, locks
from hexhub.domain.publishing import releases
from hexhub.domain.rules import upstream_names
from hexhub.errors import NotFound
from hexhub.schema import (
    PUBLIC,
    ExpiredRelease,
    ImportedPackage,
    Membership,
    Package,
    Release,
    Removed,
    StagedRelease,
)

REASON_LENGTH_MAX = 1_000
CHECKSUM_SIZE = 34
"""The encoded size of a checksum, in bytes."""
ADMINISTRATORS_MAX = 50
"""The number of an organization's administrators who are emailed about a removal."""

StoredRelease: TypeAlias = Release | StagedRelease | ExpiredRelease


def stored_releases(
    view: View, repository: str, name: str, *version: str
) -> Iterator[StoredRelease]:
    """The releases of a package or version in every state."""
    if view.get(Package, repository, name) is not None:
        yield from view.scan(Release, repository, name, *version)
    elif locks.is_held(view, _removal_lock(repository, name)):
        return
    yield from view.scan(StagedRelease, repository, name, *version)
    yield from view.scan(ExpiredRelease, repository, name, *version)


def remove_release(
    tx: Transaction,
    origin: Origin,
    repository: str,
    name: str,
    version: str,
    reason: object,
    now: datetime,
) -> batches.Started:
    """Remove a published, staged or expired version. Raises NotFound, Invalid.

    Removing the last published release removes the package, unless it `retains_name`.
    """
    package, text = _package(tx, repository, name, now), parse_reason(reason)
    rows = list(stored_releases(tx, repository, name, str(releases.parse_version(version))))
    if not rows:
        raise NotFound
    is_last = False
    if isinstance(rows[0], Release):
        release = rows[0]
        is_last = all(row.version == release.version for row in tx.scan(Release, repository, name))
        if is_last and not retains_name(tx, repository, name):
            return remove_package(tx, origin, repository, name, reason, now)
        quotas.charge(tx, repository, size=-release.size, packages=-1 if is_last else 0)
    else:
        release = rows[0].release
    _notify_owners(tx, package, release.version, text, administrators(tx, repository), now)
    for row in rows:
        cascade.delete(tx, row, now)
    if tx.get(Package, repository, name) is not None:
        meta = release_meta.after_deleting(tx, package, release)
        package = packages.with_changes(package, now, meta=meta)
        tx.put(package)
    _reserve(tx, repository, name, release.version, text, rows, now)
    revocations.mark_block(tx, repository)
    params = audit_params.release(package, release) | {"reason": text}
    audit.record(tx, origin, "release.remove", params, now, package=package)
    if is_last:
        releases.delete_empty_package(tx, origin, package, now)
    return batches.Started()


def retains_name(view: View, repository: str, name: str) -> bool:
    """Whether a name outlasts the removal of its last release, because imports will add others.

    A public name does not, because any user could take it meanwhile.
    """
    imported = view.get(ImportedPackage, repository, name)
    return repository != PUBLIC and imported is not None and not imported.removed


def remove_package(
    tx: Transaction, origin: Origin, repository: str, name: str, reason: object, now: datetime
) -> batches.Started:
    """Remove a package with everything that belongs to it. Raises NotFound, Invalid.

    This never waits for another operation, which ends when it finds the package missing.
    """
    package, text = _package(tx, repository, name, now), parse_reason(reason)
    withdraw(tx, origin, package, text, administrators(tx, repository), now)
    operation = RemovePackage(repository=repository, name=name, reason=text)
    return batches.start(tx, origin, operation, now)


def withdraw(
    tx: Transaction,
    origin: Origin,
    package: Package,
    reason: str,
    administrators: Sequence[str],
    now: datetime,
) -> None:
    """The visible part of a removal: reserve the name, and delete the package and its settings."""
    repository, name = package.repository, package.name
    organization = governing_organization(tx, repository, name)
    _notify_owners(tx, package, "", reason, administrators, now)
    if tx.get(Package, repository, name) is not None:
        size = sum(row.size for row in tx.scan(Release, repository, name))
        quotas.charge(tx, repository, size=-size, packages=-1)
    upstream_names.remember_deleted(tx, package, now)
    cascade.cascade_package(tx, "remove", repository, name, now)
    tx.delete(package)
    _reserve(tx, repository, name, "", reason, (), now)
    revocations.mark_block(tx, repository)
    params = {"package": audit_params.package(package), "reason": reason}
    audit.record(
        tx, origin, "package.remove", params, now, package=package, organization=organization
    )


class RemovePackage(batches.Operation, frozen=True, kw_only=True):
    """Deletes the releases and download counts of a withdrawn package."""

    kind = "package remove"

    repository: str
    name: str
    reason: str
    is_first_batch: bool = True

    @property
    def about(self) -> str:
        return f"{self.repository}/{self.name}"

    @property
    def locks(self) -> tuple[str, ...]:
        return (_removal_lock(self.repository, self.name),)

    def count_items(self, view: View) -> int:
        return cascade.count_versions(view, "remove", self.repository, self.name)

    def advance(self, tx: Transaction, batch: batches.Batch) -> RemovePackage | batches.Done:
        self.delete_rows(tx, batch, batch.take(tx.scan(Release, self.repository, self.name)))
        if batch.has_more:
            return msgspec.structs.replace(self, is_first_batch=False)
        return batches.Done("The package is removed.")

    def delete_rows(
        self, tx: Transaction, batch: batches.Batch, published: Iterable[Release]
    ) -> None:
        """Delete one batch of rows, starting with `published`, and record their objects."""
        key = self.repository, self.name
        unpublished = chain[StoredRelease](
            tx.scan(StagedRelease, *key), tx.scan(ExpiredRelease, *key)
        )
        deleted: list[StoredRelease] = []
        for row in chain(published, batch.take(unpublished)):
            tx.delete(row)
            batch.add(CHECKSUM_SIZE * len(objects.erasable_checksums(row)))
            deleted.append(row)
        if deleted:
            # One row for all objects would grow with the package, so each batch has its own.
            version = "" if self.is_first_batch else deleted[0].version
            _reserve(tx, *key, version, self.reason, deleted, batch.now)
            batch.done += len(deleted)
        if not batch.has_more:
            cascade.cascade_versions(tx, "remove", *key, batch)


def _removal_lock(repository: str, name: str) -> str:
    return f"removal:{repository}/{name}"


def _package(view: View, repository: str, name: str, now: datetime) -> Package:
    if not any(stored_releases(view, repository, name)) and not view.get(Package, repository, name):
        raise NotFound
    return package_or_placeholder(view, repository, name, now)


def package_or_placeholder(view: View, repository: str, name: str, now: datetime) -> Package:
    """The package, or an unsaved row for a name that has only staged or expired releases."""
    package = view.get(Package, repository, name)
    return package or Package(repository=repository, name=name, created_at=now, updated_at=now)


def parse_reason(reason: object) -> str:
    """Validate the reason for a removal. Raises Invalid."""
    problem = validation.text(reason)
    if problem is None and len(str(reason)) > REASON_LENGTH_MAX:
        problem = f"should be at most {REASON_LENGTH_MAX} character(s)"
    validation.check({"reason": problem})
    return str(reason)


def _reserve(
    tx: Transaction,
    repository: str,
    name: str,
    version: str,
    reason: str,
    rows: Iterable[StoredRelease],
    now: datetime,
) -> None:
    earlier = tx.get(Removed, repository, name, version)
    checksums = chain(earlier.objects if earlier else (), *map(objects.erasable_checksums, rows))
    tx.put(
        Removed(
            repository=repository,
            package=name,
            version=version,
            reason=reason,
            objects=tuple(dict.fromkeys(checksums)),
            removed_at=now,
        )
    )


def administrators(view: View, repository: str) -> tuple[str, ...]:
    """The users who receive an organization's email about removals."""
    found = (row.username for row in view.scan(Membership, repository) if row.role == "admin")
    return tuple(islice(found, ADMINISTRATORS_MAX))


def _notify_owners(
    tx: Transaction,
    package: Package,
    version: str,
    reason: str,
    administrators: Sequence[str],
    now: datetime,
) -> None:
    """Email the owners or publishers. Without any, as with CI jobs, email the administrators."""
    named = packages.notification_recipients(tx, package)
    recipients = [name for name in named if name != package.repository]
    if not named or package.repository in named:
        recipients += administrators
    values = {"package": package.name, "version": version, "reason": reason}
    mail_queue.queue_for_users(
        tx, recipients, "package_removed", values, now, about=[package.repository]
    )
