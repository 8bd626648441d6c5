"""Adds `--selection FILE` to pytest, and prints the slowest files in CI."""

import os
from collections import Counter
from pathlib import Path

import pytest

from tests import programs
from tests.ci.selection import GATE, Selection

SLOWEST_FILES = 15
_selection = pytest.StashKey[Selection]()


def pytest_addoption(parser):
    parser.addoption("--selection", metavar="FILE", help="run only the tests that FILE lists")


def is_gate(config):
    file = config.getoption("selection")
    return file is not None and Path(file).resolve() == GATE


def pytest_configure(config):
    programs.in_gate = is_gate(config)
    if (file := config.getoption("selection")) is not None:
        try:
            config.stash[_selection] = Selection.read(Path(file))
        except OSError as error:
            raise pytest.UsageError(f"cannot read {file}: {error.strerror}") from error


def pytest_ignore_collect(collection_path, config):
    """Each worker would spend seconds importing the other modules."""
    if _selection not in config.stash or not collection_path.match("test_*.py"):
        return None
    file = collection_path.relative_to(config.rootpath).as_posix()
    return config.stash[_selection].position(file) is None or None


@pytest.hookimpl(trylast=True)  # after the marker expression, and the order of the tiers
def pytest_collection_modifyitems(config, items):
    if _selection not in config.stash:
        return
    selection = config.stash[_selection]
    config.hook.pytest_deselected(items=[i for i in items if not selection.includes(i.nodeid)])
    items[:] = [item for item in items if selection.includes(item.nodeid)]
    items.sort(key=lambda item: selection.position(item.nodeid))

    # Otherwise, renaming a test or marking it `long` would silently remove it from the gate.
    is_narrowed = config.getoption("keyword") or config.getoption("file_or_dir")
    unmatched = selection.unmatched([item.nodeid for item in items])
    if is_gate(config) and unmatched and not is_narrowed:
        message = "These lines select no release test. Correct them:\n" + "\n".join(unmatched)
        # Unlike an exception, a failed report reaches the terminal from a parallel worker.
        report = pytest.CollectReport(config.getoption("selection"), "failed", message, [])
        config.hook.pytest_collectreport(report=report)
        items.clear()


def pytest_terminal_summary(terminalreporter):
    seconds = Counter()
    for reports in terminalreporter.stats.values():
        for report in reports:
            if isinstance(report, pytest.TestReport):
                seconds[report.nodeid.partition("::")[0]] += report.duration
    if seconds and os.environ.get("CI") == "true":
        terminalreporter.section(f"slowest files, of {seconds.total():.0f} s on all workers")
        for file, duration in seconds.most_common(SLOWEST_FILES):
            terminalreporter.write_line(f"{duration:6.0f} s  {file}")
