"""The resolver selects the version that Hex's solver would."""

import random

import pytest

from hexhub.domain.catalog.resolver import Candidate, Resolver, satisfies
from hexhub.formats.packages.version import Version, latest

VERSIONS = ("1.0.0", "1.1.0", "1.2.0-dev.1", "2.0.0-rc.1", "2.0.0", "3.0.0-dev.1")


@pytest.mark.parametrize(
    ("requirements", "selected"),
    [
        ((), "2.0.0"),
        (("~> 1.0",), "1.1.0"),
        (("~> 1.0.0",), "1.0.0"),
        (("~> 1.2.0-dev",), "1.2.0-dev.1"),
        (("> 2.0.0",), "3.0.0-dev.1"),
        (("~> 1.0 or ~> 2.0", "< 2.0.0"), "1.1.0"),
        (("~> 4.0",), None),
    ],
)
def test_stable_versions_are_preferred(requirements, selected):
    assert Resolver(map(Candidate, VERSIONS)).select(*requirements) == selected


def test_blocked_and_retired_versions_need_a_fallback():
    resolver = Resolver(
        [
            Candidate("1.0.0"),
            Candidate("1.1.0"),
            Candidate("1.2.0", vulnerable=True),
            Candidate("1.3.0", retired=True),
            Candidate("1.4.0", blocked=True),
            Candidate("1.5.0-dev"),
            Candidate("invalid"),
        ]
    )
    assert resolver.select("~> 1.0") == "1.3.0"
    assert resolver.needed("~> 1.0") == {"1.1.0", "1.2.0", "1.3.0", "1.4.0"}
    assert list(resolver.upgrades("1.0.0")) == ["1.1.0"]


def test_binary_search_agrees_with_exhaustive_search():
    rng = random.Random(1)

    def version():
        return ".".join(rng.choices("012", k=3)) + rng.choice(["", "", "-0", "-rc.1"])

    def condition():
        operator = rng.choice(["==", "!=", ">", ">=", "<", "<=", "~>", "short"])
        return f"~> {version()[:3]}" if operator == "short" else f"{operator} {version()}"

    for _ in range(500):
        versions = {version() for _ in range(12)}
        text = condition()
        for _ in range(rng.randrange(3)):
            text += rng.choice([" and ", " or "]) + condition()
        expected = latest(Version.parse(each) for each in versions if satisfies(text, each))
        assert Resolver(map(Candidate, versions)).select(text) == (expected and str(expected)), text
