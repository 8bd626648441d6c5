"""The stages of the full run omit no test, and the gate cannot lose one silently."""

import json
import os
import re
import sys
from types import SimpleNamespace

import pytest

from tests import tiers
from tests.ci import shards, subjects
from tests.ci.selection import GATE, ROOT, Selection, matches
from tests.support.node import run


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


def test_shards_are_balanced_by_duration():
    assert shards.balance({"a": 2, "b": 9, "c": 4, "d": 3}, 2) == {"b": 1, "a": 2, "c": 2, "d": 2}


def test_storing_durations_retains_the_tests_that_did_not_run(tmp_path):
    first, second = tiers.SMOKE_FILES[:2]
    old = {first: {"routine": 1, "matrix": 7}, second: {"routine": 5}, "deleted.py": {"routine": 9}}
    (path := tmp_path / "durations.json").write_text(json.dumps(old))
    reports = [
        SimpleNamespace(nodeid=f"{file}::test", keywords=keywords, duration=1.4)
        for file, keywords in ((first, []), (first, []), (second, ["matrix"]))
    ]
    shards.store_durations(path, reports)
    assert json.loads(path.read_text()) == {
        first: {"routine": 3, "matrix": 7},
        second: {"routine": 5, "matrix": 1},
    }


def test_contributing_lists_every_subject_and_their_directories_exist():
    page = (ROOT / "docs/contributing/testing.md").read_text()
    for name, directories in subjects.DIRECTORIES.items():
        assert f"`{name}`" in page
        assert all((ROOT / "tests" / each).is_dir() for each in directories)


def run_pytest(*options, **variables):
    inherited = {name: value for name, value in os.environ.items() if "PYTEST" not in name}
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", *options]
    return run(command, cwd=ROOT, environment=inherited | variables)


def collect(*options):
    output = run_pytest("--collect-only", *options)
    assert output.code == 0, output.text
    return [line for line in output.stdout.splitlines() if re.match(r"tests/\S+::", line)]


@pytest.mark.release
def test_the_stages_together_collect_every_test_that_is_not_long():
    in_shards = [collect("-m", tiers.COMPLETE, f"--shard={number}/2") for number in (1, 2)]
    first, second = ({test.partition("::")[0] for test in each} for each in in_shards)
    assert first.isdisjoint(second)
    default, extended = collect(), collect("-m", tiers.EXTENDED)
    assert {*default, *extended}.union(*in_shards) == set(collect("-m", "not long"))
    assert set(default).isdisjoint(extended)


@pytest.mark.release
def test_a_routine_run_has_the_previous_and_the_oldest_release_unless_a_test_is_named():
    file = "tests/upgrade/test_encoded_names.py"
    routine, complete = collect(file), collect("-m", tiers.COMPLETE, file)
    assert [test.partition("[")[2] for test in routine] == ["previous]", "0.5.0]"]
    assert set(routine) < set(complete)
    assert collect(file, "-k", "0.7.0") == [each for each in complete if "0.7.0" in each]
    assert collect(complete[-1]) == complete[-1:]


@pytest.mark.release
def test_a_subject_selects_by_directory_and_by_marker():
    mirror = {"tests/end_to_end/mirror/test_mirror.py", "tests/hexhub/mirror/test_confusion.py"}
    tests = collect("--subject=mirror", *mirror, "tests/end_to_end/storage/test_backup.py")
    assert {test.partition("::")[0] for test in tests} == mirror


@pytest.mark.release
@pytest.mark.parametrize("workers", ["0", "2"])
def test_the_gate_fails_if_a_line_selects_nothing(workers):
    output = run_pytest(f"--selection={GATE}", "-m", "long and not long", "-n", workers)
    assert output.code in (pytest.ExitCode.TESTS_FAILED, pytest.ExitCode.INTERRUPTED), output.text
    assert f"Correct them:\n{Selection.read(GATE).patterns[0]}\n" in output.text


@pytest.mark.release
def test_a_selection_runs_only_its_tests_and_ci_prints_the_slowest_files(tmp_path):
    file = "tests/ci/test_selection.py"
    lines = f"\ufeff# A comment\r\n\r\n{file}::test_shards_are_balanced_by_duration \r\n"
    (tmp_path / "list").write_bytes(lines.encode())
    output = run_pytest(f"--selection={tmp_path / 'list'}", CI="true")
    assert re.search(r"^1 passed", output.text, re.M), output.text
    assert re.search(rf"slowest files.*\n +\d+ s  {file}\n", output.text)
