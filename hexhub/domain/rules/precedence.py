"""Selects the rules that apply to a release. Nothing else compares one rule with another.

The most specific `deny` rule blocks a release, unless a more specific grant lifts it. A plain
`allow` also lifts the automatic rules: cooldown, retired, advisory and license.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase

from hexhub.domain.rules import license_rules
from hexhub.errors import Malformed
from hexhub.formats.configuration.rule_names import (
    ALLOWING,
    DESPITE_ADVISORY,
    DESPITE_COOLDOWN,
    DESPITE_DENY,
    NAMED,
)
from hexhub.formats.packages.version import Requirement, Version
from hexhub.schema import Rule


@dataclass(frozen=True, slots=True)
class Applicable:
    """The rules that remain for a release after precedence."""

    deny: Rule | None = None
    automatic: Sequence[Rule] = ()
    """These need the release's facts. Any of them can block it."""
    grant: Rule | None = None
    exemptions: Sequence[Rule] = ()
    """Each exempts one advisory, and may have expired."""


class RuleSet:
    """The rules of one repository."""

    def __init__(self, rules: Iterable[Rule]) -> None:
        self.rules = tuple(rules)
        kinds = {rule.kind for rule in self.rules}
        self.needs_facts = not kinds.issubset(NAMED)
        """Whether a decision may need more than name and version."""
        self.asks_for_advisories = "advisory" in kinds
        self.asks_for_licenses = license_rules.KIND in kinds
        # An allowlist has a rule for each package, which a request must not scan.
        self._patterns = [rule for rule in self.rules if "*" in rule.pattern]
        self._by_name: dict[str, list[Rule]] = {}
        for rule in self.rules:
            if "*" not in rule.pattern:
                self._by_name.setdefault(rule.pattern.lower(), []).append(rule)

    def applicable(self, name: str, version: str) -> Applicable:
        """Return the rules that decide about a release."""
        return _select([each for each in self._of_package(name) if _matches_version(each, version)])

    def needs_licenses(self, name: str, version: str) -> bool:
        """Whether a license rule applies to a release."""
        return self.asks_for_licenses and any(
            rule.kind == license_rules.KIND for rule in self.applicable(name, version).automatic
        )

    def denying_package(self, name: str) -> Rule | None:
        """Return the `deny` rule that blocks every version of a package."""
        rules = self._of_package(name)
        return _select([each for each in rules if is_grant(each) or not each.requirement]).deny

    def denying_any_version(self, name: str) -> list[Rule]:
        """Return a package's `deny` rules that no grant for all versions lifts."""
        rules = self._of_package(name)
        grants = [each for each in rules if each.kind in ALLOWING and not each.requirement]
        return [each for each in rules if each.kind == "deny" and _select([each, *grants]).deny]

    def _of_package(self, name: str) -> list[Rule]:
        candidates = (*self._patterns, *self._by_name.get(name.lower(), ()))
        return [rule for rule in candidates if _matches_name(rule, name)]


def _select(matching: Sequence[Rule]) -> Applicable:
    best: dict[str, Rule] = {}
    for rule in sorted(matching, key=_rank, reverse=True):
        best.setdefault(rule.kind, rule)
    deny = best.get("deny")

    def overrides_deny(kind: str) -> bool:
        return kind in best and (deny is None or _rank(best[kind]) > _rank(deny))

    if overrides_deny("allow"):
        return Applicable(grant=best["allow"])
    if deny is not None and not overrides_deny(DESPITE_DENY):
        return Applicable(deny)
    lifted = (*NAMED, "cooldown") if DESPITE_COOLDOWN in best else NAMED
    automatic = [rule for rule in matching if rule.kind not in lifted]
    grant = best.get(DESPITE_COOLDOWN) or best.get(DESPITE_DENY)
    exemptions = [rule for rule in matching if rule.kind == DESPITE_ADVISORY]
    return Applicable(None, automatic, grant, exemptions)


def _rank(rule: Rule) -> tuple[bool, bool, int]:
    """Rank a rule by specificity."""
    letters = len(rule.pattern.replace("*", ""))
    return "*" not in rule.pattern, rule.requirement is not None, letters


def is_general(rule: Rule) -> bool:
    """Whether a rule matches every package."""
    return not rule.pattern.strip("*")


def is_grant(rule: Rule) -> bool:
    """Whether a rule allows releases or a license, instead of blocking them."""
    return rule.kind in ALLOWING or (rule.value or "").startswith("allow ")


def matches(rule: Rule, name: str, version: str) -> bool:
    """Whether a rule's pattern and requirement select a release."""
    return _matches_name(rule, name) and _matches_version(rule, version)


def _matches_name(rule: Rule, name: str) -> bool:
    """A block ignores case. A grant must not, or it would cover a package that imitates a name."""
    if is_grant(rule):
        return fnmatchcase(name, rule.pattern)
    return fnmatchcase(name.lower(), rule.pattern.lower())


def _matches_version(rule: Rule, version: str) -> bool:
    if rule.requirement is None or rule.kind not in NAMED:
        return True
    try:
        return Requirement.parse(rule.requirement).matches(Version.parse(version))
    except Malformed:  # a version that cannot be compared is denied, and never allowed
        return rule.kind == "deny"
