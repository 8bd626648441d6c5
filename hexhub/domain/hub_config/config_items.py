"""The kinds of items in hub.yaml, and how each is listed, written and removed."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import (
    managed_members,
    memberships,
    organizations,
    pending_members,
    sso_confirmation,
)
from hexhub.domain.catalog import public_packages, publishing_rules, quotas
from hexhub.domain.core import validation
from hexhub.domain.core.audit import Origin
from hexhub.domain.hub_config import publisher_items, upstream_items, webhooks_items
from hexhub.domain.lifecycle import retention
from hexhub.domain.operations import announcements, sources, upstreams
from hexhub.domain.projects import accepted_advisories
from hexhub.domain.rules import policies, release_rules, upstream_names
from hexhub.domain.sso import group_roles, requirement
from hexhub.domain.trusted_publishing import issuers, publishers
from hexhub.errors import Invalid
from hexhub.formats.advisories.advisory_ids import normalize_id
from hexhub.formats.configuration.hub_config_file import (
    AcceptedAdvisory,
    HubFile,
    Notice,
    Quota,
)
from hexhub.schema import (
    PUBLIC,
    AcceptedAdvisory as AcceptedRow,
    AllowedName,
    AllowedSource,
    ExpectedMember,
    GroupMapping,
    Membership,
    Organization,
    Package,
    Policy,
    Publisher as PublisherRow,
    PublishingRules,
    Quota as QuotaRow,
    ReservedName,
    Retention as RetentionRow,
    Rule,
    SsoExemption,
    User,
)
from hexhub.schema.public_packages import REFUSE

ACCEPTED_ADVISORY = "accepted advisory"
ALLOWED_NAME = "allowed name"
PUBLIC_PACKAGES = "public packages"
REMOVED_ISSUER = "removed issuer"
SSO_EXEMPTION = "sso exemption"
SSO_REQUIREMENT = "sso requirement"
GROUP = "group"
"""A group mapping takes effect when each user's roles are next synchronized."""

Name = tuple[str, ...]
"""Identifies an item within its kind, starting with the organization or repository."""
Parts = dict[Name, Any]


@dataclass(frozen=True, slots=True)
class Kind:
    """One kind of item. `remove` is None for kinds that are never pruned."""

    word: str
    there: Callable[[View], Iterable[tuple[Name, Any]]]
    put: Callable[[Transaction, Origin, Name, Any, datetime], object]
    remove: Callable[[Transaction, Origin, Name, datetime], object] | None
    defaults: tuple[object, ...] = ()
    """Values that are equivalent to the item's absence."""
    near: Callable[[View, Name], Iterable[tuple[Name, Any]]] | None = None
    """Lists a few items, among them the named one if it exists. For kinds with many items."""


def _issuers(view: View) -> Iterator[tuple[Name, Any]]:
    for row in issuers.list_all(view):
        yield (row.name,), {"url": row.url, "kind": row.kind}


def _put_issuer(tx: Transaction, origin: Origin, name: Name, value: Any, now: datetime) -> None:
    issuers.add(tx, origin, name[0], value["url"], value["kind"], now)


def _removed_issuers(view: View) -> Iterator[tuple[Name, Any]]:
    if all(row.name != issuers.GITHUB.name for row in issuers.list_all(view)):
        yield (issuers.GITHUB.name,), None


def _put_removed_issuer(
    tx: Transaction, origin: Origin, name: Name, value: Any, now: datetime
) -> None:
    if name[0] != issuers.GITHUB.name:
        raise Invalid({"name": "is not a built-in issuer: use --prune or hexhub issuer remove"})
    _remove_issuer(tx, origin, name, now, field="name")


def _remove_issuer(
    tx: Transaction, origin: Origin, name: Name, now: datetime, field: str = "prune"
) -> None:
    """Refuse while the issuer has publishers, whose deletion the plan would not show."""
    for row in tx.scan(PublisherRow):
        if row.issuer == name[0]:
            where = f"{row.repository}/{row.package}"
            raise Invalid({field: f"a publisher of {where} uses this issuer; remove it first"})
    issuers.remove(tx, origin, name[0], now)


def _organizations(view: View, *prefix: str) -> Iterator[tuple[Name, Any]]:
    for row in view.scan(Organization, *prefix):
        yield (row.name,), None


def create_organization(
    tx: Transaction, origin: Origin, name: str, has_admin: bool, now: datetime
) -> None:
    """Create an organization. Its members follow as items of their own."""
    if not has_admin:
        raise Invalid({"members": "needs a member with the role admin"})
    organizations.create(tx, origin, name, None, now)


def is_last_admin(view: View, name: Name) -> bool:
    """Whether removing this member would leave the organization without an administrator."""
    member = view.get(Membership, *name)
    if member is None or member.role != "admin":
        return False
    return all(row.role != "admin" or row == member for row in view.scan(Membership, name[0]))


def _members(view: View) -> Iterator[tuple[Name, Any]]:
    for row in view.scan(Membership):
        given = memberships.manual_role(view, row.organization, row.username)
        if given is not None:
            yield (row.organization, row.username), given
    for expected in view.scan(ExpectedMember):
        yield from _pending(view, expected)


def _member(view: View, name: Name) -> Iterator[tuple[Name, Any]]:
    if view.get(Membership, *name) and (given := memberships.manual_role(view, *name)):
        yield name, given
    if expected := view.get(ExpectedMember, *name):
        yield from _pending(view, expected)


def _pending(view: View, expected: ExpectedMember) -> Iterator[tuple[Name, Any]]:
    name = (expected.organization, expected.who)
    if managed_members.resolve(view, name) == name and view.get(User, expected.who) is None:
        yield name, expected.role


def _put_member(tx: Transaction, origin: Origin, name: Name, value: Any, now: datetime) -> None:
    where, who = name
    user = tx.get(User, who)
    if user is None:
        _expect(tx, origin, where, who, value, now)
        return
    for alias in (who, *user.verified_addresses):
        if expected := tx.get(ExpectedMember, where, alias):  # there was no seat left
            tx.delete(expected)
    if memberships.manual_role(tx, where, who) is None:
        organizations.add_member(tx, origin, where, who, value, now)
    else:
        organizations.set_role(tx, origin, where, who, value, now)


def _expect(
    tx: Transaction, origin: Origin, where: str, who: str, role: str, now: datetime
) -> None:
    problem = validation.address(who) if "@" in who else validation.username(who)
    if problem is not None:
        raise Invalid({"name": problem})
    pending_members.add_pending(tx, origin, where, who, role, now)


def _remove_member(tx: Transaction, origin: Origin, name: Name, now: datetime) -> None:
    pending_members.remove_pending(tx, origin, name[0], name[1], now)
    if tx.get(User, name[1]) is not None:
        organizations.remove_member(tx, origin, name[0], name[1], now)


def _groups(view: View) -> Iterator[tuple[Name, Any]]:
    for row in group_roles.mappings(view):
        yield (row.group, row.organization), row.role


def _put_group(tx: Transaction, origin: Origin, name: Name, value: Any, now: datetime) -> None:
    group_roles.put(tx, origin, name[0], name[1], value, now)


def _remove_group(tx: Transaction, origin: Origin, name: Name, now: datetime) -> None:
    row = tx.get(GroupMapping, *name)
    if row is not None:
        group_roles.remove(tx, origin, row.group, (row.organization, row.role), now)


def _sso_requirement(view: View) -> Iterator[tuple[Name, Any]]:
    if duration := sso_confirmation.duration(view):
        yield (), requirement.format_duration(duration)


def _seats(view: View) -> Iterator[tuple[Name, Any]]:
    for row in view.scan(Organization):
        if row.seats is not None:
            yield (row.name,), row.seats


def _quotas(view: View) -> Iterator[tuple[Name, Any]]:
    for row in view.scan(QuotaRow):
        yield (row.repository,), to_builtins(Quota(bytes=row.bytes, packages=row.packages))


def _put_quota(tx: Transaction, origin: Origin, name: Name, value: Any, now: datetime) -> None:
    quotas.put(tx, origin, name[0], value.get("bytes"), value.get("packages"), now, quiet=True)


def convert_zero_quota(wanted: dict[str, Parts]) -> dict[str, Parts]:
    """Replace a public quota of zero packages with the items that the hub stores for it."""
    quota = wanted["quota"].get((PUBLIC,), {})
    if quota.get("packages") != 0:
        return wanted
    if wanted[PUBLIC_PACKAGES].get((), REFUSE) != REFUSE:
        raise Invalid({"public_packages": "conflicts with the quota of 0 packages: delete one"})
    quotas = {name: value for name, value in wanted["quota"].items() if name != (PUBLIC,)}
    if "bytes" in quota:
        quotas[PUBLIC,] = {"bytes": quota["bytes"]}
    return wanted | {"quota": quotas, PUBLIC_PACKAGES: {(): REFUSE}}


def _rules(view: View, *prefix: str) -> Iterator[tuple[Name, Any]]:
    """Omit an organization's own rules: a prune spares them, and an entry takes one over."""
    for row in view.scan(Rule, *prefix):
        if not row.by_organization:
            yield (row.repository, row.id), release_rules.format_rule(row)


def _put_rule(tx: Transaction, origin: Origin, name: Name, value: Any, now: datetime) -> None:
    release_rules.add(tx, origin, release_rules.parse_rule(value, now, name[0]), quiet=True)


def _remove_rule(tx: Transaction, origin: Origin, name: Name, now: datetime) -> None:
    release_rules.remove(tx, origin, name[1], now, name[0])


def _reserved(view: View, *prefix: str) -> Iterator[tuple[Name, Any]]:
    for row in view.scan(ReservedName, *prefix):
        yield (row.pattern,), None


def _allowed_names(view: View, *prefix: str) -> Iterator[tuple[Name, Any]]:
    for row in view.scan(AllowedName, *prefix):
        yield (row.repository, row.name), row.wins


def _put_allowed_name(
    tx: Transaction, origin: Origin, name: Name, value: Any, now: datetime
) -> None:
    upstream_names.allow(tx, origin, name[0], name[1], value, now)


def _policies(view: View, *prefix: str) -> Iterator[tuple[Name, Any]]:
    for policy in view.scan(Policy, *prefix):
        yield (policy.organization, policy.name), policy_value(policies.serialize(policy))


def policy_value(given: dict[str, Any]) -> dict[str, Any]:
    """Normalize a policy for comparison by dropping its name, defaults and empty values."""
    found: dict[str, Any] = _drop_empty(
        {name: each for name, each in given.items() if name != "name"}
    )
    if found.get("visibility") == "private":
        del found["visibility"]
    return found


def _drop_empty(value: Any) -> Any:
    if isinstance(value, dict):
        pruned = {name: _drop_empty(item) for name, item in value.items()}
        return {name: item for name, item in pruned.items() if item not in (None, "", [], {})}
    return [_drop_empty(item) for item in value] if isinstance(value, list) else value


def _package(name: Name) -> str:
    return name[1] if len(name) > 1 else ""


def _publishing(field: str, default: object, *, of_package: bool = False) -> Kind:
    """Build the kind for one publishing setting of organizations or of packages."""

    def there(view: View) -> Iterator[tuple[Name, Any]]:
        for row in view.scan(PublishingRules):
            if bool(row.package) == of_package:
                value = publishing_rules.serialize(row)[field]
                if value != default:
                    yield tuple(filter(None, (row.repository, row.package))), value

    def put(tx: Transaction, origin: Origin, name: Name, value: Any, now: datetime) -> None:
        given = {field: value}
        publishing_rules.change(tx, origin, name[0], _package(name), given, now, expected=True)

    return Kind(
        kind_of(field, of_package=of_package),
        there,
        put,
        lambda tx, origin, name, now: put(tx, origin, name, default, now),
        defaults=(default,),
    )


def _mutable_organizations(view: View) -> Iterator[tuple[Name, Any]]:
    for row in view.scan(Organization):
        if not publishing_rules.get_rules(view, row.name).immutable_releases:
            yield (row.name,), False


def kind_of(field: str, *, of_package: bool = False) -> str:
    """Return the item kind for a hub.yaml field: `secret scan` for `secret_scan`.

    The field belongs to `publishing` or, with `of_package`, to an entry in `packages`.
    """
    return ("package " if of_package else "") + field.replace("_", " ")


def _trusted_only(view: View) -> Iterator[tuple[Name, Any]]:
    names = {(row.repository, row.name) for row in view.scan(Package) if row.trusted_only}
    names |= {(row.repository, row.package) for row in view.scan(PublishingRules) if row.package}
    return ((name, True) for name in names if publishing_rules.trusted_only(view, *name))


def _put_trusted_only(
    tx: Transaction, origin: Origin, name: Name, value: Any, now: datetime
) -> None:
    """Unlike the command, accept a package without releases or publishers, as in an export."""
    repository, package = name
    publishers.save_restriction(tx, origin, repository, package, value, now)


def _retention(*, of_package: bool = False) -> Kind:
    """Build the kind for the retention policies of organizations or of packages."""

    def there(view: View) -> Iterator[tuple[Name, Any]]:
        for row in view.scan(RetentionRow):
            if bool(row.package) == of_package:
                yield tuple(filter(None, (row.repository, row.package))), _policy_value(row)

    def put(tx: Transaction, origin: Origin, name: Name, value: Any, now: datetime) -> None:
        row = retention.build_policy(name[0], _package(name), value, now)
        retention.put(tx, origin, row, now, expected=True)

    return Kind(
        kind_of("retention", of_package=of_package),
        there,
        put,
        lambda tx, origin, name, now: retention.remove(tx, origin, name[0], _package(name), now),
    )


def _policy_value(row: RetentionRow) -> Any:
    return {"only": row.only} if row.only == retention.KEEP_ALL else retention.serialize(row)


def retention_value(given: Any, now: datetime) -> Any:
    """Return a retention policy with its defaults filled in. Raises Invalid."""
    return _policy_value(retention.build_policy("", "", to_builtins(given), now))


def _acceptances(view: View) -> Iterator[tuple[Name, Any]]:
    for row in view.scan(AcceptedRow):
        value = {"reason": row.reason, "expires_on": row.expires_on}
        yield (row.organization, row.project, row.advisory), value


def acceptance(organization: str, given: AcceptedAdvisory) -> tuple[Name, Any]:
    """Return the name and value of an accepted advisory, normalized as they are stored."""
    day = given.expires_on.strip()
    with suppress(ValueError):  # An invalid date is refused when it is applied.
        day = datetime.fromisoformat(day).date().isoformat()
    advisory = normalize_id(given.advisory)
    name = (organization, (given.project or "").strip().lower(), advisory)
    return name, {"reason": " ".join(given.reason.split()), "expires_on": day}


def _accept(tx: Transaction, origin: Origin, name: Name, value: Any, now: datetime) -> None:
    accepted_advisories.accept(
        tx, origin, name[0], name[1], name[2], now=now, allow_expired=True, **value
    )


def _revoke_acceptance(tx: Transaction, origin: Origin, name: Name, now: datetime) -> None:
    accepted_advisories.revoke(tx, origin, name[0], name[1], name[2], now)


def _notice(view: View) -> Iterator[tuple[Name, Any]]:
    if found := announcements.current(view):
        yield (), notice_value(Notice(text=found.text, level=found.level))


def notice_value(given: Notice) -> Any:
    """Normalize a notice for comparison by dropping the default level."""
    return to_builtins(
        Notice(text=given.text, level=None if given.level == "warn" else given.level)
    )


def _put_notice(tx: Transaction, origin: Origin, name: Name, value: Any, now: datetime) -> None:
    announcements.put(tx, origin, value["text"], value.get("level", "warn"), now)


def to_builtins(value: object) -> Any:
    """Convert a configuration value to built-in types, omitting defaults."""
    return msgspec.to_builtins(value)


def to_hub_file(value: object) -> HubFile:
    """Convert decoded JSON to a `HubFile`. Raises Invalid."""
    try:
        return msgspec.convert(value, HubFile)
    except msgspec.ValidationError as error:
        raise Invalid({"file": str(error)[:500]}) from None


KINDS = (
    # Never pruned: deleting a line must not make the hub trust github.com again.
    Kind(REMOVED_ISSUER, _removed_issuers, _put_removed_issuer, None),
    Kind(
        "issuer",
        _issuers,
        _put_issuer,
        _remove_issuer,
    ),
    Kind(
        "organization",
        _organizations,
        lambda tx, origin, name, value, now: None,
        None,
        near=lambda view, name: _organizations(view, *name),
    ),
    Kind(
        "seats",
        _seats,
        lambda tx, origin, name, value, now: organizations.set_seats(
            tx, origin, name[0], value, now
        ),
        None,
    ),
    Kind(
        "member",
        _members,
        _put_member,
        _remove_member,
        near=_member,
    ),
    Kind(GROUP, _groups, _put_group, _remove_group),
    Kind(
        SSO_EXEMPTION,
        lambda view: (((row.username,), None) for row in view.scan(SsoExemption)),
        lambda tx, origin, name, value, now: requirement.exempt(tx, origin, name[0], now),
        lambda tx, origin, name, now: requirement.remove_exemption(tx, origin, name[0], now),
        near=lambda view, name: [(name, None)] if view.get(SsoExemption, *name) else [],
    ),
    Kind(
        SSO_REQUIREMENT,
        _sso_requirement,
        lambda tx, origin, name, value, now: requirement.put(
            tx, origin, requirement.parse(value), now
        ),
        lambda tx, origin, name, now: requirement.put(tx, origin, None, now),
        defaults=(requirement.OFF,),
    ),
    Kind(
        PUBLIC_PACKAGES,
        lambda view: [((), value)] if (value := public_packages.choice(view)) else [],
        lambda tx, origin, name, value, now: public_packages.put(tx, origin, value, now),
        lambda tx, origin, name, now: public_packages.put(tx, origin, REFUSE, now),
    ),
    Kind(
        "quota",
        _quotas,
        _put_quota,
        lambda tx, origin, name, now: quotas.remove(tx, origin, name[0], now),
    ),
    Kind(
        "reserved name",
        _reserved,
        lambda tx, origin, name, value, now: upstream_names.reserve(tx, origin, name[0], now),
        lambda tx, origin, name, now: upstream_names.release(tx, origin, name[0], now),
        near=lambda view, name: _reserved(view, *name),
    ),
    Kind(
        ALLOWED_NAME,
        _allowed_names,
        _put_allowed_name,
        lambda tx, origin, name, now: upstream_names.disallow(tx, origin, name[0], name[1], now),
        near=lambda view, name: _allowed_names(view, name[1]),
    ),
    Kind(
        upstream_items.UPSTREAM,
        upstream_items.list_current,
        lambda tx, origin, name, value, now: None,
        lambda tx, origin, name, now: upstreams.remove(tx, origin, name[0], now),
    ),
    Kind("rule", _rules, _put_rule, _remove_rule, near=lambda view, name: _rules(view, *name)),
    Kind(
        "policy",
        _policies,
        lambda tx, origin, name, value, now: policies.put(
            tx, origin, name[0], name[1], value, now, quiet=True
        ),
        lambda tx, origin, name, now: policies.delete(tx, origin, name[0], name[1], now),
        near=lambda view, name: _policies(view, *name),
    ),
    Kind(
        publisher_items.PUBLISHER,
        publisher_items.list_current,
        publisher_items.put,
        publisher_items.remove,
        near=lambda view, name: publisher_items.list_current(view, *name[:2]),
    ),
    _publishing("secret_scan", None),
    _publishing("approvals", 0),
    _publishing("secret_scan_ignore", []),
    _publishing("require_ci_mapping", False),
    replace(
        _publishing("immutable_releases", True),
        there=_mutable_organizations,
        remove=None,
    ),
    _publishing("approvals", 0, of_package=True),
    _publishing("secret_scan_ignore", [], of_package=True),
    _publishing("require_ci_mapping", False, of_package=True),
    Kind(
        kind_of("trusted_only", of_package=True),
        _trusted_only,
        _put_trusted_only,
        lambda tx, origin, name, now: _put_trusted_only(tx, origin, name, False, now),
        defaults=(False,),
        near=lambda view, name: (
            [(name, True)] if publishing_rules.trusted_only(view, *name) else []
        ),
    ),
    _retention(of_package=True),
    _retention(),
    Kind(ACCEPTED_ADVISORY, _acceptances, _accept, _revoke_acceptance),
    Kind(
        webhooks_items.HOOK,
        webhooks_items.list_current,
        lambda tx, origin, name, value, now: None,
        webhooks_items.remove,
    ),
    Kind(
        "source",
        lambda view: (((row.location,), row.url) for row in view.scan(AllowedSource)),
        lambda tx, origin, name, value, now: sources.allow(tx, origin, value, now),
        lambda tx, origin, name, now: sources.disallow(tx, origin, name[0], now),
    ),
    Kind(
        "notice",
        _notice,
        _put_notice,
        lambda tx, origin, _, now: announcements.clear(tx, origin, now),
    ),
)
"""In apply order: each kind follows the kinds that it depends on."""
