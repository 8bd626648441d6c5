""".ci/run starts the right checks and tests, and fails if any of them fails."""

import re
import shutil

import pytest

from tests.ci.selection import PARTS
from tests.scripts.checkout import PYTHON, SOURCE, Checkout

CHECKS = ["ruff format", "djangofmt", "ruff check", "mypy", "lint-imports"]
STAND_IN = """#!/bin/bash
call="${0##*/}${*:+ $*}"
echo "CI=$CI $call"
[[ $call != ${FAILS:-} ]]
"""
INSTALL = "for each in hexhub ruff djangofmt mypy lint-imports; do cp scripts/test.sh .venv/bin/$each; done"


@pytest.fixture
def checkout(tmp_path):
    copy = Checkout(tmp_path)
    shutil.copytree(SOURCE / ".ci", copy.root / ".ci")
    (copy.root / "scripts/test.sh").write_text(STAND_IN)
    copy.put_on_path("python3.11", PYTHON.replace("cp fake-hexhub .venv/bin/hexhub", INSTALL))
    (copy.root / ".venv").mkdir()
    (copy.root / ".venv/undeclared").touch()
    return copy


def run(checkout, *arguments, **variables):
    code, output, errors = checkout.run("../.ci/run", *arguments, **variables)
    return code, re.findall(r"^CI=true (.*)", output, re.M), errors


def part(name):
    return f"test.sh --release --selection=.ci/parts/{name}.txt"


def test_the_gate_runs_the_checks_and_its_tests_in_a_new_environment(checkout):
    code, calls, _ = run(checkout, CI="1")
    assert (code, calls[5:]) == (0, ["test.sh", "test.sh --extended", "test.sh --gate"])
    assert all(map(str.startswith, calls, CHECKS))
    assert not (checkout.root / ".venv/undeclared").exists()


@pytest.mark.parametrize(
    "failing",
    [
        *(f"{each}*" for each in CHECKS),
        "*--collect-only*",
        "test.sh",
        "test.sh --extended",
        "test.sh --gate",
    ],
)
def test_any_failure_fails_the_gate(checkout, failing):
    code, calls, errors = run(checkout, FAILS=failing)
    assert (code, "FAILED" in errors) == (1, True)
    assert ("test.sh --gate" in calls) == (failing == "test.sh --gate")


def test_the_full_run_continues_after_a_failed_part_and_names_it(checkout):
    code, calls, errors = run(checkout, "--full", FAILS=part("clients"))
    assert (code, calls[5:]) == (1, ["test.sh", "test.sh --extended", *map(part, PARTS)])
    assert re.findall(r"(\S+) FAILED", errors) == ["clients"]


def test_only_the_named_parts_run(checkout):
    assert run(checkout, "--full", "upgrade", "setup")[:2] == (0, [part("upgrade"), part("setup")])


@pytest.mark.parametrize("arguments", [["upgrade"], ["--full", "setup", "typo"], ["--full", ""]])
def test_an_unknown_argument_lists_the_parts_and_changes_nothing(checkout, arguments):
    code, calls, errors = run(checkout, *arguments)
    assert (code, calls) == (2, [])
    assert f"parts: default {' '.join(PARTS)}\n" in errors
    assert (checkout.root / ".venv/undeclared").exists()
