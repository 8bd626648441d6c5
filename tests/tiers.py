"""Assigns tests to tiers by what they start. docs/contributing/testing.md describes the tiers."""

from pathlib import Path

import pytest
from hypothesis import settings

from tests import programs

ROOT = Path(__file__).parents[1]
QUICK = "(smoke or not release) and not long"
"""The default and extended tiers."""
EXTENDED = f"extended and {QUICK}"
"""The marker expression of `scripts/test.sh --extended`."""
DEFAULT = f"not {EXTENDED}"
"""The marker expression in pyproject.toml."""
COMPLETE = "(release or hypothesis) and not long"
"""The marker expression of `scripts/test.sh --complete`."""
RELEASE = f"{COMPLETE} and not matrix"
"""The marker expression of `scripts/test.sh --release`."""
RELEASE_DIRECTORIES = (
    "tests/end_to_end/browser/",
    "tests/aged_hub/",
    "tests/operator_model/",
    "tests/end_to_end/",
    "tests/deploy/",
    "tests/cluster/chaos/",
    "tests/upgrade/",
    "tests/bench/",
    "tests/scripts/",
    "tests/hexhub/sandbox/",
)
"""These tests start nodes, clients, workers or scripts. They run first, as they are slow."""
SMOKE_FILES = (
    "tests/end_to_end/storage/test_backup.py",
    "tests/end_to_end/cluster/test_cluster.py",
    "tests/end_to_end/mirror/test_mirror.py",
    "tests/end_to_end/clients/test_mix.py",
)
"""The only files in those directories that the default tier imports."""
RELEASE_FIXTURES = frozenset({"s3_server", "members"})
"""These fixtures start an S3 server, or members that hold real elections."""
ORDER = (*RELEASE_DIRECTORIES, "tests/hexhub/access_model/", "tests/cluster/", "")
TIMEOUTS_S = {"long": 3600, "release": 900}

# Outside CI, Hypothesis would draw random examples, and fail a test on a busy machine as too slow.
settings.load_profile("ci")


def _is_quick_run(config):
    return config.option.markexpr in (DEFAULT, EXTENDED, QUICK)


def pytest_configure(config):
    """A path below tests/ selects its routine tests of every tier. A name adds the matrix cases."""
    option = config.option
    paths = [Path(each.partition("::")[0]).absolute() for each in config.args]
    is_named = option.keyword or config.getoption("lf", False) or "::" in " ".join(config.args)
    if option.markexpr in (DEFAULT, EXTENDED, RELEASE, COMPLETE) and any(
        ROOT / "tests" in path.parents for path in paths
    ):
        is_complete = is_named or option.markexpr == COMPLETE
        option.markexpr = "not long" if is_complete else "not long and not matrix"
    elif is_named and _is_quick_run(config):
        option.markexpr = QUICK  # a named or failed case may be in either tier


def pytest_terminal_summary(terminalreporter, config):
    if config.option.markexpr == DEFAULT:
        terminalreporter.write_line(
            "This was the default tier. For others, run scripts/test.sh --extended or --release."
        )


def pytest_ignore_collect(collection_path, config):
    """Importing the modules that have no test in this tier would take seconds."""
    if not (_is_quick_run(config) and collection_path.match("test_*.py")):
        return None
    file = collection_path.relative_to(config.rootpath).as_posix()
    return (file.startswith(RELEASE_DIRECTORIES) and file not in SMOKE_FILES) or None


def pytest_itemcollected(item):
    if item.nodeid.startswith(RELEASE_DIRECTORIES) or RELEASE_FIXTURES & {*item.fixturenames}:
        item.add_marker(pytest.mark.release)
    for tier, seconds in TIMEOUTS_S.items():
        if item.get_closest_marker(tier) and not item.get_closest_marker("timeout"):
            item.add_marker(pytest.mark.timeout(seconds))
    if item.get_closest_marker("smoke") and not item.nodeid.startswith(SMOKE_FILES):
        raise pytest.UsageError(f"add the file of {item.nodeid} to SMOKE_FILES in tests/tiers.py")


def pytest_collection_modifyitems(config, items):
    items.sort(key=lambda item: next(n for n, at in enumerate(ORDER) if item.nodeid.startswith(at)))
    if _is_quick_run(config):
        for test in {getattr(item, "obj", None) for item in items}:
            _draw_fewer_examples(test)


def _draw_fewer_examples(test):
    """A quarter of a property's examples. The release tier runs them all."""
    drawn = getattr(test, "_hypothesis_internal_use_settings", None)
    if drawn is not None:
        count = max(10, drawn.max_examples // 4)
        test._hypothesis_internal_use_settings = settings(drawn, max_examples=count)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    markers = {each.name for each in item.iter_markers()}
    programs.in_default_tier = "smoke" in markers or not markers & {"release", "long"}
