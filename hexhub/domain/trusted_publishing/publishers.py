"""Trusted publishers: CI jobs that publish a package without a stored secret.

A job exchanges the token signed by its CI system for a 30-minute key. The key publishes packages
whose publishers match the job, and fetches from the repositories that those publishers name. In an
organization, a publisher's `package` may be a pattern (`domain/core/name_patterns.py`).
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from operator import attrgetter
from typing import Any

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import (
    effective_credentials,
    job_publishers,
    permissions,
    publisher_authority,
)
from hexhub.domain.auth import job_keys
from hexhub.domain.catalog import publishing_rules
from hexhub.domain.core import audit, audit_params, cluster_version, name_patterns, validation
from hexhub.domain.core.actors import NOBODY, Actor
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.governance import governing_organization
from hexhub.domain.core.name_patterns import PROJECT, is_pattern
from hexhub.domain.trusted_publishing import (
    ci_claims,
    issuers,
    job_scopes,
    publisher_notices,
    removed_publishers,
)
from hexhub.domain.trusted_publishing.ci_claims import ExpectedClaims
from hexhub.errors import Forbidden, Invalid, NotFound, Unauthenticated
from hexhub.formats.text.shell import quote_argument
from hexhub.schema import (
    PUBLIC,
    Account,
    Issuer,
    Key,
    Organization,
    Package,
    Permission,
    Provenance,
    Publisher,
    SpentToken,
)
from hexhub.schema.trusted_publishing import to_grantor

KEY_LIFETIME = timedelta(minutes=30)
OWNERS_MAX, MATCHES_MAX, REFUSALS_MAX = 20, 500, 5
"""Bounds of one exchange. The oldest publishers count, so a later one cannot displace them."""
PUBLISHERS_MAX = 50
"""The limit per package."""
CLAIMS_MAX = 10
TEXT_LENGTH_MAX = 255
OWNER_NAME = re.compile(r"[\w.-]{1,255}", re.ASCII)
_AGE = attrgetter("created_at")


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
    """The publishers with exactly this package or pattern, oldest first."""
    return list(view.scan(Publisher, repository, package))


def find(view: View, repository: str, package: str, id: str) -> Publisher:
    """Return one publisher. Raises NotFound."""
    row = view.get(Publisher, repository, package, id)
    if row is None:
        for each in job_publishers.list_covering(view, repository, package):
            if each.id == id:
                pattern = quote_argument(f"{repository}/{each.package}")
                raise NotFound(f"the publisher {id} also covers other names: specify {pattern}")
        raise NotFound(f"no publisher {id} of {package}")
    return row


def pending(view: View, organization: str) -> list[Publisher]:
    """Return an organization's publishers for patterns, and for packages without a release."""
    return [
        row
        for row in view.scan(Publisher, organization)
        if view.get(Package, organization, row.package) is None
        and (is_pattern(row.package) or not row.package.startswith(PROJECT))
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
    owner: object = None,
) -> Publisher:
    """Add a trusted publisher, or return the identical one. Only the operator names `owner`.

    Raises Invalid, NotFound, Forbidden.
    """
    row = build(
        tx, origin, repository, package, issuer, claims, workflow, environment, fetches, now
    )
    if owner is not None:
        if not origin.operator:
            raise Forbidden(
                "Only a hub administrator can name a publisher's owner. Omit the owner."
            )
        row = with_named_owner(tx, row, owner, now)
    # A duplicate would outlive the removal of the original.
    for old in of_package(tx, repository, row.package):
        if old == msgspec.structs.replace(
            row, id=old.id, created_at=old.created_at, pinned=old.pinned
        ):
            row = old
            publisher_notices.report_repetition(tx, row)
            break
    else:
        row = insert(tx, origin, row)
    publisher_notices.report_problems(tx, row, now)
    return row


def build(
    view: View,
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
    from_hub_config: bool = False,
) -> Publisher:
    """Validate a publisher with the default owner and the caller's grants, without storing it.

    A private package need not exist yet. In hub.yaml, neither does a public one, but jobs can
    publish it only after its first manual release. A pattern is no package, and has no owners, so
    it needs an administrator of the organization.
    """
    exists = view.get(Package, repository, package) is not None
    if not origin.operator:
        permissions.require_owner(view, origin.actor, repository, package, "full")
    if not exists:
        if repository == PUBLIC and is_pattern(package):
            raise Invalid({"name": "a pattern covers only private packages: write ORGANIZATION/*"})
        if repository == PUBLIC and not from_hub_config:
            raise NotFound(f"no package {package}: publish its first release manually")
        if repository != PUBLIC and view.get(Organization, repository) is None:
            raise NotFound(f"no organization {repository}")
        package = _parse_target(view, repository, package)
    if not isinstance(issuer, str):
        raise Invalid({"issuer": "must be the name of an issuer"})
    by = issuers.find(view, issuer)
    if len(of_package(view, repository, package)) >= PUBLISHERS_MAX:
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
        fetches=(fetched := _fetches(view, origin, repository, fetches)),
        grantors={n: to_grantor(origin.creator, n, privileged=origin.operator) for n in fetched},
        acts_for=Account.UNKNOWN,
        created_by=origin.creator,
        privileged=origin.operator,
        created_at=now,
    )
    if not from_hub_config:  # A configuration exported by an earlier release must still apply.
        validation.check(ci_claims.unmatchable(row.kind, row.claims, row.workflow))
    return publisher_authority.with_default_owner(view, row, now)


def _parse_target(view: View, repository: str, given: str) -> str:
    """Validate the name or pattern of a publisher's packages or projects. Raises Invalid."""
    is_project = given.startswith(PROJECT)
    target = given.lower() if is_project else given
    example = name_patterns.to_example(target.removeprefix(PROJECT))
    field = "project" if is_project else "name"
    if name_patterns.WILDCARD in example:
        raise Invalid({field: "can have one *, at the end, such as billing_*"})
    if is_project:
        validation.check({field: validation.project_name(example)})
    else:
        validation.check({field: validation.new_package_name(example, repository)})
    if is_pattern(target):  # an older member would refuse its jobs, and omit it from its reports
        cluster_version.require_migrated(view, "a trusted publisher for several names")
    return target


def _inherit_pins(same_source: Sequence[Publisher]) -> list[Publisher]:
    """Give each unpinned publisher of one source the IDs of its package's other publishers.

    A pattern shares IDs with all of its organization's publishers, in both directions. The oldest
    publisher's IDs apply, because later ones may belong to the name's next owner.
    """
    # The oldest pinned publisher of each package, of each owner, and among an owner's patterns.
    of_package: dict[tuple[str, str], Publisher] = {}
    of_owner: dict[str, Publisher] = {}
    of_pattern: dict[str, Publisher] = {}
    for row in sorted((each for each in same_source if each.pinned), key=_AGE):
        of_package.setdefault((row.repository, row.package), row)
        of_owner.setdefault(row.acts_for, row)
        if is_pattern(row.package):
            of_pattern.setdefault(row.acts_for, row)

    def inherit(row: Publisher) -> Publisher:
        of_organization = of_owner if is_pattern(row.package) else of_pattern
        donors = of_package.get((row.repository, row.package)), of_organization.get(row.acts_for)
        oldest = min(filter(None, donors), key=_AGE, default=row)
        return msgspec.structs.replace(row, pinned=oldest.pinned)

    return [row if row.pinned else inherit(row) for row in same_source]


def insert(tx: Transaction, origin: Origin, row: Publisher) -> Publisher:
    """Store and audit a publisher that `build` validated, with the IDs pinned for its source."""
    # Without the pinned IDs, whoever registers the repository's name next could publish.
    if row.about:  # a generic issuer has no IDs
        row = _inherit_pins([*tx.find(Publisher, "job", row.issuer, row.about), row])[-1]
    tx.put(row)
    removed_publishers.forget(tx, row)
    audit_change(tx, origin, "publisher.add", row, row.created_at)
    publisher_notices.report_addition(tx, row)
    return row


def parse_owner(view: View, repository: str, given: object) -> str:
    """Convert `NAME`, `user:NAME` or `org:NAME` to a publisher's owner. Raises Invalid."""
    owner = given.lower() if isinstance(given, str) else ""
    if OWNER_NAME.fullmatch(owner):
        is_organization = view.get(Organization, owner) is not None
        owner = Account.format_org(owner) if is_organization else Account.format_user(owner)
    account = Account(owner)
    if not OWNER_NAME.fullmatch(account.user or account.org or ""):
        raise Invalid({"owner": "must be the name of a user or an organization"})
    if repository != PUBLIC and account.org != repository:
        raise Invalid(
            {"owner": f"a private package's publisher acts for {repository}: omit the owner"}
        )
    return owner


def with_named_owner(view: View, row: Publisher, given: object, now: datetime) -> Publisher:
    """Set an owner who can publish the package. Raises Invalid."""
    owner = parse_owner(view, row.repository, given)
    if row.repository == PUBLIC and (
        problem := publisher_authority.account_problem(view, row.package, owner, now)
    ):
        name = Account(owner).name
        raise Invalid({"owner": f"{name} {problem}: name an active full owner of the package"})
    return publisher_authority.with_owner(view, row, owner, now)


def remove(
    tx: Transaction, origin: Origin, repository: str, package: str, id: str, now: datetime
) -> None:
    """Remove a publisher outside hub.yaml. Raises NotFound."""
    if not origin.operator:
        permissions.require_owner(tx, origin.actor, repository, package, "full")
    row = find(tx, repository, package, id)
    removed_publishers.record(tx, row, now)
    delete(tx, origin, row, now)
    publisher_notices.report_remaining(tx, row, now)


def delete(tx: Transaction, origin: Origin, row: Publisher, now: datetime) -> None:
    """Delete a publisher and its running jobs' permissions."""
    job_keys.delete_publishers(tx, [row], now)
    audit_change(tx, origin, "publisher.remove", row, now)
    publisher_notices.report_removal(tx, row)


def delete_all(tx: Transaction, repository: str, package: str, now: datetime) -> None:
    """Delete a removed package's publishers, because its name may get a new owner."""
    rows = of_package(tx, repository, package)
    for row in rows:
        removed_publishers.record(tx, row, now)
    job_keys.delete_publishers(tx, rows, now)


def move(tx: Transaction, repository: str, package: str, target: str, now: datetime) -> None:
    """Move a package's publishers, all of whose grants work, to the `target` repository."""
    rows = list(tx.scan(Publisher, repository, package))
    job_keys.delete_publishers(tx, rows, now)
    for row in rows:
        renamed = {repository: target}
        grantors = {renamed.get(name, name): row.grantors[name] for name in row.fetches}
        grantors.pop(PUBLIC, None)
        if target in grantors:  # the target becomes the owner, and grants itself access
            grantors[target] = Account.format_org(target)
        moved = msgspec.structs.replace(
            row, repository=target, fetches=tuple(grantors), grantors=grantors
        )
        tx.put(publisher_authority.with_default_owner(tx, moved, now))
        removed_publishers.forget(tx, moved)


def exchange(
    tx: Transaction,
    origin: Origin,
    issuer: Issuer,
    claims: Mapping[str, Any],
    token: SpentToken,
    secret_hash: str,
    now: datetime,
    repository: str | None = None,
    requested: Permission | None = None,
) -> Granted | NotGranted:
    """Issue a key for all publishers that match a job, or those of one `repository`.

    `claims` come from a token that `issuer` signed for this hub. With `requested`, the key has
    that permission and no other. Raises AlreadyUsed.
    """
    # This read makes concurrent exchanges of one token conflict, so only one succeeds.
    if tx.get(SpentToken, token.id) is not None:
        raise AlreadyUsed("this token was already used: request a new one for each exchange")
    # A refusal repeats the requested name, because an upstream's organization is confidential.
    only = job_scopes.resolve(tx, requested) if requested else None
    candidates = _candidate_publishers(tx, issuer, claims)
    named = (
        row
        for row in candidates
        if repository in (None, row.repository)
        and (only is None or job_scopes.is_named_by(row, only))
    )
    event = ci_claims.restricted_event(issuer.kind, claims)
    fetch = only.resource if only and only.domain == "repository" else None
    wants_to_publish = only is not None and fetch is None
    matches: list[Publisher] = []
    problems: list[str] = []
    for row in named:
        expected = ExpectedClaims(row.claims, row.workflow, row.environment, row.pinned)
        # The claims come first, so that only a matching job learns the state of an account.
        why = ci_claims.mismatch_reason(issuer.kind, expected, claims)
        why = why or _access_problem(tx, row, now, fetch=fetch)
        if why is None and wants_to_publish:  # otherwise, the key only omits that permission
            why = job_keys.event_problem(row, event)
        if why is None:
            matches.append(row)
        elif len(problems) < REFUSALS_MAX:
            problems.append(f"{row.repository}/{row.package}: {why}")
            audit_change(tx, origin, "publisher.refuse", row, now, why=why)
    if not matches:
        return NotGranted("; ".join(problems) or _no_match_message(issuer, claims, requested))
    tx.put(token)
    pins = ci_claims.pins(issuer.kind, claims)
    by_owner: dict[str, list[Publisher]] = {}
    for row in matches[:MATCHES_MAX]:
        if row.acts_for in by_owner or len(by_owner) < OWNERS_MAX:
            by_owner.setdefault(row.acts_for, []).append(row)
            _pin(tx, row, pins)
    # Unused publishers, also those of other packages, would admit the name's next owner.
    if pins:
        for row in candidates[:MATCHES_MAX]:
            _pin(tx, row, pins)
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


def _access_problem(view: View, row: Publisher, now: datetime, *, fetch: str | None) -> str | None:
    """Why a publisher is stopped, or cannot `fetch`, with the command that restarts it."""
    problem = publisher_authority.owner_problem(view, row, now)
    if problem is None and fetch is not None:
        problem = publisher_authority.fetch_problem(view, row, fetch, now)
        problem = problem and f"cannot fetch from {fetch}: {problem}"
    if problem is None or publisher_authority.is_pending(view, row):
        return problem
    command = publisher_authority.reassign_command(view, row, now, fetch)
    return f"{problem}. A hub administrator can run `{command}`"


def require_not_stopped(
    view: View, actor: Actor, repository: str, package: str, now: datetime
) -> None:
    """Raise Unauthenticated if a job lacks a package because its source's publisher is stopped.

    The exchange refuses nothing if the job also matches another package's working publisher.
    """
    key = actor.key or actor.exchanged_key
    source = key.provenance if key else None
    if source is None or permissions.allows(actor, "publish", f"{repository}/{package}"):
        return
    for row in of_package(view, repository, package):
        if not row.about or row.about != (source.repository or "").casefold():
            continue
        is_same_issuer = issuers.find(view, row.issuer).url == source.issuer
        if is_same_issuer and (problem := _access_problem(view, row, now, fetch=None)):
            raise Unauthenticated(f"{repository}/{package}: {problem}")


def _pin(tx: Transaction, row: Publisher, pins: dict[str, str]) -> None:
    """Store the IDs of the source repository at a publisher's first use."""
    pinned = msgspec.structs.replace(row, pinned=row.pinned or pins)
    if pinned != tx.get(Publisher, row.repository, row.package, row.id):
        tx.put(pinned)


def _write_key(tx: Transaction, origin: Origin, action: str, key: Key, now: datetime) -> None:
    tx.put(key)
    owner, params = Account(key.owner), audit_params.key(key)
    audit.record(tx, origin, action, params, now, user=owner.user, organization=owner.org)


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
    if is_pattern(package):
        raise Invalid({"only": "applies to one package: repeat it for each name"})
    row = tx.get(Package, repository, package)
    current = publishing_rules.trusted_only(tx, repository, package)
    # The restriction belongs to the name: it can precede the first release and outlive the last.
    if row is None and not (current or of_package(tx, repository, package)):
        if job_publishers.list_covering(tx, repository, package):
            raise NotFound(
                f"{repository}/{package} is not published: "
                "check the name, or first publish it or add a publisher for that name"
            )
        raise NotFound
    if row is None and repository == PUBLIC and not origin.operator:
        raise NotFound
    if only and not job_publishers.list_covering(tx, repository, package):
        raise Invalid({"only": "add a publisher first, or no one could publish"})
    if current != only:
        save_restriction(tx, origin, repository, package, only, now)
    if only:
        publisher_notices.report_restriction(tx, repository, package)


def save_restriction(
    tx: Transaction, origin: Origin, repository: str, package: str, only: bool, now: datetime
) -> None:
    """Store and audit a change of `trusted_only` that the caller has authorized."""
    row = tx.get(Package, repository, package)
    publishing_rules.set_trusted_only(tx, repository, package, only, now)
    subject = audit_params.package(row) if row else {"name": package, "repository": repository}
    organization = governing_organization(tx, repository, package)
    params = {"package": subject, "only": only}
    audit.record(tx, origin, "publisher.only", params, now, package=row, organization=organization)


def provenance(issuer: Issuer, claims: Mapping[str, Any]) -> Provenance:
    """Build release provenance from a CI token's claims."""
    job = ci_claims.parse_job(issuer.kind, claims)
    return msgspec.structs.replace(job, issuer=issuer.url, issuer_kind=issuer.kind)


def _candidate_publishers(view: View, issuer: Issuer, claims: Mapping[str, Any]) -> list[Publisher]:
    """Return the publishers for the job's source, or all of a generic issuer, oldest first.

    One without pinned IDs inherits them.
    """
    about = ci_claims.identity(issuer.kind, claims)
    if about is None and issuer.kind != ci_claims.GENERIC:
        return []
    found = view.find(Publisher, "job", issuer.name, about or "")
    return _inherit_pins(sorted(found, key=_AGE))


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
    granted = [each for row in rows for each in job_keys.permissions_of(view, row, event, now)]
    if only is not None:
        granted = job_publishers.select_issued(granted, {only})
    source = provenance(issuer, claims)
    return Key(
        lookup=job_keys.row_lookup(secret_hash[:32], position),
        verifier=secret_hash[32:],
        owner=rows[0].acts_for,
        name=f"{source.repository or issuer.name} job {source.run or secret_hash[:6]}"[
            :TEXT_LENGTH_MAX
        ],
        permissions=tuple(dict.fromkeys(granted)),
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


def audit_change(
    tx: Transaction,
    origin: Origin,
    action: str,
    row: Publisher,
    now: datetime,
    *,
    organization: str | None = None,
    **more: object,
) -> None:
    """Record an event for the package's organization, and for the fetched `organization`."""
    package = tx.get(Package, row.repository, row.package)
    params: audit.Params = {
        "package": audit_params.package(package) if package else {"name": row.package},
        "issuer": row.issuer,
        "claims": row.claims,
        "workflow": row.workflow,
        "environment": row.environment,
    }
    params |= more | ({"fetched": organization} if organization else {})
    governing = governing_organization(tx, row.repository, row.package)
    audit.record(tx, origin, action, params, now, package=package, organization=governing)
    if organization not in (None, governing):  # a record belongs to one organization
        audit.record(tx, origin, action, params, now, organization=organization)
