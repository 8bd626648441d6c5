"""Trusted publishers: CI jobs that publish a package without a stored secret.

A job exchanges the token signed by its CI system for a 30-minute key. The key publishes packages
whose publishers match the job, and fetches from the repositories that those publishers name.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Any

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import effective_credentials, permissions, sso_confirmation
from hexhub.domain.accounts.job_publishers import PROJECT
from hexhub.domain.auth import job_keys
from hexhub.domain.catalog import owners, publishing_rules
from hexhub.domain.core import audit, audit_params, cluster_version, validation
from hexhub.domain.core.actors import NOBODY, Actor
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.governance import governing_organization
from hexhub.domain.projects import projects
from hexhub.domain.trusted_publishing import (
    ci_claims,
    issuers,
    job_scopes,
    publisher_notices,
)
from hexhub.domain.trusted_publishing.ci_claims import ExpectedClaims
from hexhub.errors import Forbidden, Invalid, NotFound, Unauthenticated
from hexhub.schema import (
    PUBLIC,
    Issuer,
    Key,
    Organization,
    Owner,
    Package,
    Permission,
    Provenance,
    Publisher,
    SpentToken,
    User,
)

KEY_LIFETIME = timedelta(minutes=30)
OWNERS_MAX, MATCHES_MAX, REFUSALS_MAX = 20, 500, 5
"""Bounds of one exchange. The oldest publishers count, so a later one cannot displace them."""
PUBLISHERS_MAX = 50
"""The limit per package."""
CLAIMS_MAX = 10
TEXT_LENGTH_MAX = 255


class AlreadyUsed(Unauthenticated):
    """The CI token was already exchanged on some node."""


@dataclass(frozen=True, slots=True)
class Granted:
    """A successful exchange: the key and the packages (`repository/name`) that it publishes."""

    key: Key
    packages: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class NotGranted:
    """A refused exchange, with a reason that is safe to return to the job."""

    why: str


def of_package(view: View, repository: str, package: str) -> list[Publisher]:
    """The publishers of a package, oldest first."""
    return list(view.scan(Publisher, repository, package))


def pending(view: View, organization: str) -> list[Publisher]:
    """Return an organization's publishers for packages that are not published yet."""
    return [
        row
        for row in view.scan(Publisher, organization)
        if view.get(Package, organization, row.package) is None
        and not row.package.startswith(PROJECT)
    ]


def add(
    tx: Transaction,
    origin: Origin,
    repository: str,
    package: str,
    issuer: object,
    claims: object,
    workflow: object,
    environment: object,
    fetches: object,
    now: datetime,
    *,
    expected: bool = False,
) -> Publisher:
    """Add a trusted publisher. Raises Invalid, NotFound, Forbidden.

    A private package need not exist yet. With `expected`, neither does a public one, but jobs can
    publish it only after its first manual release.
    """
    exists = tx.get(Package, repository, package) is not None
    if not origin.operator:
        permissions.require_owner(tx, origin.actor, repository, package, "full")
    if not exists:
        if repository == PUBLIC and not expected:
            raise NotFound(f"no package {package}: publish its first release manually")
        if repository != PUBLIC and tx.get(Organization, repository) is None:
            raise NotFound(f"no organization {repository}")
        if package.startswith(PROJECT):
            package = PROJECT + projects.project_name(package.removeprefix(PROJECT))
        else:
            validation.check({"name": validation.package_name(package)})
    if not isinstance(issuer, str):
        raise Invalid({"issuer": "must be the name of an issuer"})
    by = issuers.find(tx, issuer)
    if len(of_package(tx, repository, package)) >= PUBLISHERS_MAX:
        raise Invalid({"issuer": f"a package has at most {PUBLISHERS_MAX} publishers"})
    row = Publisher(
        repository=repository,
        package=package,
        id=now.strftime("%Y%m%d%H%M%S%f"),
        issuer=by.name,
        kind=by.kind,
        claims=_claims(by, claims),
        workflow=_text("workflow", workflow),
        environment=_text("environment", environment),
        fetches=_fetches(tx, origin, repository, fetches),
        acts_for=_acts_for(tx, origin, repository, package)
        if exists or repository != PUBLIC
        else "",
        created_by=origin.creator,
        privileged=origin.operator,
        created_at=now,
    )
    if not expected:  # A configuration exported by an earlier release must still apply.
        validation.check(ci_claims.unmatchable(row.kind, row.claims, row.workflow))
    tx.put(row)
    _audit(tx, origin, "publisher.add", row, now)
    publisher_notices.report_addition(tx, row)
    return row


def remove(
    tx: Transaction, origin: Origin, repository: str, package: str, id: str, now: datetime
) -> None:
    """Remove a publisher and its running jobs' permissions. Raises NotFound."""
    if not origin.operator:
        permissions.require_owner(tx, origin.actor, repository, package, "full")
    row = tx.get(Publisher, repository, package, id)
    if row is None:
        raise NotFound(f"no publisher {id} of {package}")
    job_keys.delete_publishers(tx, [row], now)
    _audit(tx, origin, "publisher.remove", row, now)
    publisher_notices.report_removal(tx, row)


def delete_all(tx: Transaction, repository: str, package: str, now: datetime) -> None:
    """Delete a removed package's publishers, because its name may get a new owner."""
    job_keys.delete_publishers(tx, of_package(tx, repository, package), now)


def move(tx: Transaction, repository: str, package: str, target: str, now: datetime) -> None:
    """Move a package's publishers to the `target` repository."""
    rows = of_package(tx, repository, package)
    job_keys.delete_publishers(tx, rows, now)
    for row in rows:
        fetches = (target if each == repository else each for each in row.fetches)
        moved = msgspec.structs.replace(
            row,
            repository=target,
            fetches=tuple(each for each in dict.fromkeys(fetches) if each != PUBLIC),
            acts_for=_owner(tx, target, package),
        )
        tx.put(moved)


def exchange(
    tx: Transaction,
    origin: Origin,
    issuer: Issuer,
    claims: Mapping[str, Any],
    token: SpentToken,
    secret_hash: str,
    now: datetime,
    repository: str | None = None,
    only: Permission | None = None,
) -> Granted | NotGranted:
    """Issue a key for all publishers that match a job, or those of one `repository`.

    `claims` come from a token that `issuer` signed for this hub. With `only`, the key has that
    permission and no other. Raises AlreadyUsed.
    """
    # This read makes concurrent exchanges of one token conflict, so only one succeeds.
    if tx.get(SpentToken, token.id) is not None:
        raise AlreadyUsed("this token was already used: request a new one for each exchange")
    # A refusal repeats the requested name, because an upstream's organization is confidential.
    requested, only = only, job_scopes.resolve(tx, only) if only else None
    named = (
        row
        for row in _candidate_publishers(tx, issuer, claims)
        if repository in (None, row.repository)
        and (only is None or job_scopes.is_named_by(row, only))
    )
    event = ci_claims.restricted_event(issuer.kind, claims)
    matches: list[Publisher] = []
    problems: list[str] = []
    for stored in sorted(named, key=lambda row: row.created_at):
        row = with_current_owner(tx, stored, now)
        expected = ExpectedClaims(row.claims, row.workflow, row.environment, row.pinned)
        why = ci_claims.mismatch_reason(issuer.kind, expected, claims) or job_keys.owner_problem(
            tx, row, now
        )
        if why is None and only is not None and only.domain == "repository":
            why = job_keys.fetch_problem(tx, row, only.resource or "", now)
        elif why is None and only is not None:
            why = job_keys.event_problem(row, event)
        if why is None:
            matches.append(row)
        elif len(problems) < REFUSALS_MAX:
            problems.append(f"{row.repository}/{row.package}: {why}")
            _audit(tx, origin, "publisher.refuse", row, now, why=why)
    if not matches:
        return NotGranted("; ".join(problems) or _no_match_message(issuer, claims, requested))
    tx.put(token)
    by_owner: dict[str, list[Publisher]] = {}
    for row in matches[:MATCHES_MAX]:
        if row.acts_for in by_owner or len(by_owner) < OWNERS_MAX:
            by_owner.setdefault(row.acts_for, []).append(row)
            _pin(tx, row, ci_claims.pins(issuer.kind, claims))
    issued = [
        _key(tx, rows, issuer, claims, secret_hash, position, now, only)
        for position, rows in enumerate(by_owner.values())
    ]
    for key in issued:
        _write_key(tx, origin, "key.generate", key, now)
    names = (
        f"{row.repository}/{row.package}"
        for rows in by_owner.values()
        for row in rows
        if not job_keys.event_problem(row, event)
    )
    return Granted(issued[0], tuple(sorted(set(names))))


def _pin(tx: Transaction, row: Publisher, pins: dict[str, str]) -> None:
    """Store the IDs of the source repository at a publisher's first use."""
    pinned = msgspec.structs.replace(row, pinned=row.pinned or pins)
    if pinned != tx.get(Publisher, row.repository, row.package, row.id):
        tx.put(pinned)


def _write_key(tx: Transaction, origin: Origin, action: str, key: Key, now: datetime) -> None:
    tx.put(key)
    kind, _, name = key.owner.partition(":")
    audit.record(
        tx,
        origin,
        action,
        audit_params.key(key),
        now,
        user=name if kind == "user" else None,
        organization=name if kind == "org" else None,
    )


def revoke_job_key(tx: Transaction, origin: Origin, key: Key, now: datetime) -> None:
    """Revoke the key of a finished job, in the name of each row's owner."""
    by_lookup = {each.owner.key.lookup: each.owner for each in origin.actor.job if each.owner.key}
    for row in job_keys.rows_of_secret(tx, key.lookup):
        if not row.revoked(now):
            owner = replace(origin, actor=by_lookup.get(row.lookup, NOBODY))
            revoked = msgspec.structs.replace(row, revoke_at=now, updated_at=now)
            _write_key(tx, owner, "key.remove", revoked, now)


def restrict(
    tx: Transaction, origin: Origin, repository: str, package: str, only: bool, now: datetime
) -> None:
    """Set whether a package accepts releases from trusted publishers only."""
    if not origin.operator:
        permissions.require_owner(tx, origin.actor, repository, package, "full")
    row = tx.get(Package, repository, package)
    current = publishing_rules.trusted_only(tx, repository, package)
    # The restriction belongs to the name: it can precede the first release and outlive the last.
    if row is None and not (current or of_package(tx, repository, package)):
        raise NotFound
    if row is None and repository == PUBLIC and not origin.operator:
        raise NotFound
    if only and not of_package(tx, repository, package):
        raise Invalid({"only": "add a publisher first, or no one could publish"})
    if current != only:
        save_restriction(tx, origin, repository, package, only, now)


def save_restriction(
    tx: Transaction, origin: Origin, repository: str, package: str, only: bool, now: datetime
) -> None:
    """Store and audit a change of `trusted_only` that the caller has authorized."""
    row = tx.get(Package, repository, package)
    if only and row is None:
        cluster_version.require(tx, "0.2.0", "trusted_only for an unpublished package")
    publishing_rules.set_trusted_only(tx, repository, package, only, now)
    subject = audit_params.package(row) if row else {"name": package, "repository": repository}
    organization = governing_organization(tx, repository, package)
    params = {"package": subject, "only": only}
    audit.record(tx, origin, "publisher.only", params, now, package=row, organization=organization)


def provenance(issuer: Issuer, claims: Mapping[str, Any]) -> Provenance:
    """Build release provenance from a CI token's claims."""
    job = ci_claims.parse_job(issuer.kind, claims)
    return msgspec.structs.replace(job, issuer=issuer.url, issuer_kind=issuer.kind)


def _candidate_publishers(
    view: View, issuer: Issuer, claims: Mapping[str, Any]
) -> Iterator[Publisher]:
    """Yield the publishers for the job's source repository, or all of a generic issuer."""
    about = ci_claims.identity(issuer.kind, claims)
    if about is None and issuer.kind != ci_claims.GENERIC:
        return
    yield from list(view.find(Publisher, "job", issuer.name, about or ""))


def _no_match_message(issuer: Issuer, claims: Mapping[str, Any], only: Permission | None) -> str:
    """Return a refusal that does not reveal whether any package exists."""
    about = ci_claims.parse_job(issuer.kind, claims).repository
    purpose = f" to {job_scopes.describe(only)}" if only else ""
    return f"no publisher for {about or 'this job'}{purpose}"


def _key(
    view: View,
    rows: list[Publisher],
    issuer: Issuer,
    claims: Mapping[str, Any],
    secret_hash: str,
    position: int,
    now: datetime,
    only: Permission | None,
) -> Key:
    """The key row for the matching publishers of one owner."""
    event = ci_claims.restricted_event(issuer.kind, claims)
    granted = (each for row in rows for each in job_keys.permissions_of(view, row, event, now))
    source = provenance(issuer, claims)
    return Key(
        lookup=job_keys.row_lookup(secret_hash[:32], position),
        verifier=secret_hash[32:],
        owner=rows[0].acts_for,
        name=f"{source.repository or issuer.name} job {source.run or secret_hash[:6]}"[
            :TEXT_LENGTH_MAX
        ],
        permissions=tuple(each for each in dict.fromkeys(granted) if only in (None, each)),
        made_by=rows[0].created_by,
        publishers=tuple(map(job_keys.reference, rows)),
        provenance=source,
        restricted_event=event,
        generation=effective_credentials.generation(view, rows[0].acts_for),
        revoke_at=now + KEY_LIFETIME,
        created_at=now,
        updated_at=now,
    )


def _claims(issuer: Issuer, given: object) -> dict[str, str]:
    if not isinstance(given, dict) or not all(
        isinstance(name, str) and isinstance(value, str) and value and len(value) <= TEXT_LENGTH_MAX
        for name, value in given.items()
    ):
        raise Invalid({"claims": "must be name and value pairs, such as repository=acme/core"})
    needed = ci_claims.IDENTITY.get(issuer.kind)
    if needed and needed not in given:
        raise Invalid({"claims": f"must include {needed}, such as {needed}=acme/core"})
    if useless := sorted(ci_claims.STANDARD & given.keys()):
        raise Invalid({"claims": f"{useless[0]} does not identify a job"})
    if not given or len(given) > CLAIMS_MAX:
        raise Invalid({"claims": f"must have 1 to {CLAIMS_MAX} entries"})
    return dict(given)


def _text(field: str, value: object) -> str | None:
    if value in (None, ""):
        return None
    if not isinstance(value, str) or len(value) > TEXT_LENGTH_MAX or not value.isprintable():
        raise Invalid({field: f"must be at most {TEXT_LENGTH_MAX} printable characters"})
    return value


def _fetches(view: View, origin: Origin, repository: str, given: object) -> tuple[str, ...]:
    """The repositories that jobs may fetch from: no more than the caller's credential can grant."""

    def may_grant(name: str) -> bool:
        return origin.operator or permissions.may_delegate_fetch(origin.actor, name)

    if given in (None, []):
        return (repository,) if repository != PUBLIC and may_grant(repository) else ()
    if not isinstance(given, list) or not all(isinstance(each, str) for each in given):
        raise Invalid({"repositories": "must be names of organizations"})
    for each in given:
        readable = origin.operator or permissions.has_access(view, origin.actor, each, "read")
        if each == PUBLIC or view.get(Organization, each) is None or not readable:
            raise Invalid({"repositories": f"no organization {each} that you can see"})
        if not may_grant(each):
            raise Forbidden(
                f"This key cannot fetch from {each}, so it cannot grant that to a publisher. "
                f"Use a key that also has the permission repository:{each}."
            )
    return tuple(dict.fromkeys(given))


def _acts_for(view: View, origin: Origin, repository: str, package: str) -> str:
    """Return the owner of job keys: the organization, or a full owner of a public package."""
    if repository == PUBLIC and not origin.operator:
        return _owner_behind(view, origin.actor, package) or _owner(view, repository, package)
    owner = _owner(view, repository, package)
    # An administrator who owns the package is responsible for its publisher, like any other owner.
    own = _owner_behind(view, origin.actor, package) if owner.startswith("user:") else None
    return own if repository == PUBLIC and own and own.startswith("user:") else owner


def _owner_behind(view: View, actor: Actor, package: str) -> str | None:
    """The owner through which an actor manages a public package: the user, or an organization."""
    rows = list(view.scan(Owner, PUBLIC, package))
    if actor.user and any(row.username == actor.name and row.level == owners.FULL for row in rows):
        return f"user:{actor.name}"
    administered = (row for row in rows if permissions.has_role(view, actor, row.username, "admin"))
    return next((f"org:{row.username}" for row in administered), None)


def _owner(view: View, repository: str, package: str) -> str:
    """The governing organization of a package, or else a full owner. Raises Invalid."""
    if organization := governing_organization(view, repository, package):
        return f"org:{organization}"
    full = [row for row in view.scan(Owner, repository, package) if row.level == owners.FULL]
    if not full:
        raise Invalid({"package": "has no full owner"})
    return f"user:{full[0].username}"


def _personal_owner(view: View, row: Publisher) -> str | None:
    """Select among the users who own a public package, if an administrator added its publisher.

    An administrator who is one of them is responsible for it. Otherwise, it outlasts a suspended owner.
    """
    if row.repository != PUBLIC or row.acts_for == row.created_by:
        return None
    if governing_organization(view, PUBLIC, row.package):
        return None
    rows = (each for each in view.scan(Owner, PUBLIC, row.package) if each.level == owners.FULL)
    users = {f"user:{each.username}": view.get(User, each.username) for each in rows}
    if row.created_by in users:
        return row.created_by
    active = [name for name, user in users.items() if user and not user.disabled]
    needs_other = not row.acts_for or (row.acts_for in users and row.acts_for not in active)
    return active[0] if active and needs_other else None


def with_current_owner(view: View, row: Publisher, now: datetime | None) -> Publisher:
    """Return a trusted publisher with `acts_for` set to the current owner, without saving it.

    The owner changes when the public package is created or transferred.
    """
    if not row.acts_for.startswith("org:") and (own := _personal_owner(view, row)):
        row = msgspec.structs.replace(row, acts_for=own)
    kind, _, name = row.acts_for.partition(":")
    owner, is_own = None, row.acts_for == row.created_by
    if kind == "user" and (user := view.get(User, name)):
        if sso_confirmation.has_access(view, user, now if is_own else None):
            owner = _owner_behind(view, Actor(user=user), row.package)
    elif not kind and view.get(Package, row.repository, row.package) is not None:
        with suppress(Invalid):  # the package has no full owner
            owner = _owner(view, row.repository, row.package)
    return msgspec.structs.replace(row, acts_for=owner) if owner else row


def _audit(
    tx: Transaction, origin: Origin, action: str, row: Publisher, now: datetime, **more: str
) -> None:
    package = tx.get(Package, row.repository, row.package)
    params = {
        "package": audit_params.package(package) if package else {"name": row.package},
        "issuer": row.issuer,
        "claims": row.claims,
        "workflow": row.workflow,
        "environment": row.environment,
    }
    audit.record(
        tx,
        origin,
        action,
        params | more,
        now,
        package=package,
        organization=governing_organization(tx, row.repository, row.package),
    )
