"""constraints.txt pins every dependency to a version that pyproject.toml allows."""

import re
import tomllib
from importlib import metadata

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version

from tests.deploy.constraints import LINES, ROOT, for_python, pins_for

PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
DECLARED = [
    Requirement(line)
    for group in (PROJECT["dependencies"], *PROJECT["optional-dependencies"].values())
    for line in group
]
UPDATE = "update constraints.txt: see docs/contributing/releasing.md#dependencies"


@pytest.fixture(scope="module", params=["3.11.2", "3.11.5", "3.15.0"])
def python(request):
    return request.param


@pytest.fixture(scope="module")
def pins(python):
    return pins_for(python)


def test_each_line_is_one_name_and_one_version(pins):
    """An index URL, a hash or a platform marker would tie the file to one network or machine."""
    pin = re.compile(r"[a-z0-9-]+==[0-9][\w.]*( ; python_full_version (<|>=) '[0-9.]+')?")
    assert [line for line in LINES if not pin.fullmatch(line)] == []
    assert pins.keys() == {line.partition("==")[0] for line in LINES}


def test_each_declared_dependency_is_pinned_within_its_range(pins, python):
    invalid = [
        str(each)
        for each in for_python(DECLARED, python)
        if (pin := pins.get(canonicalize_name(each.name))) is None or pin not in each.specifier
    ]
    assert invalid == [], UPDATE


def test_each_indirect_dependency_is_pinned(pins):
    pending = [each for each in DECLARED if not each.marker or each.marker.evaluate()]
    seen = set()
    while pending:
        requirement = pending.pop()
        name = canonicalize_name(requirement.name)
        for extra in {"", *requirement.extras}:
            if (name, extra) not in seen:
                seen.add((name, extra))
                pending += [
                    each
                    for each in map(Requirement, metadata.requires(name) or ())
                    if not each.marker or each.marker.evaluate({"extra": extra})
                ]
    assert {name for name, _ in seen} - pins.keys() == set(), UPDATE


def test_aiohttp_is_capped_below_its_next_minor_version(pins):
    """A minor release may change the private names that the HTTP server uses."""
    (aiohttp,) = (each for each in DECLARED if each.name == "aiohttp")
    pinned = Version(pins["aiohttp"])
    assert f"{pinned.major}.{pinned.minor + 1}.0" not in aiohttp.specifier


def test_documented_installation_commands_use_the_constraints():
    """The scripts refuse other versions, so an unconstrained download cannot be installed offline."""
    command = re.compile(r"(?:pipx? (?:install|download|wheel)|uv tool install) [^`\n]+")
    unconstrained = [
        f"{page.name}: {found}"
        for page in (ROOT / "README.md", *(ROOT / "docs").rglob("*.md"))
        for found in command.findall(page.read_text())
        if "constraints.txt" not in found and "--no-index" not in found
    ]
    assert unconstrained == []


def test_offline_instructions_collect_wheels():
    """`pip download` saves pysyncobj as source, without the packages that are needed to build it."""
    pages = (ROOT / "docs").rglob("*.md")
    assert [page.name for page in pages if "pip download" in page.read_text()] == []
