"""Retention policies: which old releases expire, and how they are restored.

An expired release leaves the registry but keeps its files for a week. Its version stays reserved.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from itertools import chain, islice

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import organizations, permissions
from hexhub.domain.cascade import cascade
from hexhub.domain.catalog import advisories, packages, quotas, resolver
from hexhub.domain.core import audit, audit_params, mail_queue, objects
from hexhub.domain.core.audit import OPERATOR, Origin, Params
from hexhub.domain.core.budget import Budget
from hexhub.domain.core.governance import governing_organization
from hexhub.domain.operations import batches
from hexhub.domain.projects import release_usage
from hexhub.domain.publishing import admission, secret_scans
from hexhub.domain.rules import release_rules
from hexhub.errors import Errors, Invalid, Malformed, NotFound
from hexhub.formats.packages.version import is_stable, sort_key
from hexhub.formats.text.spelling import one_of, suggestion
from hexhub.schema import (
    EXPIRY_REASON,
    PUBLIC,
    ExpiredRelease,
    Package,
    Release,
    Removed,
    Retention,
    StagedRelease,
)

AGE_MIN = timedelta(days=1)
RESTORABLE_FOR = timedelta(days=7)
RUN_INTERVAL = timedelta(days=7)
FIRST_AFTER = timedelta(days=1)
"""Time to review a new policy before it deletes anything."""
KEEP_ALL = "none"
ONLY = ("prerelease", "all", KEEP_ALL)
KEEP_MAX = 10_000
_UNLIMITED = 10**9
"""The stored `keep` of a keep-all policy, so that members that do not know KEEP_ALL obey it too."""


def get_policy(view: View, repository: str, package: str = "") -> Retention | None:
    """Return the policy set on exactly this organization or package."""
    return view.get(Retention, repository, package)


def effective(view: View, repository: str, package: str = "") -> Retention | None:
    """Return the policy in force: the package's own, otherwise its organization's."""
    return get_policy(view, repository, package) or get_policy(view, repository)


def find(view: View, repository: str, package: str = "") -> Retention:
    """Return the policy set on exactly this organization or package. Raises NotFound."""
    row = get_policy(view, repository, package)
    if row is None:
        name = "/".join(filter(None, (repository, package)))
        raise NotFound(f"{name} has no retention policy of its own")
    return row


def build_policy(
    repository: str, package: str, given: Mapping[str, object], now: datetime
) -> Retention:
    """Validate user input and build a policy. Raises Invalid."""
    known = ("keep", "keep_days", "only")
    errors: dict[str, str | Errors] = {
        key[:100]: f"is unknown{suggestion(key, known)}" for key in given if key not in known
    }
    row = Retention(repository=repository, package=package, created_at=now)
    for field in ("keep", "keep_days"):
        value = given.get(field, getattr(row, field))
        if not isinstance(value, int) or isinstance(value, bool) or not 1 <= value <= KEEP_MAX:
            errors[field] = f"must be a whole number from 1 to {KEEP_MAX}"
    if given.get("only", row.only) not in ONLY:
        errors["only"] = one_of(ONLY)
    if errors:
        raise Invalid(errors)
    if given.get("only") == KEEP_ALL:
        return msgspec.structs.replace(row, only=KEEP_ALL, keep=_UNLIMITED, keep_days=KEEP_MAX)
    return msgspec.structs.replace(row, **given)


def require_manager(view: View, origin: Origin, repository: str, package: str) -> None:
    """Check that the caller may manage the policy. Raises NotFound, Forbidden."""
    if package:
        if not origin.operator:
            permissions.require_owner(view, origin.actor, repository, package, "full")
        if view.get(Package, repository, package) is None:
            raise NotFound
    else:
        if not origin.operator:
            permissions.require_access(view, origin.actor, repository, "admin")
        organizations.find(view, repository)


def put(
    tx: Transaction, origin: Origin, row: Retention, now: datetime, *, expected: bool = False
) -> Retention:
    """Set a policy. With `expected`, the operator may name a package that is not published yet."""
    if expected and origin.operator and row.package:
        unpublished = tx.get(Package, row.repository, row.package) is None
        row = msgspec.structs.replace(row, preconfigured=unpublished)
    else:
        require_manager(tx, origin, row.repository, row.package)
    tx.put(row)
    _record(tx, origin, "retention.set", row, now)
    return row


def remove(tx: Transaction, origin: Origin, repository: str, package: str, now: datetime) -> None:
    """Remove a policy. A package then inherits its organization's. Raises NotFound."""
    if not origin.operator or get_policy(tx, repository, package) is None:
        require_manager(tx, origin, repository, package)
    row = find(tx, repository, package)
    tx.delete(row)
    _record(tx, origin, "retention.remove", row, now)


def serialize(row: Retention) -> dict[str, object]:
    """Return the policy in the format that `build_policy` accepts."""
    return {"keep": min(row.keep, KEEP_MAX), "keep_days": row.keep_days, "only": row.only}


def describe(view: View, repository: str, package: str = "") -> dict[str, object]:
    """Return the effective policy, its origin, and both as a sentence."""
    row = effective(view, repository, package)
    if row is None:
        summary = "No retention policy applies. All releases are kept."
        return {"rules": None, "origin": None, "summary": summary}
    source = "Package policy" if row.package else "Organization policy"
    if package and not row.package:
        source = f"Inherited from the organization {repository}"
    kind = "releases" if row.only == "all" else "pre-releases"
    days = "1 day" if row.keep_days == 1 else f"{row.keep_days} days"
    effect = f"{kind} older than {days} are deleted weekly, except the newest {row.keep}"
    return {
        "rules": serialize(row),
        "origin": "package" if row.package else "organization",
        "summary": f"{source}: {'all releases are kept' if row.only == KEEP_ALL else effect}.",
    }


def _record(tx: Transaction, origin: Origin, action: str, row: Retention, now: datetime) -> None:
    params: Params = {
        "repository": row.repository,
        "package": row.package or None,
        **serialize(row),
    }
    organization = governing_organization(tx, row.repository, row.package)
    audit.record(tx, origin, action, params, now, organization=organization)


def is_due(row: Retention, now: datetime) -> bool:
    """Whether the policy's weekly run is due."""
    last = row.ran_at or row.created_at - RUN_INTERVAL + FIRST_AFTER
    return now - last >= RUN_INTERVAL


@dataclass(frozen=True, slots=True)
class _Inputs:
    """What decides which releases are unneeded. Every change to a release updates `package`."""

    package: Package | None
    restrictions: tuple[object, ...]
    requirements: frozenset[str]


@dataclass(frozen=True, slots=True)
class Selection:
    """The unneeded versions of a package, which batches reuse while `inputs` are unchanged."""

    inputs: _Inputs
    versions: frozenset[str]


def releases_to_expire(view: View, row: Retention, package: str, now: datetime) -> list[str]:
    """Return the versions of a package that the policy deletes, newest first."""
    unneeded = _unneeded(view, row, package, now)
    if not unneeded:
        return []
    usage = release_usage.Usage(view, row.repository, package, now.date())
    return [each.version for each in unneeded if not usage.includes(each.version)]


def _unneeded(view: View, row: Retention, package: str, now: datetime) -> list[Release]:
    """Return the releases beyond the policy's limits that no dependent would resolve to."""
    releases = view.scan(Release, row.repository, package)
    covered = [each for each in releases if row.only == "all" or not is_stable(each.version)]
    covered.sort(key=lambda each: (each.created_at, sort_key(each.version)), reverse=True)
    age = max(timedelta(days=row.keep_days), AGE_MIN)
    old = [
        each
        for each in covered[row.keep :]
        if not each.brought_back
        and now - each.content_date > age
        and release_usage.is_known(each, now)
    ]
    if not old:
        return []
    versions = resolver.for_package(view, row.repository, package, now)
    needed = versions.needed()
    try:
        for requirement in _requirements(view, row.repository, package):
            needed |= versions.needed(requirement)
    except Malformed:
        return []  # An unreadable requirement could refer to any release.
    return [each for each in old if each.version not in needed]


def _requirements(view: View, repository: str, package: str) -> frozenset[str]:
    """Return what published and staged releases of other packages require of this one."""
    dependents = chain(
        view.find(Release, "requires", f"{repository}/{package}"),
        (staged.release for staged in view.scan(StagedRelease)),
    )
    return frozenset(
        each.requirement
        for release in dependents
        if (release.repository, release.package) != (repository, package)
        for each in release.requirements
        if (each.repository, each.package) == (repository, package)
    )


def _select(
    view: View, row: Retention, package: str, previous: Selection | None, now: datetime
) -> Selection:
    repository = row.repository
    inputs = _Inputs(
        view.get(Package, repository, package),
        (
            *release_rules.for_repository(view, repository).rules,
            *advisories.of_package(view, repository, package),
        ),
        _requirements(view, repository, package),
    )
    if previous is not None and previous.inputs == inputs:
        return previous
    return Selection(inputs, frozenset(each.version for each in _unneeded(view, row, package, now)))


def _is_same(current: Retention | None, row: Retention) -> bool:
    return current is not None and msgspec.structs.replace(current, ran_at=row.ran_at) == row


def expire(
    tx: Transaction, row: Retention, package: str, versions: Sequence[str], batch: batches.Batch
) -> tuple[list[str], Sequence[str]]:
    """Expire one batch of previewed versions, except those that became protected since.

    Returns the expired versions, and those that remain for the next batch.
    """
    now, package_row = batch.now, tx.get(Package, row.repository, package)
    if package_row is None or not _is_same(effective(tx, row.repository, package), row):
        return [], ()
    selection = _select(tx, row, package, batch.cache.get("selection"), now)
    usage = release_usage.Usage(tx, row.repository, package, now.date(), batch.cache.get("usage"))
    batch.cache["usage"] = usage
    expired, taken = [], 0
    for version in batch.take(versions):
        taken += 1
        release = tx.get(Release, row.repository, package, version)
        if release is None or version not in selection.versions or usage.includes(version):
            continue
        tx.delete(release)
        quotas.charge(tx, row.repository, size=-release.size)
        tx.put(
            ExpiredRelease(
                repository=release.repository,
                package=release.package,
                version=release.version,
                release=release,
                expired_at=now,
            )
        )
        params = audit_params.release(package_row, release)
        audit.record(tx, OPERATOR, "release.expire", params, now, package=package_row)
        expired.append(version)
    if expired:
        package_row = packages.with_changes(package_row, now)
        tx.put(package_row)
    inputs = replace(selection.inputs, package=package_row)
    batch.cache["selection"] = replace(selection, inputs=inputs)
    return expired, versions[taken:]


def record_run(
    tx: Transaction,
    row: Retention,
    count: int,
    listed: Sequence[str],
    now: datetime,
    *,
    complete: bool,
) -> None:
    """Record a run that expired `count` releases, and email some. An incomplete run stays due."""
    if complete and _is_same(get_policy(tx, row.repository, row.package), row):
        tx.put(msgspec.structs.replace(row, ran_at=now))
    if not count:
        return
    more = count - len(listed)
    owners = packages.reachable_owners(tx, row.repository, row.package)
    full_name = row.package if row.repository == PUBLIC else f"{row.repository}/{row.package}"
    values = {
        "repository": row.repository,
        "count": str(count),
        "releases": ", ".join([*listed, *([f"and {more} more"] if more > 0 else [])]),
        # An owner may not be allowed to open the organization's settings.
        "path": f"/packages/{full_name}?show=manage"
        if row.package
        else f"/orgs/{row.repository}/publishing",
    }
    recipients = owners if row.package and owners else [row.repository]
    mail_queue.queue_for_users(
        tx, recipients, "releases_expired", values, now, about=[row.repository]
    )


def restorable(
    view: View, repository: str, package: str = "", *, limit: int | None = None
) -> list[ExpiredRelease]:
    """Return the expired releases that can still be restored."""
    rows = view.scan(ExpiredRelease, repository, *([package] if package else []))
    return list(islice(rows, limit))


def restore(
    tx: Transaction,
    origin: Origin,
    repository: str,
    name: str,
    version: str,
    settings: admission.Settings,
    now: datetime,
) -> Release:
    """Restore an expired release. Raises NotFound, or Invalid if it fails the admission check."""
    if not origin.operator:
        permissions.require_owner(tx, origin.actor, repository, name, "full")
    row = tx.get(ExpiredRelease, repository, name, version)
    package = tx.get(Package, repository, name)
    if row is None or package is None:
        raise NotFound(f"{name} {version} cannot be restored: it is not a recently expired release")
    scan = secret_scans.get_result(tx, row.release)
    admission.check(
        tx, admission.Submission(admission.Action.RESTORE, row.release, now, settings, scan=scan)
    )
    quotas.charge(tx, repository, size=row.release.size)
    tx.delete(row)
    release = msgspec.structs.replace(row.release, brought_back=True, updated_at=now)
    tx.put(release)
    tx.put(packages.with_changes(package, now))
    params = audit_params.release(package, release)
    audit.record(tx, origin, "release.restore", params, now, package=package)
    return release


def purge_expired(tx: Transaction, now: datetime) -> int:
    """Purge one batch of releases that were not restored in time. Call until it returns 0."""
    old = (row for row in tx.scan(ExpiredRelease) if now - row.expired_at > RESTORABLE_FOR)
    purged = 0
    for row in Budget(tx).take(old):
        purged += 1
        cascade.delete(tx, row, now)
        tx.put(
            Removed(
                repository=row.repository,
                package=row.package,
                version=row.version,
                reason=EXPIRY_REASON,
                objects=objects.erasable_checksums(row),
                removed_at=now,
            )
        )
    return purged
