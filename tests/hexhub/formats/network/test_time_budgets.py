"""The declared time budgets cover the routes that they are meant for."""

import re
from pathlib import Path

from hexhub.formats.network import time_budgets
from hexhub.node.app import router

SLOW_HANDLERS = r"sites\.(sources|git)\.|repo\.builds$|sbom$"


def test_a_read_has_a_long_timeout_exactly_if_its_handler_is_slow():
    slow_paths = "|".join(time_budgets.paths_by_timeout().values())
    reads = [route for route in router().routes if route.method == "GET"]
    handlers = {r.pattern: f"{r.handler.__module__}.{r.handler.__name__}" for r in reads}

    slow = {pattern for pattern, name in handlers.items() if re.search(SLOW_HANDLERS, name)}

    assert {pattern for pattern in handlers if re.search(slow_paths, pattern)} == slow


def test_the_manual_lists_each_timeout():
    page = (Path(__file__).parents[4] / "docs/operations/load-balancers.md").read_text()
    declared = {*time_budgets.paths_by_timeout(), time_budgets.READ_ATTEMPT_S}
    assert set(map(int, re.findall(r"\| (\d+) s\b", page))) == declared
