"""Rules that block releases in a repository.

The rules of `hexpm` apply to upstream releases, and an organization's rules to its own packages.
A vendor repository has only `deny` rules. `evaluation` applies them.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime
from fnmatch import fnmatchcase, translate
from typing import Any, TypeAlias

from cluster import Transaction, View
from hexhub.domain.core import audit, cluster_version, typed_names
from hexhub.domain.core.audit import Origin
from hexhub.domain.rules import license_rules
from hexhub.errors import Errors, Invalid, Malformed, NotFound
from hexhub.formats.configuration import rule_names
from hexhub.formats.packages.version import Requirement, Version
from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.registry_values import (
    Severity,
)
from hexhub.schema import PUBLIC, NamedUpstream, Organization, Rule

PATTERN = re.compile(r"[A-Za-z0-9_*]{1,128}")
ID_WORDS_MAX = 10
AGE = re.compile(r"([0-9]{1,5})(h|d|w|mo)")
HOURS = {"h": 1, "d": 24, "w": 24 * 7, "mo": 24 * 30}
SEVERITIES = tuple(each.name.lower() for each in Severity)


@dataclass(frozen=True, slots=True)
class Verdict:
    """Whether a release is blocked, and by which rule. `until` is the end of a cooldown."""

    refused: bool
    rule: Rule | None = None
    why: str = "no rule matches"
    until: datetime | None = None


ALLOWED = Verdict(False)

Blocked: TypeAlias = Mapping[str, Verdict]
"""The reason for each version that a registry omits."""


class RuleSet:
    """The rules of one repository."""

    def __init__(self, rules: Iterable[Rule]) -> None:
        self.rules = tuple(rules)
        self._named = [rule for rule in self.rules if rule.kind in ("allow", "deny")]
        self._automatic = [rule for rule in self.rules if rule.kind not in ("allow", "deny")]

    @property
    def asks_for_advisories(self) -> bool:
        """Whether a decision needs advisories."""
        return any(rule.kind == "advisory" for rule in self._automatic)

    @property
    def asks_for_licenses(self) -> bool:
        """Whether a decision needs a package's licenses, which the registry does not include."""
        return any(rule.kind == license_rules.KIND for rule in self._automatic)

    def needs_licenses(self, name: str, version: str) -> bool:
        """Whether a license rule applies to this release, and no `allow` or `deny` overrides it."""
        applies = any(rule.kind == license_rules.KIND for rule in self.automatic(name))
        return applies and not self.decisive(name, version)

    @property
    def needs_facts(self) -> bool:
        """Whether a decision needs more than name and version."""
        return bool(self._automatic)

    def automatic(self, name: str) -> list[Rule]:
        """Return the cooldown, retired, advisory and license rules that match a package."""
        return [rule for rule in self._automatic if _matches_name(rule, name)]

    def filter_index(self, path: str, entries: Mapping[str, bytes]) -> dict[str, bytes]:
        """Remove denied releases from the per-package entries of `names` or `versions`.

        These lists have neither dates nor reasons, so the other rules do not apply to them.
        """
        denying = [translate(rule.pattern) for rule in self.rules if rule.kind == "deny"]
        if not denying:
            return dict(entries)
        concerned = re.compile("|".join(denying), re.IGNORECASE).match
        filtered = {}
        for name, entry in entries.items():
            left: bytes | None = entry
            if concerned(name):
                left = (
                    self._filter_names(name, entry)
                    if path == "names"
                    else self._filter_versions(entry)
                )
            if left is not None:
                filtered[name] = left
        return filtered

    def _filter_names(self, name: str, entry: bytes) -> bytes | None:
        return None if self.denies_package(name) else entry

    def denies_package(self, name: str) -> bool:
        """Whether a `deny` rule blocks every release of a package."""
        rules = [rule for rule in self._named if _matches_name(rule, name)]
        whole = max((rule for rule in rules if rule.requirement is None), key=_rank, default=None)
        some = any(rule.kind == "allow" and rule.requirement is not None for rule in rules)
        return whole is not None and whole.kind == "deny" and not some

    def _filter_versions(self, entry: bytes) -> bytes | None:
        (listed,) = wire.decode_versions(wire.join([entry], PUBLIC)).packages
        keep = [
            i
            for i, version in enumerate(listed.versions)
            if (rule := self.decisive(listed.name, version)) is None or rule.kind != "deny"
        ]
        if not keep:
            return None
        if len(keep) == len(listed.versions):
            return entry
        positions = {old: new for new, old in enumerate(keep)}
        return wire.versions_chunk(
            wire.VersionsEntry(
                listed.name,
                tuple(listed.versions[i] for i in keep),
                tuple(positions[i] for i in listed.retired if i in positions),
                tuple(positions[i] for i in listed.with_advisories if i in positions),
            )
        )

    def decisive(self, name: str, version: str) -> Rule | None:
        """Return the most specific matching `allow` or `deny` rule."""
        matching = [rule for rule in self._named if matches(rule, name, version)]
        return max(matching, key=_rank, default=None)

    def denying_any_version(self, name: str) -> list[Rule]:
        """Return a package's `deny` rules that no `allow` rule for all versions overrides."""
        rules = [rule for rule in self._named if _matches_name(rule, name)]
        grants = [rule for rule in rules if rule.kind == "allow" and rule.requirement is None]
        return [
            rule
            for rule in rules
            if rule.kind == "deny" and all(_rank(rule) > _rank(grant) for grant in grants)
        ]


def _rank(rule: Rule) -> tuple[bool, bool, int, bool]:
    """Rank a rule by specificity. `deny` wins a tie."""
    exact = "*" not in rule.pattern
    letters = len(rule.pattern.replace("*", ""))
    return exact, rule.requirement is not None, letters, rule.kind == "deny"


def is_grant(rule: Rule) -> bool:
    """Whether a rule allows releases or a license, instead of blocking them."""
    return rule.kind == "allow" or (rule.value or "").startswith("allow ")


def names_exactly(rule: Rule, name: str) -> bool:
    """Whether a rule's pattern matches a name in its letter case."""
    return fnmatchcase(name, rule.pattern)


def _matches_name(rule: Rule, name: str) -> bool:
    """A block ignores case. A grant must not, or it would cover a package that imitates a name."""
    if is_grant(rule):
        return names_exactly(rule, name)
    return fnmatchcase(name.lower(), rule.pattern.lower())


def matches(rule: Rule, name: str, version: str) -> bool:
    """Whether a rule's pattern and requirement select a release."""
    if not _matches_name(rule, name):
        return False
    if rule.requirement is None:
        return True
    try:
        return Requirement.parse(rule.requirement).matches(Version.parse(version))
    except Malformed:
        # for a version that cannot be compared a deny applies and an allow does not
        return rule.kind == "deny"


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
) -> Rule:
    """Validate user input and build a rule. `pattern` may name the repository. Raises Invalid with all errors."""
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
    normalized: str | None = None
    try:
        normalized = _value(kind, value)
    except Invalid as error:
        errors.update(error.errors)
    if errors:
        raise Invalid(errors)
    if kind not in ("allow", "deny"):
        requirement = None
    needed = str(requirement) if requirement is not None else None
    id = " ".join([kind, names, *([needed] if needed else [])])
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
        created_at=now,
    )


def _value(kind: str, value: object) -> str | None:
    """Validate and normalize `Rule.value` for a kind of rule."""
    match kind:
        case "allow" | "deny" | "retired":
            return None
        case "cooldown":
            return str(_age_s(value))
        case "advisory":
            return _parse_severity(value)
        case license_rules.KIND:
            return license_rules.parse_value(value)
    raise Invalid({"kind": "must be allow, deny, cooldown, retired, advisory or license"})


def parse_rule(text: str, now: datetime, repository: str | None = None) -> Rule:
    """Parse a one-line rule. Raises Invalid.

    Examples: `deny left_pad < 1.4.0`, `cooldown 7d`, `advisory high acme_*`.
    """
    kind, _, rest = text.strip().partition(" ")
    if rule_names.stored_id(kind) == license_rules.KIND:
        value_text, _, pattern = rest.partition(" of ")
        return build_rule(
            license_rules.KIND, pattern.strip() or "*", None, value_text, now, repository
        )
    value = None
    if kind in ("cooldown", "advisory"):
        value, _, rest = rest.strip().partition(" ")
    pattern, _, requirement = rest.strip().partition(" ")
    if kind in ("allow", "deny") and not pattern:
        raise Invalid({"pattern": f"{kind} needs the name of a package"})
    return build_rule(kind, pattern or "*", requirement.strip() or None, value, now, repository)


def format_rule(rule: Rule) -> str:
    """Format a rule as the line that `parse_rule` accepts."""
    if rule.kind == license_rules.KIND:
        return rule.id
    value = rule_names.format_age(rule.value) if rule.kind == "cooldown" else rule.value
    named = rule.pattern if rule.pattern != "*" or rule.kind in ("allow", "deny") else None
    return " ".join(filter(None, (rule.kind, value, named, rule.requirement)))


def _age_s(value: object) -> int:
    match = AGE.fullmatch(str(value))
    if match is None:
        raise Invalid({"age": "must be a duration such as 12h, 7d, 2w or 1mo"})
    return int(match[1]) * HOURS[match[2]] * 3600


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


def add(tx: Transaction, origin: Origin, rule: Rule) -> Rule:
    """Add a rule; one of the same id is replaced. Raises NotFound for an unknown repository."""
    require_repository(tx, rule.repository)
    if tx.get(NamedUpstream, rule.repository) is not None:
        if rule.kind != "deny":
            raise NotFound(f"{rule.repository} is a vendor repository, which has only deny rules")
        cluster_version.require(tx, "0.7.0", "rules for a vendor repository")
    if rule.kind == license_rules.KIND:
        cluster_version.require_after_first_release(tx, "license rules")
    tx.put(rule)
    audit.record(tx, origin, "rule.add", _audit_params(rule), rule.created_at)
    return rule


def remove(
    tx: Transaction, origin: Origin, id: str, now: datetime, repository: str = PUBLIC
) -> None:
    """Remove a rule. Raises NotFound."""
    rule = tx.get(Rule, repository, rule_names.stored_id(id))
    if rule is None:
        raise NotFound(f"{repository[:100]} has no rule '{rule_names.display_name(id[:300])}'")
    tx.delete(rule)
    audit.record(tx, origin, "rule.remove", _audit_params(rule), now)


def _audit_params(rule: Rule) -> dict[str, Any]:
    return {"rule": rule.id, "repository": rule.repository, "value": rule.value}
