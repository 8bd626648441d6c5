"""Writes, reverts and retires published releases."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import permissions, publisher_authority
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.cascade import cascade
from hexhub.domain.catalog import packages, publishing_rules, quotas, release_meta
from hexhub.domain.core import audit, audit_params, objects, provenance, validation
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import Origin
from hexhub.domain.operations import batches, locks
from hexhub.domain.publishing import admission, approvals_results, release_emails
from hexhub.domain.publishing.candidates import Candidate
from hexhub.domain.rules import upstream_names
from hexhub.errors import BadRequest, Invalid, Malformed, NotFound
from hexhub.formats.packages.version import Version
from hexhub.schema import (
    PUBLIC,
    Owner,
    Package,
    PackageMeta,
    Release,
    Retirement,
)

REASONS = ("other", "invalid", "security", "deprecated", "renamed")
MESSAGE_LENGTH_MIN, MESSAGE_LENGTH_MAX = 3, 140


@dataclass(frozen=True, slots=True)
class Published:
    package: Package
    release: Release
    replaced: bool
    """Whether the version existed, with this tarball or another."""

    @property
    def is_new_package(self) -> bool:
        """Whether this release created its package."""
        return not self.replaced and self.package.created_at == self.release.created_at


def find(view: View, viewer: Viewer, repository: str, name: str, version: str) -> Release:
    """Return a release that is visible to the viewer.

    Raises BadRequest for an invalid version, which takes precedence over NotFound.
    """
    parsed = parse_version(version)
    package = packages.find(view, viewer, repository, name)
    return _get(view, package, parsed)


def parse_version(text: str) -> Version:
    """Parse a version from a URL path. Raises BadRequest."""
    try:
        return Version.parse(text)
    except Malformed:
        raise BadRequest(f"invalid version: {text}") from None


def _get(view: View, package: Package, version: Version) -> Release:
    release = view.get(Release, package.repository, package.name, str(version))
    if release is None:
        raise NotFound
    return release


def put(
    tx: Transaction,
    origin: Origin,
    release: Release,
    meta: PackageMeta,
    clash: str,
    now: datetime,
    details: audit.Params | None = None,
    *,
    staged_at: datetime | None = None,
    organization: str | None = None,
) -> Published:
    """Write a release that passed `admission.check`, and create its package if necessary.

    `details` are added to the audit record. `organization` receives that event before it owns
    the package.
    """
    repository, name = release.repository, release.package
    package = tx.get(Package, repository, name)
    new = package is None
    if package is None:
        package = Package(
            repository=repository,
            name=name,
            clash=clash,
            unchecked_at=(staged_at or now) if clash == "unchecked" else None,
            forked=upstream_names.is_new_fork(tx, repository, name, clash),
            trusted_only=publishing_rules.get_rules(tx, repository, name).trusted_only,
            created_at=now,
            updated_at=now,
        )
        if repository == PUBLIC:
            assert release.publisher is not None
            tx.put(Owner(repository=repository, package=name, username=release.publisher))
            publisher_authority.set_first_owner(tx, name, now)
    earlier = tx.get(Release, repository, name, release.version)
    release = objects.superseding(release, earlier)
    if earlier is not None:
        # An earlier release of HexHub may have staged the tarball that is already published.
        is_same = earlier.outer_checksum == release.outer_checksum
        release = msgspec.structs.replace(
            release, replaced_at=earlier.replaced_at if is_same else now
        )
    growth = release.size - (earlier.size if earlier else 0)
    quotas.charge(tx, repository, size=growth, packages=int(new))
    shared = release_meta.after_publishing(tx, package, release.version, meta)
    own = None if meta.licenses == shared.licenses else meta.licenses
    release = msgspec.structs.replace(
        release, meta=meta, backport_licenses=own, licenses=meta.licenses
    )
    package = packages.with_changes(package, now, meta=shared)
    tx.put(package)
    tx.put(release)
    approvals_results.discard(tx, release, docs_only=False)
    if new and package.trusted_only:
        publishing_rules.set_trusted_only(tx, repository, name, True, now)
    params = audit_params.release(package, release) | (details or {})
    audit.record(
        tx, origin, "release.publish", params, now, package=package, organization=organization
    )
    return Published(package, release, replaced=earlier is not None)


def new_release(
    actor: Actor,
    repository: str,
    candidate: Candidate,
    earlier: Release | None,
    now: datetime,
) -> Release:
    """Build a release row. A replacement inherits the date, docs and retirement of `earlier`."""
    return Release(
        repository=repository,
        package=candidate.name,
        version=candidate.version,
        inner_checksum=candidate.inner_checksum,
        outer_checksum=candidate.outer_checksum,
        size=candidate.size,
        unpack_problem=candidate.unpack_problem,
        app=candidate.app,
        build_tools=candidate.build_tools,
        elixir=candidate.elixir,
        requirements=candidate.requirements,
        retirement=earlier.retirement if earlier else None,
        docs_checksum=earlier.docs_checksum if earlier else None,
        docs_size=earlier.docs_size if earlier else None,
        publisher=actor.name,
        provenance=provenance.for_actor(actor),
        created_at=earlier.created_at if earlier else now,
        updated_at=now,
    )


def revert(
    tx: Transaction, origin: Origin, repository: str, name: str, version: str, now: datetime
) -> None:
    """Delete a release; the package is deleted with the last one."""
    parsed = parse_version(version)
    package = _writable(tx, origin, repository, name)
    release = _get(tx, package, parsed)
    admission.require_mutable(tx, package, release, "delete", now)
    release_emails.announce_revert(tx, origin.actor, package, release, now)
    others = any(r.version != release.version for r in tx.scan(Release, repository, name))
    cascade.delete(tx, release, now)
    quotas.charge(tx, repository, size=-release.size, packages=0 if others else -1)
    audit.record(
        tx, origin, "release.revert", audit_params.release(package, release), now, package=package
    )
    if others:
        meta = release_meta.after_deleting(tx, package, release)
        tx.put(packages.with_changes(package, now, meta=meta))
        return
    if any(
        dependant.package != name or dependant.repository != repository
        for dependant in tx.find(Release, "requires", f"{repository}/{name}")
    ):
        raise Invalid(
            {"name": "you cannot delete this package because other packages depend on it"}
        )
    if repository != PUBLIC:
        locks.require_free(tx, locks.package(repository, name))
    delete_empty_package(tx, origin, package, now)


def delete_empty_package(tx: Transaction, origin: Origin, package: Package, now: datetime) -> None:
    """Delete a package after its last release, without reserving its name."""
    repository, name = package.repository, package.name
    upstream_names.remember_deleted(tx, package, now)
    tx.delete(package)
    if repository == PUBLIC:
        cascade.cascade_package(tx, "revert_public", repository, name, now)
        batches.start(tx, origin, FreePublicName(name=name), now)
        return
    cascade.cascade_package(tx, "revert_private", repository, name, now)
    if package.trusted_only:
        publishing_rules.set_trusted_only(tx, repository, name, True, now)


class FreePublicName(batches.Operation, frozen=True, kw_only=True):
    """Deletes the expired releases and counts of a reverted package before it gets a new owner."""

    kind = "package revert"

    name: str

    @property
    def about(self) -> str:
        return f"{PUBLIC}/{self.name}"

    @property
    def locks(self) -> tuple[str, ...]:
        return locks.package(PUBLIC, self.name), locks.publishing(PUBLIC, self.name)

    def advance(self, tx: Transaction, batch: batches.Batch) -> FreePublicName | batches.Done:
        cascade.cascade_versions(tx, "revert_public", PUBLIC, self.name, batch)
        return self if batch.has_more else batches.Done("The name is available again.")


def retire(
    tx: Transaction,
    origin: Origin,
    repository: str,
    name: str,
    version: str,
    retirement: Retirement,
    now: datetime,
) -> None:
    """Mark a release as retired. It can still be downloaded."""
    _change_retirement(tx, origin, repository, name, version, retirement, now)


def retire_all(
    tx: Transaction,
    origin: Origin,
    repository: str,
    name: str,
    retirement: Retirement,
    *,
    replace: bool,
    now: datetime,
) -> batches.Started:
    """Retire every release that is not retired yet, or all of them (`replace`)."""
    _writable(tx, origin, repository, name)
    operation = RetireAll(repository=repository, name=name, retirement=retirement, replace=replace)
    return batches.start(tx, origin, operation, now)


class RetireAll(batches.Operation, frozen=True, kw_only=True):
    """Retires the releases of a package in key order, continuing `after` a version."""

    kind = "package retire"
    unit = "release"

    repository: str
    name: str
    retirement: Retirement
    replace: bool
    after: str = ""

    @property
    def about(self) -> str:
        return f"{self.repository}/{self.name}"

    @property
    def locks(self) -> tuple[str, ...]:
        return (locks.package(self.repository, self.name),)

    def count_items(self, view: View) -> int:
        return view.revision(Release, self.repository, self.name)[0]

    def abort(self) -> batches.Done:
        return batches.Done()

    def is_permitted(self, view: View, actor: Actor, *, operator: bool) -> bool:
        if operator:
            return permissions.still_administers(actor)
        return permissions.still_maintains(view, actor, self.repository, self.name)

    def advance(self, tx: Transaction, batch: batches.Batch) -> RetireAll | batches.Done:
        key, after = (self.repository, self.name), self.after
        package = tx.get(Package, *key)
        if package is None:
            return batches.Done("The package was removed.")
        for release in batch.take(tx.scan(Release, *key, after=(*key, after))):
            if release.retirement is None or self.replace:
                _set_retirement(tx, batch.origin, package, release, self.retirement, batch.now)
            after = release.version
            batch.done += 1
        if batch.has_more:
            return msgspec.structs.replace(self, after=after)
        return batches.Done("All releases are retired.")


def unretire(
    tx: Transaction, origin: Origin, repository: str, name: str, version: str, now: datetime
) -> None:
    """Undo the retirement of a release, if it is retired."""
    _change_retirement(tx, origin, repository, name, version, None, now)


def _change_retirement(
    tx: Transaction,
    origin: Origin,
    repository: str,
    name: str,
    version: str,
    retirement: Retirement | None,
    now: datetime,
) -> None:
    parsed = parse_version(version)
    package = _writable(tx, origin, repository, name)
    _set_retirement(tx, origin, package, _get(tx, package, parsed), retirement, now)


def _set_retirement(
    tx: Transaction,
    origin: Origin,
    package: Package,
    release: Release,
    retirement: Retirement | None,
    now: datetime,
) -> None:
    if release.retirement == retirement:
        return
    release = msgspec.structs.replace(release, retirement=retirement, updated_at=now)
    tx.put(release)
    tx.put(packages.with_changes(package, now))
    action = "release.retire" if retirement else "release.unretire"
    audit.record(tx, origin, action, audit_params.release(package, release), now, package=package)


def _writable(view: View, origin: Origin, repository: str, name: str) -> Package:
    """An existing package that the actor may change as a maintainer."""
    if not origin.operator:
        permissions.require_owner(view, origin.actor, repository, name, "maintainer")
    package = view.get(Package, repository, name)
    if package is None:
        raise NotFound
    return package


def parse_retirement(reason: object, message: object) -> Retirement:
    """Validate a retirement's reason and message. Raises Invalid."""
    problems = {"reason": _reason_problem(reason), "message": _message_problem(message)}
    errors = {field: problem for field, problem in problems.items() if problem}
    if errors:
        raise Invalid({"retirement": errors})
    return Retirement(reason=str(reason), message=None if _is_blank(message) else str(message))


def _is_blank(message: object) -> bool:
    return message is None or (isinstance(message, str) and not message.strip())


def _reason_problem(reason: object) -> str | None:
    problem = validation.text(reason)
    return problem or (None if reason in REASONS else "is invalid")


def _message_problem(message: object) -> str | None:
    if _is_blank(message):
        return None
    if problem := validation.text(message):
        return problem
    if len(str(message)) < MESSAGE_LENGTH_MIN:
        return f"should be at least {MESSAGE_LENGTH_MIN} character(s)"
    if len(str(message)) > MESSAGE_LENGTH_MAX:
        return f"should be at most {MESSAGE_LENGTH_MAX} character(s)"
    return None
