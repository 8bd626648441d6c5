"""Rules that block releases in a repository.

The rules of `hexpm` apply to upstream releases, and an organization's rules to its own packages.
A vendor repository has only `deny` rules. `precedence` selects them, and `evaluation` applies them.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import TypeAlias

from cluster import Transaction, View
from hexhub.domain.auth import revocations
from hexhub.domain.core import audit, change_notices, typed_names
from hexhub.domain.core.audit import Origin
from hexhub.domain.rules import advisory_exemptions, license_rules
from hexhub.domain.rules.precedence import RuleSet
from hexhub.errors import Errors, Invalid, Malformed, NotFound
from hexhub.formats.advisories.advisory_ids import normalize_id
from hexhub.formats.configuration import rule_names
from hexhub.formats.configuration.durations import describe_duration, parse_duration
from hexhub.formats.configuration.rule_names import DESPITE_ADVISORY
from hexhub.formats.packages.version import Requirement
from hexhub.formats.repository.registry_values import (
    Severity,
)
from hexhub.formats.text import times
from hexhub.formats.text.control_characters import without_controls
from hexhub.schema import PUBLIC, NamedUpstream, Organization, Rule

PATTERN = re.compile(r"[A-Za-z0-9_*]{1,128}")
ID_WORDS_MAX = 10
REASON_LENGTH_MAX = 200
SEVERITIES = tuple(each.name.lower() for each in Severity)


@dataclass(frozen=True, slots=True)
class Verdict:
    """Whether a release is blocked, and by which rule. `until` is the end of a cooldown."""

    refused: bool
    rule: Rule | None = None
    why: str = "no rule matches"
    until: datetime | None = None
    is_assumed: bool = False
    """Whether the license of another release blocks it, because its own has not been read."""


ALLOWED = Verdict(False)

Blocked: TypeAlias = Mapping[str, Verdict]
"""The reason for each version that a registry omits."""


def for_repository(view: View, repository: str = PUBLIC) -> RuleSet:
    """The rules of a repository."""
    return RuleSet(view.scan(Rule, repository))


def list_all(view: View) -> list[Rule]:
    """The rules of every repository, by repository and id."""
    return list(view.scan(Rule))


def build_rule(
    kind: str,
    pattern: object,
    requirement: object,
    value: object,
    now: datetime,
    repository: str | None = None,
    reason: object = None,
    expires_on: object = None,
    allow_expired: bool = False,
) -> Rule:
    """Validate user input and build a rule. Raises Invalid with all errors.

    `pattern` may name the repository. `allow_expired` is for hub.yaml, which must still apply after
    a date in it has passed.
    """
    errors: dict[str, str | Errors] = {}
    kind = rule_names.stored_id(kind)
    repository, names = typed_names.split_package(str(pattern), repository, "pattern")
    if not isinstance(pattern, str) or not PATTERN.fullmatch(names):
        errors["pattern"] = (
            "must be a package's name or REPOSITORY/NAME, such as acme/core, with * for any characters"
        )
    if requirement is not None:
        try:
            Requirement.parse(str(requirement))
        except Malformed as error:
            errors["requirement"] = f"{error}. Write a range as '>= 1.0.0 and < 1.4.1'"
    stated = " ".join(without_controls(str(reason or "")).split())
    if len(stated) > REASON_LENGTH_MAX or not isinstance(reason, str | None):
        errors["reason"] = f"must be text of at most {REASON_LENGTH_MAX} characters"
    normalized: str | None = None
    try:
        normalized = _value(kind, value)
    except Invalid as error:
        errors.update(error.errors)
    day = None
    if kind == DESPITE_ADVISORY:
        normalized, earliest = normalize_id(str(value or "")), None if allow_expired else now
        day, problems = advisory_exemptions.validate(normalized, expires_on, earliest)
        errors |= problems | ({} if stated else {"reason": "is required to exempt an advisory"})
    elif expires_on:  # ignoring it would make a temporary rule permanent
        errors["expires_on"] = f"applies only to {DESPITE_ADVISORY} rules"
    if errors:
        raise Invalid(errors)
    if kind not in rule_names.NAMED:
        requirement = None
    needed = str(requirement) if requirement is not None else None
    id = " ".join(filter(None, (kind, normalized if day else None, names, needed)))
    if kind == license_rules.KIND:
        # Several license rules can share a pattern, so the ID includes the license.
        id = f"{kind} {normalized}" + (f" of {names}" if names != "*" else "")
    return Rule(
        repository=repository or PUBLIC,
        id=id,
        kind=kind,
        pattern=names,
        requirement=needed,
        value=normalized,
        reason=stated or None,
        expires_on=day,
        created_at=now,
    )


def _value(kind: str, value: object) -> str | None:
    """Validate and normalize `Rule.value` for a kind of rule."""
    if kind in (*rule_names.NAMED, "retired"):
        return None
    match kind:
        case "cooldown":
            return str(_age_s(value))
        case "advisory":
            return _parse_severity(value)
        case license_rules.KIND:
            return license_rules.parse_value(value)
    narrow = f"{', '.join(rule_names.NARROW.values())} or {DESPITE_ADVISORY}"
    raise Invalid({"kind": f"must be allow, deny, cooldown, retired, advisory, license, {narrow}"})


def parse_rule(text: str, now: datetime, repository: str | None = None) -> Rule:
    """Parse a one-line rule. Raises Invalid.

    Examples: `deny left_pad < 1.4.0`, `cooldown 7d`, `advisory high acme_* # a reason`,
    `allow-despite-advisory CVE-2026-1 until 2027-01-31 cowlib # a reason`.
    """
    text, _, reason = text.partition(rule_names.REASON_SEPARATOR)
    kind, _, rest = text.strip().partition(" ")
    if rule_names.stored_id(kind) == license_rules.KIND:
        value_text, _, pattern = rest.partition(" of ")
        return build_rule(
            license_rules.KIND, pattern.strip() or "*", None, value_text, now, repository, reason
        )
    value = day = None
    if kind in ("cooldown", "advisory", DESPITE_ADVISORY):
        value, _, rest = rest.strip().partition(" ")
    if kind == DESPITE_ADVISORY:
        day, _, rest = rest.strip().removeprefix("until ").strip().partition(" ")
    pattern, _, requirement = rest.strip().partition(" ")
    if kind in rule_names.NAMED and not pattern:
        raise Invalid({"pattern": f"{kind} needs the name of a package"})
    needed = requirement.strip() or None
    return build_rule(
        kind, pattern or "*", needed, value, now, repository, reason, day, allow_expired=True
    )


def format_rule(rule: Rule) -> str:
    """Format a rule as the line that `parse_rule` accepts."""
    reason = rule_names.REASON_SEPARATOR + rule.reason if rule.reason else ""
    if rule.kind == license_rules.KIND:
        return rule.id + reason
    value = rule_names.format_age(rule.value) if rule.kind == "cooldown" else rule.value
    named = rule.pattern if rule.pattern != "*" or rule.kind in rule_names.NAMED else None
    until = rule.expires_on and f"until {rule.expires_on}"
    return " ".join(filter(None, (rule.kind, value, until, named, rule.requirement))) + reason


def _age_s(value: object) -> int:
    for unit, hours in (("h", 1), ("d", 24), ("w", 7 * 24), ("mo", 30 * 24)):
        count = parse_duration(str(value), unit, bare=None)
        if count is not None and count <= rule_names.AGE_MAX:
            return count * hours * 3600
    raise Invalid({"age": f"must be a duration {describe_duration('h', bare=None)}"})


def _parse_severity(value: object) -> str:
    if value not in SEVERITIES:
        raise Invalid({"severity": f"must be one of {', '.join(SEVERITIES)}"})
    return str(value)


def require_repository(view: View, repository: str) -> None:
    """Raise NotFound unless this is the public repository, an organization's or a vendor's."""
    if repository != PUBLIC and not (
        view.get(Organization, repository) or view.get(NamedUpstream, repository)
    ):
        raise NotFound(f"there is no repository {repository[:100]}")


def split_id(id: str, repository: str | None) -> tuple[str, str]:
    """Return the repository and ID of a rule such as `deny acme/core`. Raises Invalid."""
    words = id.split(" ", ID_WORDS_MAX)
    for at, word in enumerate(words):
        repository, words[at] = typed_names.split_package(word, repository, "id")
    return repository or PUBLIC, " ".join(words)


def suggest(view: View, id: str) -> list[str]:
    """Name the rules of any repository that resemble an ID. This reads every rule."""
    rules, id = list_all(view), rule_names.stored_id(id)
    # The shared first word would make any two short rules similar.
    rest = id.partition(" ")[2]
    close = {rest, *typed_names.similar(rest, (rule.id.partition(" ")[2] for rule in rules))}
    candidates = (rule.id for rule in rules if not rest or rule.id.partition(" ")[2] in close)
    likely = [id, *typed_names.similar(id, candidates)]
    found = [rule for each in likely for rule in rules if rule.id == each]
    return [
        f"'{rule_names.display_name(rule.id)}' of {rule.repository}"
        for rule in found[: typed_names.SUGGESTIONS_MAX]
    ]


def add(tx: Transaction, origin: Origin, rule: Rule, *, quiet: bool = False) -> Rule:
    """Add a rule; one of the same id is replaced. Raises NotFound for an unknown repository."""
    require_repository(tx, rule.repository)
    if tx.get(NamedUpstream, rule.repository) is not None and rule.kind != "deny":
        raise NotFound(f"{rule.repository} is a vendor repository, which has only deny rules")
    before, item = tx.get(Rule, rule.repository, rule.id), f"the rule '{rule.id}'"
    change_notices.note_replaced(tx, item, _describe, None if quiet else before, rule)
    tx.put(rule)
    if rule.kind not in rule_names.ALLOWING:
        revocations.mark_block(tx, rule.repository)
    _record(tx, origin, "rule.add", rule, before, rule.created_at)
    return rule


def remove(
    tx: Transaction, origin: Origin, id: str, now: datetime, repository: str = PUBLIC
) -> None:
    """Remove a rule. Raises NotFound."""
    rule = tx.get(Rule, repository, rule_names.stored_id(id))
    if rule is None:
        raise NotFound(f"{repository[:100]} has no rule '{rule_names.display_name(id[:300])}'")
    tx.delete(rule)
    if rule.kind in (*rule_names.ALLOWING, license_rules.KIND):  # it may have allowed a release
        revocations.mark_block(tx, repository)
    _record(tx, origin, "rule.remove", rule, rule, now)


def _describe(rule: Rule) -> list[str]:
    value = rule.value
    if rule.kind == "cooldown":
        value = times.describe_duration(int(value or 0))
    settings = {rule.kind: value, "reason": rule.reason, "last day": rule.expires_on}
    return [f"{name} {each}" for name, each in settings.items() if each]


def _record(
    tx: Transaction, origin: Origin, action: str, rule: Rule, before: Rule | None, now: datetime
) -> None:
    """An organization's log has the changes of its own rules, also by a hub administrator."""
    params = {"rule": rule.id, "repository": rule.repository, "value": rule.value}
    optional = {"reason": rule.reason, "expires_on": rule.expires_on}
    params |= {name: each for name, each in optional.items() if each}
    is_own = rule.by_organization or (before is not None and before.by_organization)
    audit.record(tx, origin, action, params, now, organization=rule.repository if is_own else None)


def serialize(rule: Rule) -> dict[str, object]:
    """Serialize a rule for the API and the CLI."""
    return {
        "repository": rule.repository,
        "id": rule.id,
        "kind": rule.kind,
        "pattern": rule.pattern,
        "requirement": rule.requirement,
        "value": rule.value,
        "reason": rule.reason,
        "expires_on": rule.expires_on,
        "added_by": "organization" if rule.by_organization else "hub",
        "created_at": rule.created_at,
    }
