"""The parts of the full run omit no test, and the gate cannot lose one silently."""

import os
import re
import sys
from collections import Counter

import pytest

from tests import tiers
from tests.ci.selection import GATE, PARTS, ROOT, Selection, matches
from tests.support.node import run

FILES = [file.relative_to(ROOT).as_posix() for file in ROOT.glob("tests/**/test_*.py")]


@pytest.mark.parametrize(
    ("pattern", "expected"),
    [
        ("tests/*", True),
        ("tests/a/test_b.py", True),
        ("tests/a/test_b.py::test_one", True),
        ("tests/a/test_b.py::test_one[previous-3]", True),
        ("tests/a/test_*.py::*[previous*]", True),
        ("tests/a", False),
        ("tests/a/test_b.py::test_on", False),
        ("tests/a/test_b.py::test_one[previous]", False),
    ],
)
def test_a_pattern_matches_whole_names(pattern, expected):
    assert matches(pattern, "tests/a/test_b.py::test_one[previous-3]") is expected


def test_every_file_is_in_exactly_one_part():
    parts = {name: Selection.read(file) for name, file in PARTS.items()}
    for file in FILES:
        names = [name for name, part in parts.items() if part.includes(file)]
        assert len(names) == 1, f"list {file} in one file of .ci/parts/; it is in {names}"
    assert [line for part in parts.values() for line in part.unmatched(FILES)] == []


def test_contributing_maps_every_source_folder_to_existing_parts():
    page = (ROOT / "CONTRIBUTING.md").read_text()
    table = page.partition("| After changing | Run these parts |\n")[2].partition("\n\n")[0]
    rows = [line.split("|")[1:3] for line in table.splitlines()]
    paths, parts = ({*re.findall(r"`(.+?)`", "".join(cells))} for cells in zip(*rows, strict=True))
    assert parts == set(PARTS)
    assert [path for path in paths if not (ROOT / path).exists()] == []
    folders = {f"hexhub/{file.parent.name}/" for file in ROOT.glob("hexhub/*/__init__.py")}
    assert {*folders, "cluster/", "k8s/", "scripts/", "bench/", "docs/"} - paths == set()


def run_pytest(*options, **variables):
    inherited = {name: value for name, value in os.environ.items() if "PYTEST" not in name}
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *options]
    return run(command, cwd=ROOT, environment=inherited | variables)


def collect(*options):
    output = run_pytest("--collect-only", *options)
    assert output.code == 0, output.text
    return [line for line in output.stdout.splitlines() if re.match(r"tests/\S+::", line)]


@pytest.mark.release
def test_the_parts_together_collect_every_test_that_is_not_long():
    in_parts = Counter()
    for file in PARTS.values():
        in_parts.update(collect("-m", tiers.RELEASE, f"--selection={file}"))
    assert set(in_parts.values()) == {1}
    default, extended = collect(), collect("-m", tiers.EXTENDED)
    assert {*in_parts, *default, *extended} == set(collect("-m", "not long"))
    assert set(default).isdisjoint(extended)


@pytest.mark.release
@pytest.mark.parametrize("workers", ["0", "2"])
def test_the_gate_fails_if_a_line_selects_nothing(workers):
    output = run_pytest(f"--selection={GATE}", "-m", "long and not long", "-n", workers)
    assert output.code in (pytest.ExitCode.TESTS_FAILED, pytest.ExitCode.INTERRUPTED), output.text
    assert f"Correct them:\n{Selection.read(GATE).patterns[0]}\n" in output.text


@pytest.mark.release
def test_a_selection_runs_only_its_tests_and_ci_prints_the_slowest_files(tmp_path):
    file = "tests/ci/test_selection.py"
    lines = f"\ufeff# A comment\r\n\r\n{file}::test_every_file_is_in_exactly_one_part \r\n"
    (tmp_path / "list").write_bytes(lines.encode())
    output = run_pytest(f"--selection={tmp_path / 'list'}", CI="true")
    assert re.search(r"^1 passed", output.text, re.M), output.text
    assert re.search(rf"slowest files.*\n +\d+ s  {file}\n", output.text)
