"""How long a test may take, what all of them share, and what the output says at its end."""

from __future__ import annotations

import faulthandler
import gc
import os
from collections.abc import Generator
from typing import Any

import pytest
from hypothesis import settings

from tests import iris
from tests.cluster.chaos.nets import may_make_namespaces
from tests.end_to_end.mix import require_mix

FIRST = tuple(
    enumerate(
        (
            "tests/end_to_end/browser/",
            "tests/end_to_end/",
            "tests/operator_model/",
            "tests/cluster/",
            "tests/upgrade/",
            "",
        )
    )
)
SHORT = "not long and not release"
RELEASE_S = 900
LONG_S = 3600
GRACE_S = 60
"""What a test whose time is over has for clearing up."""

iris.use()
_stderr = pytest.StashKey[int]()


def pytest_configure(config: pytest.Config) -> None:
    config.stash[_stderr] = os.dup(2)  # while it is not yet captured


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Ends the process of a test that hangs even after its `timeout`, but never a debugger's."""
    if not hasattr(item.config, "workerinput"):
        return (yield)
    marker = item.get_closest_marker("timeout")
    limit = float(marker.args[0] if marker else item.config.getini("timeout"))
    stderr = item.config.stash[_stderr]
    faulthandler.dump_traceback_later(limit + GRACE_S, exit=True, file=stderr)
    try:
        return (yield)
    finally:
        faulthandler.cancel_dump_traceback_later()


def pytest_runtest_setup(item: pytest.Item) -> None:
    if item.get_closest_marker("mix"):
        require_mix()


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Files that take long come first, so that none of them is left alone at the end.

    Tests marked `long` or `release` get a longer timeout.
    """
    items.sort(key=lambda item: next(at for at, name in FIRST if item.nodeid.startswith(name)))
    for item in items:
        for tier, seconds in (("long", LONG_S), ("release", RELEASE_S)):
            if item.get_closest_marker(tier) and not item.get_closest_marker("timeout"):
                item.add_marker(pytest.mark.timeout(seconds))
    if config.getoption("markexpr") == SHORT:
        for test in {getattr(item, "obj", None) for item in items}:
            _draw_fewer(test)


def _draw_fewer(test: Any) -> None:
    """Have a property tried on a quarter of the examples that a long run draws."""
    drawn = getattr(test, "_hypothesis_internal_use_settings", None)
    if drawn is not None:
        count = max(10, drawn.max_examples // 4)
        test._hypothesis_internal_use_settings = settings(drawn, max_examples=count)


def pytest_collection_finish() -> None:
    """Thousands of tests and modules stay until the end: the collector need not look at them again."""
    gc.collect()
    gc.freeze()


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """How members are cut off from one another, which depends on where the tests run."""
    way = "network namespaces" if may_make_namespaces() else "a fault proxy on the loopback"
    terminalreporter.write_line(f"members of a cluster are cut off from one another by {way}")
