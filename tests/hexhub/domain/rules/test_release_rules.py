"""Rule precedence, and failing closed when release data is missing."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from hexhub.domain.rules import evaluation, release_rules
from hexhub.domain.rules.precedence import RuleSet
from hexhub.errors import Invalid
from hexhub.formats.repository import registry as wire
from hexhub.schema import Rule
from hexhub.services.repositories.list_filter import remove_denied

NOW = datetime(2026, 5, 1, tzinfo=UTC)
YOUNG, OLD = timedelta(days=2), timedelta(days=200)


def rule(text: str, value: str | None = None) -> Rule:
    """A rule as `KIND PATTERN [REQUIREMENT]`."""
    kind, pattern, *requirement = text.split(" ", 2)
    return release_rules.build_rule(
        kind, pattern, requirement[0] if requirement else None, value, NOW
    )


COOLDOWN = rule("cooldown *", "7d")
RETIRED = rule("retired *")
ADVISORY = rule("advisory *", "high")


def package(
    *,
    age: timedelta | None = OLD,
    retired: int | None = None,
    severity: int | None = -1,
) -> wire.RegistryPackage:
    """`pine` with the release 1.0.0; `severity` -1 for no advisory."""
    advised = severity != -1
    release = wire.RegistryRelease(
        "1.0.0",
        bytes(32),
        bytes(32),
        retired=wire.Retired(retired) if retired is not None else None,
        advisory_indexes=(0,) if advised else (),
        published_at=NOW - age if age is not None else None,
    )
    advisory = wire.Advisory("GHSA-1", "bad", "https://a", "https://b", severity)
    return wire.RegistryPackage("pine", "hexpm", (release,), (advisory,) if advised else ())


def refused(*rules: Rule, of: wire.RegistryPackage | None = None, version: str = "1.0.0") -> bool:
    return evaluation.verdict(RuleSet(rules), "pine", version, of or package(), NOW).refused


def test_an_empty_rule_set_blocks_nothing() -> None:
    assert not evaluation.verdict(RuleSet(()), "pine", "1.0.0", None, NOW).refused


@pytest.mark.parametrize(
    ("rules", "is_refused"),
    [
        (["deny pine"], True),
        (["deny p*"], True),
        (["deny oak"], False),
        (["deny pine < 1.1.0"], True),
        (["deny pine > 1.1.0"], False),
        (["deny *", "allow pine"], False),
        (["deny *", "allow oak"], True),
        (["deny pine", "allow *"], True),
        (["deny pine", "allow pine"], True),
        (["deny pine", "allow pine == 1.0.0"], False),
        (["deny pine == 1.0.0", "allow pine == 1.0.0"], True),
        (["deny pi*", "allow p*"], True),
        (["deny p*", "allow pi*"], False),
        (["allow pine"], False),
    ],
)
def test_the_most_specific_allow_or_deny_rule_wins(rules: list[str], is_refused: bool) -> None:
    created = [rule(text) for text in rules]
    assert refused(*created) is is_refused
    assert refused(*reversed(created)) is is_refused


@pytest.mark.parametrize(
    ("rules", "of", "is_refused"),
    [
        ([COOLDOWN], package(age=YOUNG), True),
        ([COOLDOWN], package(age=OLD), False),
        ([COOLDOWN], package(age=timedelta(days=7)), False),
        ([COOLDOWN], package(age=None), True),
        ([RETIRED], package(retired=wire.RetirementReason.SECURITY), True),
        ([RETIRED], package(retired=wire.RetirementReason.DEPRECATED), False),
        ([RETIRED], package(), False),
        ([ADVISORY], package(severity=wire.Severity.HIGH), True),
        ([ADVISORY], package(severity=wire.Severity.CRITICAL), True),
        ([ADVISORY], package(severity=wire.Severity.LOW), False),
        ([ADVISORY], package(severity=None), True),
        ([ADVISORY], package(), False),
        ([COOLDOWN, RETIRED], package(age=OLD, retired=wire.RetirementReason.SECURITY), True),
        ([rule("cooldown oak*", "7d")], package(age=YOUNG), False),
    ],
)
def test_cooldown_retirement_and_advisory_rules_block_matching_releases(
    rules: list[Rule], of: wire.RegistryPackage, is_refused: bool
) -> None:
    assert refused(*rules, of=of) is is_refused


@pytest.mark.parametrize("automatic", [COOLDOWN, RETIRED, ADVISORY], ids=lambda each: each.kind)
def test_a_release_without_registry_data_is_blocked(automatic: Rule) -> None:
    rules = RuleSet([automatic])
    assert rules.needs_facts
    assert evaluation.verdict(rules, "pine", "1.0.0", None, NOW).refused
    assert evaluation.verdict(rules, "pine", "9.9.9", package(), NOW).refused


def test_a_matching_allow_rule_overrides_a_cooldown() -> None:
    young = package(age=YOUNG)
    assert refused(COOLDOWN, of=young)
    assert not refused(COOLDOWN, rule("allow pine == 1.0.0"), of=young)
    assert refused(COOLDOWN, rule("allow pine == 2.0.0"), of=young)


def test_an_unknown_rule_kind_blocks_the_release() -> None:
    unknown = Rule(repository="hexpm", id="later *", kind="later", created_at=NOW)
    assert refused(unknown)


def test_a_cooldown_verdict_includes_its_expiry() -> None:
    verdict = evaluation.verdict(RuleSet([COOLDOWN]), "pine", "1.0.0", package(age=YOUNG), NOW)
    assert verdict.until == NOW + timedelta(days=5)


def test_longest_cooldown_does_not_overflow() -> None:
    assert evaluation.verdict(
        RuleSet([rule("cooldown *", "99999mo")]), "pine", "1.0.0", package(), NOW
    ).refused


@pytest.mark.parametrize(
    ("kind", "pattern", "requirement", "value"),
    [
        ("cooldown", "*", None, "7 days"),
        ("cooldown", "*", None, None),
        ("advisory", "*", None, "terrible"),
        ("deny", "no such name!", None, None),
        ("deny", "pine", "not a requirement", None),
        ("forbid", "pine", None, None),
    ],
)
def test_an_invalid_rule_is_rejected(
    kind: str, pattern: str, requirement: str | None, value: str | None
) -> None:
    with pytest.raises(Invalid):
        release_rules.build_rule(kind, pattern, requirement, value, NOW)


def test_filtered_lists_omit_denied_releases_and_adjust_their_indexes() -> None:
    entries = {
        "oak": wire.versions_chunk(wire.VersionsEntry("oak", ("1.0.0",))),
        "pine": wire.versions_chunk(
            wire.VersionsEntry("pine", ("1.0.0", "1.1.0", "2.0.0"), (0, 2), (1,))
        ),
    }
    rules = RuleSet([rule("deny oak"), rule("deny pine < 1.1.0")])
    thinned = remove_denied(rules, "versions", entries)
    assert list(thinned) == ["pine"]
    (pine,) = wire.decode_versions(wire.join(thinned.values(), "hexpm")).packages
    assert pine == wire.VersionsEntry("pine", ("1.1.0", "2.0.0"), (1,), (0,))
    names = {name: wire.names_chunk(wire.NamesEntry(name)) for name in entries}
    assert list(remove_denied(rules, "names", names)) == ["pine"]
