"""Publishes releases and docs, or stages them where approval is required.

Staged content has its own table, which no download or registry code reads. An approval is bound to
the checksums of the tarball and the docs: changing either one discards all approvals.

Every change to staged content passes through `_stage`, which also bars the change's authors from
approving it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import asdict, dataclass
from datetime import datetime, timedelta
from itertools import islice
from urllib.parse import quote

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import approvals_eligibility, permissions, publisher_authority
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.cascade import cascade
from hexhub.domain.catalog import owners, packages, publishing_rules
from hexhub.domain.core import (
    audit,
    audit_params,
    change_notices,
    governance,
    mail_queue,
    objects,
    provenance,
    validation,
)
from hexhub.domain.core.actors import Actor
from hexhub.domain.core.audit import OPERATOR, Origin, Params
from hexhub.domain.publishing import (
    admission,
    approvals_results,
    ci_starters,
    docs,
    release_emails,
    releases,
    reviewers,
    secret_scans,
)
from hexhub.domain.publishing.admission import Action, Settings, Submission, UpstreamLookup
from hexhub.domain.publishing.candidates import Candidate
from hexhub.domain.publishing.releases import Published
from hexhub.errors import Forbidden, Invalid, NotFound, StateConflict
from hexhub.schema import (
    PUBLIC,
    Organization,
    Package,
    PackageMeta,
    Release,
    StagedRelease,
    StagedResult,
    User,
)

LIFETIME = timedelta(days=30)
STAGED_MAX = 200
"""The maximum number of staged releases per repository."""
BATCH_MAX = 50
REASON_LENGTH_MAX = 1_000
EXPIRED = "it was not approved within 30 days"
NO_DOCS = "none"
"""The docs checksum of a release without docs."""


@dataclass(frozen=True, slots=True)
class Staged:
    """A release that was staged; `replaced`: its version was already staged."""

    row: StagedRelease
    replaced: bool


@dataclass(frozen=True, slots=True)
class ReviewedChecksums:
    """The hex checksums of the content that an approver reviewed. None: not stated."""

    tarball: str | None = None
    docs: str | None = None


def publish(
    tx: Transaction,
    origin: Origin,
    repository: str,
    candidate: Candidate,
    replace: bool,
    settings: Settings,
    now: datetime,
    upstream: UpstreamLookup,
    *,
    search: secret_scans.RunningScan | None,
    owner: str | None = None,
) -> Published | Staged:
    """Publish a release, or stage it for approval. Raises Invalid, Forbidden, NotFound.

    Authorization and admission run in the writing transaction, so a concurrent change to the owners
    or rules cannot be missed. `owner` is the organization that is to own the package.
    """
    name, scan = candidate.name, search.row if search is not None else None
    permissions.require_owner(tx, origin.actor, repository, name, "maintainer")
    cascade.clear_unowned_name(tx, repository, name, now)
    owner = owners.first_organization(tx, origin.actor, repository, name, owner)
    # Any user can name an organization, whose webhooks may start a deployment.
    is_member = owner is not None and permissions.has_role(tx, origin.actor, owner, "read")
    earlier = tx.get(Release, repository, name, candidate.version)
    release = releases.new_release(origin.actor, repository, candidate, earlier, now)
    sources = (release.provenance,)
    if repeated := _admit_repeat(tx, release, {release.outer_checksum}, scan is not None):
        return repeated
    submission = Submission(
        Action.PUBLISH,
        release,
        now,
        settings,
        sources,
        scan,
        replace,
        upstream,
        origin.actor,
        owner,
    )
    admission.check(tx, submission)
    result: Published | Staged
    if needed := publishing_rules.approvals(tx, repository, name):
        row = _new_row(release, candidate.meta, needed, now)
        row = msgspec.structs.replace(row, clash=upstream.clash, secrets=scan)
        result = _stage(tx, origin, "release.stage", row, now)
        _notify_approvers(tx, result.row, now)
        package = _as_package(row)
    else:
        if (superseded := tx.get(StagedRelease, repository, name, release.version)) is not None:
            tx.delete(superseded)
            release = objects.superseding(release, superseded.release)
        if owner is not None:  # before the uploader briefly becomes the owner
            publisher_authority.set_first_owner(tx, name, now, organization=owner)
        result = releases.put(
            tx,
            origin,
            release,
            candidate.meta,
            upstream.clash,
            now,
            organization=owner if is_member else None,
        )
        package = result.package
        release_emails.announce_upload(tx, package, result.release, now)
    if scan is not None and not is_member:
        secret_scans.publish(tx, origin, package, release, scan, now)
    if owner is not None and owner != origin.actor.organization:
        owners.put(tx, origin, repository, name, owner, owners.FULL, transfer=True, now=now)
    if scan is not None and is_member:  # after the transfer, so that the organization is notified
        secret_scans.publish(tx, origin, package, release, scan, now)
    return result


def list_tarballs(view: View, repository: str, name: str, version: str) -> set[bytes]:
    """Return the checksums of a version's published and staged tarballs."""
    staged = view.get(StagedRelease, repository, name, version)
    stored = view.get(Release, repository, name, version), staged.release if staged else None
    return {each.outer_checksum for each in stored if each}


def repeat(
    view: View,
    actor: Actor,
    repository: str,
    candidate: Candidate,
    equivalents: Collection[bytes],
    now: datetime,
    *,
    is_scanned: bool,
) -> Published | Staged | None:
    """Return the release that a repacked upload repeats, if any. Raises Forbidden, NotFound.

    `equivalents` has the checksums of the stored tarballs with the upload's content.
    """
    permissions.require_owner(view, actor, repository, candidate.name, "maintainer")
    release = releases.new_release(actor, repository, candidate, None, now)
    return _admit_repeat(view, release, equivalents, is_scanned)


def _admit_repeat(
    view: View, release: Release, checksums: Collection[bytes], is_scanned: bool
) -> Published | Staged | None:
    if repeated := _find_repeated(view, release, checksums, is_scanned):
        sources = (release.provenance,)
        admission.check(
            view, Submission(Action.REPEAT, release, release.updated_at, sources=sources)
        )
    return repeated


def _find_repeated(
    view: View, release: Release, checksums: Collection[bytes], is_scanned: bool
) -> Published | Staged | None:
    """Return the published or staged release that an upload repeats, as a retried job does."""
    key = release.repository, release.package
    package, row = view.get(Package, *key), view.get(StagedRelease, *key, release.version)
    earlier = view.get(Release, *key, release.version)
    if package and earlier and earlier.outer_checksum in checksums:
        return Published(package, earlier, replaced=True)
    if row is None or row.release.outer_checksum not in checksums:
        return None
    # After a change of the rules, only a new upload can provide what the approval requires.
    adds_scan = is_scanned and (row.secrets is None or row.secrets.why_not)
    is_same_submitter = _submitter(row.release) == _submitter(release)
    is_current = is_same_submitter and not adds_scan and publishing_rules.approvals(view, *key)
    return Staged(row, replaced=True) if is_current else None


def _submitter(release: Release) -> tuple[str | None, ...] | None:
    """The identity that decides who may approve. A retried job has the same one."""
    source = release.provenance
    if source is None:
        return None
    return source.kind, source.by, source.issuer, source.started_by, source.started_by_id


def _new_row(release: Release, meta: PackageMeta, needed: int, now: datetime) -> StagedRelease:
    """A staged release starts without docs, so that an approval covers only newly uploaded docs."""
    return StagedRelease(
        repository=release.repository,
        package=release.package,
        version=release.version,
        release=msgspec.structs.replace(release, docs_checksum=None, docs_size=None),
        meta=meta,
        needed=needed,
        staged_at=now,
    )


def _stage(
    tx: Transaction, origin: Origin, event: str, row: StagedRelease, now: datetime
) -> Staged:
    """Store changed content without approvals, and bar its authors from approving it."""
    earlier = tx.get(StagedRelease, row.repository, row.package, row.version)
    replaced = earlier is not None
    if not replaced and tx.count(StagedRelease, row.repository) >= STAGED_MAX:
        raise Invalid(
            {"approval": f"{row.repository} has reached the limit of {STAGED_MAX} staged releases"}
        )
    authors = (*row.closed_to, *origin.actor.accountable)
    source = provenance.for_actor(origin.actor)
    row = msgspec.structs.replace(
        row,
        release=objects.superseding(row.release, earlier.release if earlier else None),
        approvals=(),
        closed_to=tuple(dict.fromkeys(authors)),
        started_by=row.started_by or (source.started_by if source else None),
    )
    row = ci_starters.resolve(tx, row)
    tx.put(row)
    approvals_results.discard(tx, row.release, docs_only=row.docs_only)
    _record(tx, origin, event, row, now)
    return Staged(row, replaced)


def current(view: View, row: StagedRelease) -> StagedRelease:
    """Return an unsaved copy of a staged release with only the approvals that still count.

    The required number of approvals is raised if the rules now demand more.
    """
    starters = ci_starters.mapped_users(view, row)
    others = (name for name in row.approvals if name not in starters)
    return msgspec.structs.replace(
        row,
        approvals=approvals_eligibility.still_valid(view, row.repository, row.package, others),
        needed=max(row.needed, publishing_rules.approvals(view, row.repository, row.package)),
    )


def docs_checksum(row: StagedRelease) -> str:
    """The checksum of the staged docs in hex, or `NO_DOCS`."""
    return row.release.docs_checksum.hex() if row.release.docs_checksum else NO_DOCS


def submitter(row: StagedRelease) -> str | None:
    """The user or organization that requested the approval."""
    return row.docs_uploader if row.docs_only else row.release.publisher


def find(view: View, repository: str, name: str, version: str) -> StagedRelease:
    """A staged release. Raises NotFound, StateConflict for one that was approved meanwhile."""
    parsed = str(releases.parse_version(version))
    row = view.get(StagedRelease, repository, name, parsed)
    if row is None:
        if packages.get_release(view, repository, name, parsed) is not None:
            raise StateConflict(f"{name} {parsed} is not awaiting approval: it is published")
        raise NotFound
    return current(view, row)


def find_visible(
    view: View, actor: Actor, repository: str, name: str, version: str
) -> StagedRelease:
    """A staged release, if the actor may publish the package. Raises NotFound."""
    if not _maintains(view, actor, repository, name):
        raise NotFound
    return find(view, repository, name, version)


def is_staged(view: View, actor: Actor, repository: str, name: str, version: str) -> bool:
    """Whether the version is staged and visible to the actor. Raises BadRequest."""
    row = view.get(StagedRelease, repository, name, str(releases.parse_version(version)))
    return row is not None and _maintains(view, actor, repository, name)


def find_any(view: View, viewer: Viewer, repository: str, name: str, version: str) -> Release:
    """A release that the viewer may see, published or not. Raises BadRequest, NotFound."""
    row = view.get(StagedRelease, repository, name, str(releases.parse_version(version)))
    if row is not None and _maintains(view, viewer.actor, repository, name):
        return row.release
    return releases.find(view, viewer, repository, name, version)


def list_stored(view: View, repository: str | None) -> Iterator[StagedRelease]:
    """The staged releases of all repositories, or of one and its organization's public packages."""
    prefixes = governance.key_prefixes(view, repository) if repository else [()]
    return (row for prefix in prefixes for row in view.scan(StagedRelease, *prefix))


def list_visible(
    view: View, actor: Actor, repository: str | None = None
) -> Iterator[StagedRelease]:
    """Like `list_stored`, for the packages that the actor may publish."""
    rows = list_stored(view, repository)
    return (
        current(view, row) for row in rows if _maintains(view, actor, row.repository, row.package)
    )


def _maintains(view: View, actor: Actor, repository: str, name: str) -> bool:
    return permissions.is_owner(view, actor, repository, name, "maintainer")


def approve(
    tx: Transaction,
    origin: Origin,
    repository: str,
    name: str,
    version: str,
    reviewed: ReviewedChecksums,
    settings: Settings,
    now: datetime,
) -> Release | StagedRelease:
    """Record an approval, and publish with the last one. The operator's approval is sufficient.

    An administrator who acts as the operator still cannot approve their own release.
    Raises NotFound, Forbidden, StateConflict, Invalid.
    """
    tx.mark_revocation()  # Not a revocation, but no member may return 404 for the release.
    row = find(tx, repository, name, version)
    if not origin.operator:
        if (problem := reviewers.approval_problem(tx, origin.actor, row)) is not None:
            raise Forbidden(problem)
        assert origin.actor.user is not None
        if origin.actor.user.username in row.approvals:
            raise StateConflict(
                "you have already approved this release; another user must approve it"
            )
        row = msgspec.structs.replace(row, approvals=(*row.approvals, origin.actor.user.username))
    elif origin.actor.user and (problem := reviewers.independence_problem(tx, origin.actor, row)):
        raise Forbidden(problem)
    _check_reviewed(row, reviewed)
    _check_admission(tx, row, settings, now)
    starters = ci_starters.of_release(tx, row)
    independent = origin.actor.user is not None and all(each.username for each in starters)
    listed = [asdict(each) for each in starters]
    _record(tx, origin, "release.approve", row, now, ci_starters=listed, independent=independent)
    if not origin.operator and len(row.approvals) < row.needed:
        tx.put(row)
        return row
    # Events of different actors are ordered by time alone, and the publish follows the approval.
    published_at = now + timedelta(microseconds=1)
    release = _publish_approved(tx, row, published_at)
    replaced_at = release_emails.replacement_date(release, published_at)
    _notify_submitter(tx, row, "release_approved", "", now, replaced_at=replaced_at)
    if replaced_at and (package := tx.get(Package, row.repository, row.package)):
        release_emails.announce_upload(tx, package, release, published_at)
    approvals_results.conclude(tx, row, approvals_results.APPROVED, now)
    return release


def _check_reviewed(row: StagedRelease, reviewed: ReviewedChecksums) -> None:
    subject, tarball = f"{row.package} {row.version}", row.release.outer_checksum.hex()
    if reviewed.tarball is not None and reviewed.tarball.lower() != tarball:
        raise StateConflict(f"{subject} was published again: review the new tarball")
    if reviewed.docs is not None and reviewed.docs.lower() != docs_checksum(row):
        raise StateConflict(f"the documentation of {subject} has changed: review it again")


def _check_admission(view: View, row: StagedRelease, settings: Settings, now: datetime) -> None:
    """Repeat the admission check, because rules and state can change during the review."""
    release = row.release
    if not row.docs_only:
        submission = Submission(
            Action.APPROVE,
            release,
            now,
            settings,
            (release.provenance,),
            row.secrets,
            replace=True,
            upstream=UpstreamLookup(row.clash),
        )
        admission.check(view, submission)
    if release.has_docs:
        admission.check(view, Submission(Action.DOCS, release, now, sources=(row.docs_provenance,)))


def _publish_approved(tx: Transaction, row: StagedRelease, now: datetime) -> Release:
    origin = _submitter_origin(tx, row)
    earlier = tx.get(Release, row.repository, row.package, row.version)
    if row.docs_only:
        if earlier is None:
            raise NotFound(f"{row.package} {row.version} is no longer published")
        earlier = objects.superseding(earlier, row.release)  # uploads that were never approved
        return docs.put(
            tx, origin, earlier, row.release.docs_checksum, now, size=row.release.docs_size
        )
    documented = earlier if earlier and not row.release.has_docs else row.release
    release = msgspec.structs.replace(
        row.release,
        retirement=earlier.retirement if earlier else None,
        docs_checksum=documented.docs_checksum,
        docs_size=documented.docs_size,
        # A replacement must not restart the hour in which a release can change.
        created_at=earlier.created_at if earlier else now,
        updated_at=now,
    )
    published = releases.put(tx, origin, release, row.meta, row.clash, now, staged_at=row.staged_at)
    if row.secrets is not None:
        secret_scans.save_results(tx, [row.secrets])
    return published.release


def _submitter_origin(view: View, row: StagedRelease) -> Origin:
    """The actor for the publish event. The approver is the actor of the approval event."""
    name = submitter(row)
    if name is None:
        return OPERATOR
    if view.get(Organization, name) is not None:
        return Origin(actor=Actor(organization=name))
    user = view.get(User, name)
    return Origin(actor=Actor(user=user)) if user is not None else OPERATOR


def reject(
    tx: Transaction,
    origin: Origin,
    repository: str,
    name: str,
    version: str,
    reason: object,
    now: datetime,
) -> None:
    """Delete a staged release and notify its submitter. Raises NotFound, Forbidden, Invalid."""
    row = find(tx, repository, name, version)
    if not origin.operator and (refusal := reviewers.rejection_problem(tx, origin.actor, row)):
        raise Forbidden(refusal)
    problem = validation.text(reason)
    if problem is None and len(str(reason)) > REASON_LENGTH_MAX:
        problem = f"should be at most {REASON_LENGTH_MAX} character(s)"
    validation.check({"reason": problem})
    approvals_results.conclude(tx, row, approvals_results.REJECTED, now)
    _record(tx, origin, "release.reject", row, now, reason=str(reason))
    _notify_submitter(tx, row, "release_rejected", str(reason), now)


def _withdraw(tx: Transaction, origin: Origin, row: StagedRelease, now: datetime) -> None:
    # Hex has no status for a withdrawal.
    approvals_results.conclude(tx, row, approvals_results.REJECTED, now)
    _record(tx, origin, "release.withdraw", row, now)


def _for_maintainer(
    view: View, origin: Origin, repository: str, name: str, version: str
) -> tuple[Release, StagedRelease | None]:
    """The staged or else the published release, and the version's staged row. Raises NotFound."""
    key = (repository, name, str(releases.parse_version(version)))
    permissions.require_owner(view, origin.actor, repository, name, "maintainer")
    row = view.get(StagedRelease, *key)
    published = packages.get_release(view, *key)
    release = row.release if row is not None and not row.docs_only else published
    if release is None:
        raise NotFound
    return release, row


def publish_docs(
    tx: Transaction,
    origin: Origin,
    repository: str,
    name: str,
    version: str,
    checksum: bytes,
    now: datetime,
    size: int | None = None,
) -> Release | StagedRelease:
    """Publish docs, or stage them for approval. A staged version takes precedence."""
    release, row = _for_maintainer(tx, origin, repository, name, version)
    source = provenance.for_actor(origin.actor)
    admission.check(tx, Submission(Action.DOCS, release, now, sources=(source,)))
    if row is None or row.docs_only:
        needed = publishing_rules.approvals(tx, repository, name)
        if not needed or release.docs_checksum == checksum:
            if row is not None:
                _withdraw(tx, origin, row, now)
            return docs.put(tx, origin, release, checksum, now, size=size)
        if row is None or row.release.docs_checksum != checksum:
            package = tx.get(Package, repository, name)
            assert package is not None
            row = _new_row(release, package.meta, needed, now)
            row = msgspec.structs.replace(row, docs_only=True)
    if (row.release.docs_checksum, row.docs_provenance) == (checksum, source):
        return row  # A retried upload keeps the approvals.
    return _stage_docs(tx, origin, row, checksum, now, size)


def _stage_docs(
    tx: Transaction,
    origin: Origin,
    row: StagedRelease,
    checksum: bytes | None,
    now: datetime,
    size: int | None = None,
) -> StagedRelease:
    changed = msgspec.structs.replace(
        row,
        release=msgspec.structs.replace(row.release, docs_checksum=checksum, docs_size=size),
        docs_uploader=origin.actor.name,
        docs_provenance=provenance.for_actor(origin.actor),
    )
    pending = tx.get(StagedRelease, row.repository, row.package, row.version)
    changed = _stage(tx, origin, "docs.stage", changed, now).row
    # A review that is still pending has already notified the approvers.
    before, after = (reviewers.of_release(tx, each).shortage for each in (row, changed))
    if pending is None or pending.approvals or (after and not before):
        _notify_approvers(tx, changed, now)
    return changed


def delete_docs(
    tx: Transaction, origin: Origin, repository: str, name: str, version: str, now: datetime
) -> None:
    """Delete the staged docs of a version or, if there are none, its published docs."""
    release, row = _for_maintainer(tx, origin, repository, name, version)
    if row is None:
        docs.put(tx, origin, release, None, now)
    elif row.docs_only:
        _withdraw(tx, origin, row, now)
    elif release.has_docs:
        _stage_docs(tx, origin, row, None, now)
    elif (published := tx.get(Release, repository, name, row.version)) is not None:
        docs.put(tx, origin, published, None, now)  # a staged replacement would inherit them


def revert(
    tx: Transaction, origin: Origin, repository: str, name: str, version: str, now: datetime
) -> bool:
    """Withdraw a staged release or, if there is none, revert the published release.

    Returns whether the version is still published.
    """
    _, row = _for_maintainer(tx, origin, repository, name, version)
    if row is not None:
        _withdraw(tx, origin, row, now)
    if row is None or row.docs_only:
        releases.revert(tx, origin, repository, name, version, now)
    return row is not None and tx.get(Release, repository, name, row.version) is not None


def delete_expired(tx: Transaction, now: datetime) -> int:
    """Delete a batch of staged releases that were not approved in time. Returns their number."""
    expired = (row for row in tx.scan(StagedRelease) if now - row.staged_at > LIFETIME)
    old = list(islice(expired, BATCH_MAX))
    for row in old:
        approvals_results.conclude(tx, row, approvals_results.EXPIRED, now)
        _record(tx, OPERATOR, "release.reject", row, now, reason=EXPIRED)
        _notify_submitter(tx, row, "release_rejected", EXPIRED, now)
    return len(old)


def path_of(row: StagedRelease | StagedResult) -> str:
    """The path of the review page."""
    return f"/staged/{row.repository}/{row.package}/{quote(row.version, safe='')}"


def _as_package(row: StagedRelease) -> Package:
    """An unsaved package row for audit records. The package may not exist yet."""
    return Package(
        repository=row.repository,
        name=row.package,
        meta=row.meta,
        created_at=row.staged_at,
        updated_at=row.staged_at,
    )


def _record(
    tx: Transaction, origin: Origin, action: str, row: StagedRelease, now: datetime, **more: object
) -> None:
    """Write to the actor's and the organization's audit log. A package's log can be public."""
    params: Params = audit_params.release(_as_package(row), row.release) | more
    params["release"] |= {"docs_checksum": docs_checksum(row), "docs_only": row.docs_only}
    organization = governance.governing_organization(tx, row.repository, row.package)
    audit.record(tx, origin, action, params, now, organization=organization)


def _values(row: StagedRelease, reason: str) -> dict[str, str]:
    return {
        "repository": row.repository,
        "package": row.package,
        "version": row.version,
        "publisher": submitter(row) or "",
        "organization": "" if row.repository == PUBLIC else row.repository,
        "reason": reason,
        "docs_only": "yes" if row.docs_only else "",
        "path": path_of(row),
    }


def _notify_approvers(tx: Transaction, row: StagedRelease, now: datetime) -> None:
    """Request the approvals or, if too few users can give one, explain that to everyone involved."""
    review, reason = reviewers.of_release(tx, row), ""
    recipients = sorted(review.eligible)
    if review.shortage is not None:
        change_notices.add(tx, review.shortage)
        reason = review.shortage.message
        recipients = sorted(approvals_eligibility.approvers(tx, row.repository, row.package))
    mail_queue.queue_for_users(tx, recipients, "release_staged", _values(row, reason), now)


def _notify_submitter(
    tx: Transaction, row: StagedRelease, template: str, reason: str, now: datetime, **more: str
) -> None:
    if (name := submitter(row)) is not None:
        recipients = packages.reachable(tx, row.repository, [name])
        mail_queue.queue_for_users(tx, recipients, template, _values(row, reason) | more, now)
