""".ci/run starts the right checks and tests, and fails if any of them fails."""

import re
import shutil

import pytest

from tests.scripts.checkout import PYTHON, SOURCE, Checkout

CHECKS = ["ruff format", "djangofmt", "ruff check", "mypy", "lint-imports"]
DEFAULT = "test.sh --python 3.14"
EXTENDED = "test.sh --python 3.11 --extended"
GATE = "test.sh --python 3.11 --gate"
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


def shard(number, tier="--release"):
    return f"test.sh --python 3.11 {tier} --shard {number}/6"


def test_the_gate_runs_the_checks_and_its_tests_in_a_new_environment(checkout):
    code, calls, _ = run(checkout, CI="1")
    assert (code, calls[5:]) == (0, [DEFAULT, EXTENDED, GATE])
    assert all(map(str.startswith, calls, CHECKS))
    assert not (checkout.root / ".venv/undeclared").exists()


@pytest.mark.parametrize(
    "failing",
    [
        *(f"{each}*" for each in CHECKS),
        "*--collect-only*",
        DEFAULT,
        EXTENDED,
        GATE,
    ],
)
def test_any_failure_fails_the_gate(checkout, failing):
    code, calls, errors = run(checkout, FAILS=failing)
    assert (code, "FAILED" in errors) == (1, True)
    assert (GATE in calls) == (failing == GATE)


def test_the_full_run_continues_after_a_failed_stage_and_names_it(checkout):
    code, calls, errors = run(checkout, "--full", FAILS=shard(2))
    defaults = [f"test.sh --python 3.{minor}" for minor in (11, 12, 13, 14, 15)]
    assert (code, calls[5:]) == (1, [*defaults, EXTENDED, *map(shard, range(1, 7))])
    assert re.findall(r"(\S+) FAILED", errors) == ["shard-2"]


@pytest.mark.parametrize(("mode", "tier"), [("--full", "--release"), ("--complete", "--complete")])
def test_only_the_named_stages_run(checkout, mode, tier):
    assert run(checkout, mode, "shard-5", "extended")[:2] == (0, [shard(5, tier), EXTENDED])


@pytest.mark.parametrize("arguments", [["checks"], ["--full", "checks", "shard-7"], ["--full", ""]])
def test_an_unknown_argument_lists_the_stages_and_changes_nothing(checkout, arguments):
    code, calls, errors = run(checkout, *arguments)
    assert (code, calls) == (2, [])
    assert "stages: checks default-3.11 " in errors
    assert (checkout.root / ".venv/undeclared").exists()


def test_the_complete_run_also_uses_the_oldest_clients(checkout):
    code, calls, _ = run(checkout, "--complete")
    assert (code, calls[-2:]) == (
        0,
        [shard(6, "--complete"), "test.sh --python 3.11 --oldest-clients"],
    )
