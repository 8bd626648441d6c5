"""Adds `--subject NAME` to pytest, which selects tests by their directory or `subject` marker."""

import pytest

DIRECTORIES = {
    "application": ("hexhub", "aged_hub", "end_to_end/browser"),
    "clients": ("end_to_end/journey",),
    "cluster": ("cluster", "operator_model", "hexhub/health", "hexhub/node"),
    "deploy": ("deploy",),
    "mirror": ("hexhub/mirror", "hexhub/services/repositories", "end_to_end/journey"),
    "operations": ("hexhub/cli", "hexhub/monitoring", "hexhub/runtime/telemetry"),
    "setup": ("hexhub/snippets", "end_to_end/journey"),
    "storage": (
        "hexhub/backup",
        "hexhub/storage",
        "hexhub/services/object_copying",
        "operator_model",
    ),
    "tooling": ("bench", "ci", "scripts", "support"),
    "upgrade": ("upgrade",),
}
"""The directories below tests/ of each subject."""


def pytest_addoption(parser):
    parser.addoption(
        "--subject",
        action="append",
        choices=list(DIRECTORIES),
        help="run only the tests of this subject; can be repeated",
    )


def subjects_of(item):
    marked = {name for marker in item.iter_markers("subject") for name in marker.args}
    return marked | {
        name
        for name, directories in DIRECTORIES.items()
        if any(item.nodeid.startswith(f"tests/{each}/") for each in directories)
    }


def pytest_runtest_setup(item):
    if not (names := subjects_of(item)) or names - DIRECTORIES.keys():
        message = f"mark this module with pytest.mark.subject, and any of: {', '.join(DIRECTORIES)}"
        pytest.fail(message, pytrace=False)


def pytest_collection_modifyitems(config, items):
    if wanted := set(config.getoption("subject") or ()):
        config.hook.pytest_deselected(items=[i for i in items if not wanted & subjects_of(i)])
        items[:] = [item for item in items if wanted & subjects_of(item)]
