"""`advisory add` stores an OSV record for a package's affected versions."""

import json
from itertools import combinations

import pytest

from hexhub.errors import Malformed
from hexhub.formats.advisories import osv_ranges
from hexhub.formats.packages.version import Requirement, Version
from tests.hexhub.cli.commands import operated
from tests.hexhub.mirror.release_checks import gate
from tests.hexhub.packages import package

VERSIONS = (
    "0.0.0-a",
    "1.2.0-rc.1",
    "1.2.0-rc.1.1",
    "1.2.0",
    "1.2.1-0",
    "1.2.1",
    "1.3.0-a",
    "1.3.0",
    "2.0.0-a",
    "2.0.0",
)
CONDITIONS = [
    f"{operator} {version}"
    for operator in ("==", "<", "<=", ">", ">=", "~>")
    for version in ("1.2.0-rc.1", "1.2.0", "1.3.0")
] + ["~> 1.2"]


def is_within(version, each):
    start, fixed, last = (
        text and Version.parse(text) for text in (each.introduced, each.fixed, each.last)
    )
    return not (
        (start and version < start) or (fixed and version >= fixed) or (last and version > last)
    )


def test_the_ranges_match_the_same_versions_as_the_requirement():
    pairs = (
        joiner.join(each) for each in combinations(CONDITIONS, 2) for joiner in (" and ", " or ")
    )
    for text in (*CONDITIONS, *pairs):
        requirement, problems, ranges = Requirement.parse(text), [], []
        expected = [each for each in VERSIONS if requirement.matches(Version.parse(each))]
        try:
            converted = osv_ranges.from_requirement(requirement)
        except Malformed:
            converted = []
        for each in converted:
            events = [pair for event in each["events"] for pair in event.items()]
            ranges += osv_ranges.intervals(events, problems)
        found = [v for v in VERSIONS if any(is_within(Version.parse(v), each) for each in ranges)]
        assert (found, problems) == (expected, []), text


@pytest.fixture
async def node(tmp_path, transport):
    async with operated(tmp_path, transport) as node:
        node.mara = await node.hub.user("mara")
        await node.hub.organization("acme", node.mara)
        for version in ("1.0.0", "1.1.0"):
            await node.mara.publish(package("core", version), repository="acme")
        yield node


async def add(node, name="acme/core", version="< 1.1.0", *more, summary="Leaks tokens"):
    options = ("--version", version, "--severity", "high", "--summary", summary)
    return await node("advisory", "add", name, *options, *more)


async def findings(node):
    return [await gate(node.mara, "acme/core", each) for each in ("1.0.0", "1.1.0")]


async def test_an_advisory_is_added_once_and_can_be_corrected(node):
    added = await add(node)
    assert (added.out.endswith("which affects acme/core 1.0.0\n"), added.err) == (True, "")
    assert await findings(node) == [{"advisory"}, {"passed"}]
    assert (await add(node)).out == added.out
    (row,) = json.loads((await node("advisory", "list", "--json")).out)
    assert (row["rating"], row["summary"], row["sources"]) == (
        "high",
        "Leaks tokens",
        ["administrator"],
    )
    assert (await add(node, "acme/core", "> 1.0.0", "--id", row["id"])).code == 0
    assert await findings(node) == [{"passed"}, {"advisory"}]


async def test_an_advisory_is_extended_to_another_package(node):
    await node.mara.publish(package("web", "1.0.0"), repository="acme")
    for name in ("acme/core", "acme/web", "acme/core"):
        added = await add(node, name, "< 1.1.0", "--id", "X-1")
        assert (added.code, added.err) == (0, "")
        assert await findings(node) == [{"advisory"}, {"passed"}]
    assert await gate(node.mara, "acme/web", "1.0.0") == {"advisory"}


async def test_a_wrong_name_is_reported(node):
    for name in ("core", "acme/cor"):
        assert "Did you mean pkg:hex/acme/core?" in (await add(node, name)).err


async def test_invalid_input_stores_nothing(node):
    for version in ("1.x", "", "!= 1.0.0", "> 2.0.0 and < 1.0.0"):
        assert (await add(node, "acme/core", version)).code == 2
    assert (await add(node, summary=" ")).code == 2
    for name in ("acme/", "/core", "acme/*", "a/b/c", "acme/core@1.0.0", "acme/core?a=b"):
        assert (await add(node, name)).code == 2, name
    assert (await add(node, "acme/core", "1.0.0", "--id", "not an ID")).code == 5
    assert json.loads((await node("advisory", "list", "--json")).out) == []
