"""Each generated input gives plain data or `Malformed`, within a memory limit."""

import json
import subprocess
import sys

import pytest

from tests.hexhub.formats import fuzzing
from tests.tiers import ROOT

pytestmark = pytest.mark.extended


@pytest.mark.skipif(sys.platform != "linux", reason="the memory limit needs Linux")
@pytest.mark.parametrize("target", fuzzing.TARGETS)
@pytest.mark.parametrize(
    "amount", ["--inputs=2000", pytest.param("--seconds=300", marks=pytest.mark.long)]
)
def test_a_parser_returns_plain_data_or_its_own_error(target, amount):
    command = [sys.executable, "-m", fuzzing.__name__, target, amount]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    outcomes = json.loads(done.stdout)
    # Inputs that all fail the first check would test nothing.
    assert min(outcomes["accepted"], outcomes["refused"]) > sum(outcomes.values()) / 10


@pytest.mark.parametrize(
    ("parser", "error"),
    [(lambda _: [{"a": print}], AssertionError), (lambda _: b""[0], IndexError)],
)
def test_the_fuzzer_reports_another_outcome_with_its_seed(parser, error):
    with pytest.raises(error, match="--seed 7"):
        fuzzing.try_seed(parser, 7)
