"""Timeouts, shared setup and the terminal summary for all tests."""

from __future__ import annotations

import faulthandler
import gc
import os
from collections.abc import Generator

import pytest
from hypothesis import given, strategies

from tests import iris, programs
from tests.cluster.chaos.nets import may_make_namespaces
from tests.end_to_end.support.mix import require_mix
from tests.support import run_directory

pytest_plugins = ["tests.tiers", "tests.ci.plugin", "tests.ci.shards", "tests.ci.subjects"]

# Show the compared values when an assertion fails in these support modules.
pytest.register_assert_rewrite(
    "tests.cluster.maintenance.sample_rows",
    "tests.deploy.constraints",
    "tests.deploy.generated_config",
    "tests.end_to_end.support.device_flow",
    "tests.end_to_end.support.production_install",
    "tests.end_to_end.support.restores",
    "tests.end_to_end.support.setup_lab",
    "tests.hexhub.backup.archives",
    "tests.hexhub.cli.checked_commands",
    "tests.hexhub.cli.packages.export_site",
    "tests.hexhub.cli.local_machine",
    "tests.hexhub.cli.notices.name_scene",
    "tests.hexhub.services.repositories.merged_registry",
    "tests.hexhub.sites.api.access_table",
    "tests.hexhub.sites.api.ci_jobs",
    "tests.hexhub.sites.api.example_projects",
    "tests.hexhub.sites.api.trusted_publishers",
    "tests.hexhub.sites.web.admin.cluster_members",
    "tests.hexhub.sites.web.sign_in.sso_flow",
    "tests.hexhub.storage.ownership_checks",
    "tests.upgrade.api_requests",
    "tests.upgrade.rolling",
    "tests.upgrade.saved_stores",
)

GRACE_S = 60
"""The time that a test has for teardown after its timeout."""

iris.use()
_stderr = pytest.StashKey[int]()


def pytest_configure(config: pytest.Config) -> None:
    config.stash[_stderr] = os.dup(2)  # before pytest captures it
    run_directory.path()  # before the workers start
    gc.set_threshold(20_000)  # the default of 700 collects several times per import or request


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
    if item.get_closest_marker("rebar3"):
        programs.require("rebar3")


def pytest_collection_finish() -> None:
    """Exempt the collected tests and modules from garbage collection: they live until exit."""
    # On its first use, Hypothesis checks that something refers to its random number generator.
    # `gc.get_referrers` omits frozen objects, which on Python 3.14 include that referrer.
    given(strategies.none())(lambda _: None)()
    gc.collect()
    gc.freeze()


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Report how the chaos tests partition members, which depends on the machine."""
    ran = (
        getattr(each, "nodeid", "")
        for kind in terminalreporter.stats.values()
        for each in kind
        if hasattr(each, "when")
    )
    if not any(each.startswith("tests/cluster/chaos/") for each in ran):
        return
    way = "network namespaces" if may_make_namespaces() else "a fault proxy on the loopback"
    terminalreporter.write_line(f"members of a cluster are cut off from one another by {way}")
