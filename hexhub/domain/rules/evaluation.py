"""Turns the facts of a release and a repository's rules into a verdict.

Evaluation fails closed when data is missing or contradicted.

Only the two owners of facts call this module: `domain.catalog.hosted_verdicts` and
`mirror.releases.verdicts`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from hexhub.domain.rules import advisory_exemptions, license_rules
from hexhub.domain.rules.precedence import RuleSet
from hexhub.domain.rules.release_rules import ALLOWED, SEVERITIES, Verdict
from hexhub.formats.advisories.advisory_ids import alias_groups, normalize_id
from hexhub.formats.configuration import rule_names
from hexhub.formats.repository.registry_values import (
    Advisory,
    Contradiction,
    RegistryPackage,
    RegistryRelease,
    RetirementReason,
    Severity,
)
from hexhub.formats.text.control_characters import without_controls
from hexhub.formats.text.times import format_time
from hexhub.schema import Rule


def verdict(
    rules: RuleSet, name: str, version: str, package: RegistryPackage | None, now: datetime
) -> Verdict:
    """Decide whether a release is blocked. `package` is its registry entry, if available."""
    releases = package.releases if package and rules.needs_facts else ()
    release = next((each for each in releases if each.version == version), None)
    return _decide(rules, name, version, package, release, now)


def blocked(rules: RuleSet, package: RegistryPackage, now: datetime) -> dict[str, Verdict]:
    """Return the verdicts of a package's blocked releases, in the package's order."""
    found: dict[str, Verdict] = {}
    for release in package.releases if rules.rules else ():
        each = _decide(rules, package.name, release.version, package, release, now)
        if each.refused:
            found.setdefault(release.version, each)
    return found


def _decide(
    rules: RuleSet,
    name: str,
    version: str,
    package: RegistryPackage | None,
    release: RegistryRelease | None,
    now: datetime,
) -> Verdict:
    applicable = rules.applicable(name, version)
    exemptions = [each for each in applicable.exemptions if now < advisory_exemptions.expiry(each)]

    def evaluate(lifted: Sequence[Rule]) -> Verdict:
        left = (
            _without_exempted(lifted, package, release)
            if lifted and package and release
            else release
        )
        return _apply_automatic(applicable.automatic, package, left, now)

    found = evaluate(exemptions)
    # Credit the newest exemption without which the release would be blocked.
    needed = [] if found.refused else sorted(exemptions, key=lambda each: each.created_at)
    while needed and not evaluate(needed[:-1]).refused:
        needed.pop()
    named = applicable.deny or (needed[-1] if needed else applicable.grant)
    if named and not found.refused:
        found = Verdict(named is applicable.deny, named, rule_names.describe_match(named.id))
    if found.rule is None or found.rule.reason is None:
        return found
    return replace(found, why=rule_names.with_reason(found.why, found.rule.reason))


def _without_exempted(
    exemptions: Sequence[Rule], package: RegistryPackage, release: RegistryRelease
) -> RegistryRelease:
    """Remove the exempted advisories from a release, with their records in other databases."""
    listed, ids = package.advisories, {rule.value for rule in exemptions}
    named = {index: listed[index] for index in release.advisory_indexes if index < len(listed)}
    exempted = {
        advisory
        for group in alias_groups(list(named.values()))
        if any(normalize_id(id) in ids for each in group for id in (each.id, *each.aliases))
        for advisory in group
    }
    left = tuple(index for index in release.advisory_indexes if named.get(index) not in exempted)
    return replace(release, advisory_indexes=left)


def _apply_automatic(
    matching: Sequence[Rule],
    package: RegistryPackage | None,
    release: RegistryRelease | None,
    now: datetime,
) -> Verdict:
    if not matching:
        return ALLOWED
    if package is None or release is None:
        return Verdict(True, matching[0], "registry data for this release is unavailable")
    if Contradiction.UNLISTED in release.contradiction:
        return Verdict(True, matching[0], "the upstream's signed list no longer has this release")
    of_licenses = [rule for rule in matching if rule.kind == license_rules.KIND]
    verdicts = [
        _automatic(rule, package, release, now) for rule in matching if rule not in of_licenses
    ]
    if of_licenses:
        verdicts.append(_licenses(of_licenses, package, release))
    return max(
        (each for each in verdicts if each.refused),
        key=lambda each: each.until or datetime.max.replace(tzinfo=now.tzinfo),
        default=verdicts[-1] if of_licenses else ALLOWED,
    )


def _licenses(rules: list[Rule], package: RegistryPackage, release: RegistryRelease) -> Verdict:
    declared = package.licenses if release.licenses is None else release.licenses
    blocking, why = license_rules.evaluate(declared, rules)
    return Verdict(blocking is not None, blocking, why)


def _automatic(
    rule: Rule, package: RegistryPackage, release: RegistryRelease, now: datetime
) -> Verdict:
    match rule.kind:
        case "cooldown":
            return _cooldown(rule, release, now)
        case "retired":
            return _retired(rule, release)
        case "advisory":
            return _advisory(rule, package, release)
    return Verdict(True, rule, f"{rule.id} is not supported by this version of HexHub")


def _cooldown(rule: Rule, release: RegistryRelease, now: datetime) -> Verdict:
    if release.published_at is None:
        return Verdict(True, rule, "its publication time is unknown")
    remaining = datetime.max.replace(tzinfo=now.tzinfo) - release.published_at
    until = release.published_at + min(timedelta(seconds=int(rule.value or 0)), remaining)
    if now >= until:
        return ALLOWED
    age = rule_names.format_age(rule.value)
    why = f"it is less than {age} old; the cooldown lasts until {format_time(until)}"
    return Verdict(True, rule, why, until)


def _retired(rule: Rule, release: RegistryRelease) -> Verdict:
    if Contradiction.RETIREMENT in release.contradiction:
        why = "the upstream's signed list shows a retirement that its registry entry lacks"
        return Verdict(True, rule, why)
    if release.retired is None or release.retired.reason != RetirementReason.SECURITY:
        return ALLOWED
    return Verdict(True, rule, "it was retired for security")


def _advisory(rule: Rule, package: RegistryPackage, release: RegistryRelease) -> Verdict:
    for index in release.advisory_indexes:
        if index >= len(package.advisories):
            return Verdict(True, rule, "it has an advisory that the registry does not name")
        advisory = package.advisories[index]
        if _severity(advisory) >= SEVERITIES.index(rule.value or "none"):
            return Verdict(True, rule, f"it has the advisory {without_controls(advisory.id)}")
    if Contradiction.ADVISORY in release.contradiction:
        why = "the upstream's signed list shows an advisory that its registry entry lacks"
        return Verdict(True, rule, why)
    return ALLOWED


def _severity(advisory: Advisory) -> int:
    """An unknown severity counts as the highest."""
    if advisory.severity is None:
        return int(Severity.CRITICAL)
    return advisory.severity
