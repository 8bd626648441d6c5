"""Publishing protections: approvals, secret scan, trusted publishers, immutable releases."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.accounts import organizations, pending_members, permissions
from hexhub.domain.accounts.approvals_eligibility import approvers, still_valid, warn_of_lockout
from hexhub.domain.catalog import packages
from hexhub.domain.core import audit
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.governance import governing_organization
from hexhub.errors import Errors, Forbidden, Invalid, NotFound
from hexhub.formats.text.spelling import one_of, suggestion
from hexhub.schema import PUBLIC, Package, PublishingRules

SECRET_SCANS = ("warn", "block", "off")
_BY_STRICTNESS = ("off", "warn", "block")
APPROVALS = (0, 1, 2)
PATTERNS_MAX = 100
PATTERN_LENGTH_MAX = 500


def get_rules(view: View, repository: str, package: str = "") -> PublishingRules:
    """Return the rules set on exactly this repository or package, or the defaults."""
    found = view.get(PublishingRules, repository, package)
    return found or PublishingRules(repository=repository, package=package)


def find(view: View, organization: str) -> PublishingRules:
    """The rules of an organization. Raises NotFound."""
    return get_rules(view, organizations.find(view, organization).name)


def inherited(view: View, repository: str, package: str) -> PublishingRules:
    """Return the rules of the package's governing organization, or the defaults."""
    return get_rules(view, governing_organization(view, repository, package) or repository)


def _applicable(view: View, repository: str, package: str) -> tuple[PublishingRules, ...]:
    return inherited(view, repository, package), get_rules(view, repository, package)


def secret_scan(
    view: View, repository: str, package: str, default: str, owner: str | None = None
) -> str:
    """Return the governing organization's secret scan mode, or else the hub's default.

    `owner` is the organization that is to own a new public package.
    """
    rules = get_rules(view, owner) if owner else inherited(view, repository, package)
    mode = rules.secret_scan or default
    # Any user can create an organization, so none may weaken the scan of the public repository.
    return max(mode, default, key=_BY_STRICTNESS.index) if repository == PUBLIC else mode


def secret_scan_ignore(view: View, repository: str, package: str) -> tuple[str, ...]:
    """The glob patterns that the organization and the package exempt from the secret scan."""
    both = _applicable(view, repository, package)
    return tuple(pattern for rules in both for pattern in rules.secret_scan_ignore)


def parse_patterns(typed: str) -> list[str]:
    """Split a form's text area into glob patterns."""
    return [line.strip() for line in typed.splitlines() if line.strip()]


def _valid_patterns(given: object) -> tuple[str, ...]:
    if (
        isinstance(given, list | tuple)
        and len(given) <= PATTERNS_MAX
        and all(
            isinstance(each, str) and 0 < len(each) <= PATTERN_LENGTH_MAX and each.isprintable()
            for each in given
        )
    ):
        return tuple(given)
    limits = f"{PATTERNS_MAX} glob patterns of 1 to {PATTERN_LENGTH_MAX} characters"
    raise Invalid({"secret_scan_ignore": f"must be a list of at most {limits}"})


def approvals(view: View, repository: str, package: str) -> int:
    """The approvals that a release needs: the higher of the package's and organization's number."""
    if repository == PUBLIC and view.get(Package, repository, package) is None:
        return 0  # The package has no owner yet who could approve.
    return max(rules.approvals for rules in _applicable(view, repository, package))


def requires_ci_mapping(view: View, repository: str, package: str) -> bool:
    """Whether the package or its organization requires that a CI run's starter is identified."""
    return any(rules.require_ci_mapping for rules in _applicable(view, repository, package))


def trusted_only(view: View, repository: str, package: str) -> bool:
    """Whether only trusted publishers may publish under this name, even if it has no release."""
    row = view.get(Package, repository, package)
    return (row is not None and row.trusted_only) or get_rules(
        view, repository, package
    ).trusted_only


def set_trusted_only(
    tx: Transaction, repository: str, package: str, only: bool, now: datetime
) -> None:
    """Store the restriction on the package, or in its rules until the package exists."""
    row = tx.get(Package, repository, package)
    if row is not None:
        tx.put(packages.with_changes(row, now, trusted_only=only))
    rules = get_rules(tx, repository, package)
    _store(tx, msgspec.structs.replace(rules, trusted_only=only and row is None))


def change(
    tx: Transaction,
    origin: Origin,
    repository: str,
    package: str,
    given: Mapping[str, object],
    now: datetime,
    *,
    expected: bool = False,
) -> PublishingRules:
    """Change the given rules of an organization, or of a package.

    Lowering the number of approvals must itself be approved; `agreed` collects the votes. With
    `expected`, the package need not exist yet. Raises NotFound, Forbidden, Invalid.
    """
    if not origin.operator and package:
        permissions.require_owner(tx, origin.actor, repository, package, "full")
    elif not origin.operator:
        permissions.require_access(tx, origin.actor, repository, "admin")
    pending = expected and bool(package) and tx.get(Package, repository, package) is None
    rules = get_rules(tx, repository, package) if pending else _existing(tx, repository, package)
    known = tuple(serialize(rules))
    errors: dict[str, str | Errors] = {
        key[:100]: f"is unknown{suggestion(key, known)}"
        for key in given
        if key not in (*known, "lowering")
    }
    mode = given.get("secret_scan")
    if mode is not None and mode not in SECRET_SCANS:
        errors["secret_scan"] = one_of(SECRET_SCANS)
    wanted = given.get("approvals", rules.approvals)
    if not isinstance(wanted, int) or isinstance(wanted, bool) or wanted not in APPROVALS:
        errors["approvals"] = one_of(map(str, APPROVALS))
    elif (
        wanted > rules.approvals
        and not pending
        and possible_approvers(tx, repository, package) < wanted
    ):
        errors["approvals"] = "not enough approvers: add an administrator or a full owner"
    mapping = given.get("require_ci_mapping", rules.require_ci_mapping)
    if not isinstance(mapping, bool):
        errors["require_ci_mapping"] = "must be true or false"
    elif rules.require_ci_mapping and not mapping and not origin.operator:
        # Otherwise an approver could lift it for their own run.
        errors["require_ci_mapping"] = "only a hub administrator can turn it off, with the CLI"
    immutable = given.get("immutable_releases", rules.immutable_releases)
    if not isinstance(immutable, bool):
        errors["immutable_releases"] = "must be true or false"
    if errors:
        raise Invalid(errors)
    changed = msgspec.structs.replace(
        rules,
        secret_scan=given.get("secret_scan", rules.secret_scan),
        require_ci_mapping=mapping,
        immutable_releases=immutable,
        secret_scan_ignore=_valid_patterns(
            given.get("secret_scan_ignore", rules.secret_scan_ignore)
        ),
    )
    if "approvals" in given:
        changed = _with_approvals(tx, changed, origin, int(str(wanted)))
    if changed.approvals > rules.approvals:
        # hub.yaml may precede the package, and the accounts of its administrators.
        has_spare = expected and possible_approvers(tx, repository, package) > changed.approvals
        if not (pending or has_spare):
            warn_of_lockout(tx, repository, package)
    if changed != rules:
        _save_change(tx, origin, rules, changed, now)
    return changed


def retain_inherited(tx: Transaction, origin: Origin, package: Package, now: datetime) -> None:
    """Copy to a package the inherited rules that one administrator cannot lower alone.

    Call this before the package leaves its organization, so that leaving bypasses no vote.
    """
    parent, own = _applicable(tx, package.repository, package.name)
    mapping = own.require_ci_mapping or parent.require_ci_mapping
    changed = msgspec.structs.replace(own, require_ci_mapping=mapping)
    if parent.approvals > own.approvals:
        changed = _with_approvals(tx, changed, origin, parent.approvals)
    if changed != own:
        _save_change(tx, origin, own, changed, now)


def _save_change(
    tx: Transaction, origin: Origin, old: PublishingRules, rules: PublishingRules, now: datetime
) -> None:
    _store(tx, rules)
    params = {"repository": rules.repository, "package": rules.package or None, **serialize(rules)}
    params["changed"] = [name for name, value in serialize(old).items() if params[name] != value]
    organization = governing_organization(tx, rules.repository, rules.package)
    audit.record(tx, origin, "publishing.change", params, now, organization=organization)


def possible_approvers(view: View, repository: str, package: str) -> int:
    """Count the eligible approvers, including pending administrators."""
    organization = governing_organization(view, repository, package)
    expected = pending_members.all_of(view, organization) if organization else ()
    later = sum(row.role == "admin" for row in expected)
    return len(approvers(view, repository, package)) + later


def parse_approvals(typed: str) -> object:
    """Parse a typed number of approvals. Other input is returned for `change` to reject."""
    return int(typed) if typed.isascii() and typed.isdigit() and len(typed) < 3 else typed


def has_private_rules(view: View, repository: str, package: str) -> bool:
    """Whether a private package has rules. They outlive its last release and stay editable."""
    return repository != PUBLIC and view.get(PublishingRules, repository, package) is not None


def _existing(view: View, repository: str, package: str) -> PublishingRules:
    if not package:
        return find(view, repository)
    if not (view.get(Package, repository, package) or has_private_rules(view, repository, package)):
        raise NotFound
    return get_rules(view, repository, package)


def _with_approvals(
    view: View, rules: PublishingRules, origin: Origin, wanted: int
) -> PublishingRules:
    """Set the number of approvals, or add the caller's vote to lower it."""
    if wanted < rules.approvals and not origin.operator:
        user = origin.actor.user
        if user is None:
            raise Forbidden("only a user can lower the number of approvals")
        others = rules.agreed if rules.lower_to == wanted else ()
        others = still_valid(view, rules.repository, rules.package, others)
        agreed = tuple(dict.fromkeys((*others, user.username)))
        if len(agreed) <= rules.approvals:
            return msgspec.structs.replace(rules, lower_to=wanted, agreed=agreed)
    return msgspec.structs.replace(rules, approvals=wanted, lower_to=None, agreed=())


def _store(tx: Transaction, rules: PublishingRules) -> None:
    """Write the rules. Default rules have no row."""
    repository, package = rules.repository, rules.package
    rules = msgspec.structs.replace(rules, preconfigured=False)
    if rules == PublishingRules(repository=repository, package=package):
        tx.delete(rules)
    else:
        unowned = repository == PUBLIC and tx.get(Package, repository, package) is None
        tx.put(msgspec.structs.replace(rules, preconfigured=unowned))


def serialize(rules: PublishingRules) -> dict[str, object]:
    """Serialize rules in the format that `change` accepts. Two apply only to organizations."""
    found: dict[str, object] = {
        "approvals": rules.approvals,
        "secret_scan_ignore": list(rules.secret_scan_ignore),
        "require_ci_mapping": rules.require_ci_mapping,
    }
    if rules.package:
        return found
    return {
        "secret_scan": rules.secret_scan,
        **found,
        "immutable_releases": rules.immutable_releases,
    }


def serialize_with_votes(rules: PublishingRules) -> dict[str, object]:
    """Serialize rules with any pending vote to lower the number of approvals."""
    lowering = {
        "to": rules.lower_to,
        "agreed": list(rules.agreed),
        "needed": rules.approvals + 1,
    }
    return serialize(rules) | {"lowering": lowering if rules.lower_to is not None else None}
