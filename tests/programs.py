"""Programs that tests run: skipped without them on a developer's machine, failed in CI."""

from __future__ import annotations

import os
import shutil

import pytest

DEFAULT_TIER = frozenset({"git", "mix"})
"""The programs that scripts/test_programs.sh installs for the default tier."""
GATE = DEFAULT_TIER | {
    "chromium-headless-shell",
    "rebar3",
    "escript",
    "haproxy",
    "caddy",
    "curl",
    "jq",
    "npm",
    "openssl",
    "ip",
    "gleam",
    "minio",
}
"""The same for the gate. Debian's rebar3 depends on escript."""

FRUGAL_ERLANG = {"ERL_FLAGS": "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none"}
"""By default, Erlang's idle schedulers spin, which takes CPU time from the other tests."""

in_default_tier = False
"""Whether the current test belongs to the default tier."""
in_gate = False
"""Whether this run is the gate. An installed program must not hide that a new machine lacks it."""


def require(program: str) -> None:
    """If the program is missing, skip the test on a developer's machine, and fail it in CI."""
    if in_default_tier and program not in DEFAULT_TIER:
        pytest.fail(f"the default tier does not install {program}: mark this test `release`")
    if in_gate and program not in GATE:
        pytest.fail(
            f"the gate does not install {program}: remove this test from .ci/gate.txt, "
            "or add the program to scripts/test_programs.sh and tests/programs.py"
        )
    if shutil.which(program) is not None:
        return
    not_installed(program)


def not_installed(what: str) -> None:
    """Skip or fail, and name the command that installs the programs."""
    tier = "" if what in DEFAULT_TIER else "--release "
    skip_or_fail(f"{what} is not installed (see ./scripts/test.sh {tier}--install)")


def skip_or_fail(reason: str) -> None:
    """Report a missing requirement: skip the test, or fail it in CI."""
    if os.environ.get("CI") == "true":
        pytest.fail(f"{reason}, and CI has to run this")
    pytest.skip(reason)
