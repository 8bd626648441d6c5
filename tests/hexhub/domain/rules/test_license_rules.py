"""License rules for expressions, and for missing and unknown licenses."""

from __future__ import annotations

import random
from datetime import UTC, datetime

import pytest

from hexhub.domain.rules import evaluation, release_rules
from hexhub.domain.rules.precedence import RuleSet
from hexhub.domain.rules.release_rules import Verdict
from hexhub.errors import Invalid
from hexhub.formats.repository import registry as wire
from hexhub.schema import Rule

NOW = datetime(2026, 5, 1, tzinfo=UTC)


def rule(value: str, pattern: str = "*") -> Rule:
    return release_rules.build_rule("licence", pattern, None, value, NOW)


def verdict(licenses: tuple[str, ...] | None, *rules: Rule) -> Verdict:
    release = wire.RegistryRelease("1.0.0", bytes(32), bytes(32))
    package = wire.RegistryPackage("pine", "hexpm", (release,), licenses=licenses)
    return evaluation.verdict(RuleSet(rules), "pine", "1.0.0", package, NOW)


@pytest.mark.parametrize(
    ("licenses", "values", "refused"),
    [
        (("AGPL-3.0-only",), ["deny AGPL-*"], True),
        (("AGPL v3",), ["deny AGPL-*"], True),
        (("GPL-3.0-only",), ["deny AGPL-*"], False),
        (("MIT OR AGPL-3.0",), ["deny AGPL-*"], False),
        (("MIT AND AGPL-3.0",), ["deny AGPL-*"], True),
        (("MIT", "AGPL-3.0"), ["deny AGPL-*"], True),
        (("GPL-2.0-only WITH Classpath-exception-2.0",), ["deny GPL-*"], True),
        (("AGPL-3.0-or-later",), ["deny AGPL-3.0"], True),
        (("AGPL-3.0-or-later",), ["deny AGPL"], True),
        (("AGPL-3.0-or-later",), ["deny AGPLv3"], True),
        (("AGPL-3.0-only",), ["deny Affero"], True),
        (("GPL-3.0-only",), ["deny GNU GPL"], True),
        (("LGPL-3.0-only",), ["deny GNU GPL"], False),
        (("GPL-2.0-only",), ["deny GPL v3"], False),
        (("GPL-3.0-or-later",), ["deny GPL-3.0-only"], False),
        (("GPL-3.0-only",), ["deny *", "allow GPLv3 or later"], True),
        (("GFDL-1.3-or-later",), ["deny GFDL-1.3"], True),
        (("MIT",), ["deny *"], True),
        (("MIT",), ["deny *", "allow MIT"], False),
        (("ISC",), ["deny *", "allow MIT"], True),
        (("MIT OR ISC",), ["deny *", "allow MIT"], False),
        (("BSD",), ["deny *", "allow BSD-*"], False),
        ((), ["deny AGPL-*"], False),
        ((), ["deny none"], True),
        ((), ["deny *"], True),
        ((), ["deny *", "allow none"], False),
        (("Ours",), ["deny AGPL-*"], False),
        (("Ours",), ["deny unknown"], True),
        (("Ours",), ["deny *", "allow unknown"], False),
        (None, ["deny AGPL-*"], True),
        (None, ["deny AGPL-*", "allow unknown"], False),
        (None, ["allow MIT"], False),
        (("GPL-3.0 or contact us",), ["deny GPL-*"], True),
        (("MIT or contact us",), ["deny unknown"], False),
        (("MIT, non-commercial",), ["deny *", "allow MIT"], True),
        (("x " * 2000 + "AGPL",), ["deny AGPL-*", "allow unknown"], True),
    ],
)
def test_license_rules_evaluate_the_meaning_of_an_expression(
    licenses: tuple[str, ...] | None, values: list[str], refused: bool
) -> None:
    assert verdict(licenses, *map(rule, values)).refused is refused


@pytest.mark.extended
def test_no_surrounding_text_hides_a_denied_license():
    rng, rules = random.Random(1), [rule("deny AGPL-*")]
    noise = [*"()()/,;+-.\n\0\ud800é²", " or ", " AND ", " with ", " see ", " later ", "v3", "://"]
    names = ["AGPL-3.0-or-later", "agplv3", "GNU Affero General Public License", "Affero GPL 3"]
    for _ in range(2000):
        before, after = ("".join(rng.choices(noise, k=rng.randrange(10))) for _ in range(2))
        text = f"{before} {rng.choice(names)} {after}"
        assert verdict((text,), *rules).refused, text
        assert not verdict((before + after,), *rules).refused


def test_a_verdict_reports_how_a_license_name_was_normalized() -> None:
    assert verdict(("Apache 2",), rule("deny AGPL-*")).why == (
        'its license is Apache-2.0 ("Apache 2" is read as Apache-2.0)'
    )
    found = verdict(("GPLv3",), rule("deny GPL-*"))
    assert found.why == 'it is under GPL-3.0-only ("GPLv3" is read as GPL-3.0-only)'
    assert found.rule is not None
    assert found.rule.id == "licence deny GPL-*"


def test_both_spellings_of_the_kind_build_the_stored_rule() -> None:
    built = release_rules.build_rule("license", "*", None, "deny MIT", NOW)
    assert (built.kind, built.id) == ("licence", "licence deny MIT")
    assert built == release_rules.build_rule("licence", "*", None, "deny MIT", NOW)


def test_a_rule_for_some_packages_comes_before_one_for_all() -> None:
    rules = rule("deny AGPL-3.0-only"), rule("allow AGPL-*", "pine")
    assert rules[1].id == "licence allow AGPL-* of pine"
    assert not verdict(("AGPL-3.0-only",), *rules).refused


def test_an_allow_rule_overrides_a_license_rule() -> None:
    allowed = release_rules.build_rule("allow", "pine", None, None, NOW)
    assert not verdict(("AGPL-3.0-only",), rule("deny AGPL-*"), allowed).refused


@pytest.mark.parametrize(
    ("given", "stored"),
    [
        ("deny Apache 2", "deny Apache-2.0"),
        ("allow mit", "allow MIT"),
        ("deny GPL-3.0", "deny GPL-3.0-*"),
        ("deny Unknown", "deny unknown"),
        ("deny LicenseRef-*", "deny LicenseRef-*"),
    ],
)
def test_a_license_rule_is_normalized_to_spdx(given: str, stored: str) -> None:
    assert rule(given).value == stored


@pytest.mark.parametrize("given", ["", "deny", "forbid MIT", "deny APGL-*", "deny MIT OR ISC"])
def test_a_rule_that_would_protect_nothing_is_refused(given: str) -> None:
    with pytest.raises(Invalid):
        rule(given)


@pytest.mark.parametrize("spelling", ["license", "licence"])
def test_a_one_line_rule_accepts_both_spellings(spelling):
    parsed = release_rules.parse_rule(f"{spelling} allow AGPL-* of pine", NOW)
    assert parsed == rule("allow AGPL-*", "pine")
