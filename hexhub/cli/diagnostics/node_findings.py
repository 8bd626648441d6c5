"""Requests a node's findings. For a node that cannot list them, runs the same checks on its routes."""

from __future__ import annotations

import json
import time
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import ConnectionFailed, HubTooOld
from hexhub.cli.diagnostics import checks_trust_store
from hexhub.cli.diagnostics.checks_local import now
from hexhub.cli.diagnostics.cluster_state import read_state
from hexhub.cli.diagnostics.health import request_health
from hexhub.cli.framework.node import Failed, Options, quote_segment
from hexhub.monitoring.findings import trust_store
from hexhub.monitoring.findings.catalog import CLUSTER, HEALTH, SOURCES, VENDOR_TESTS, Check, Source
from hexhub.monitoring.findings.cluster import PROBES_S
from hexhub.monitoring.findings.finding import Finding, merge_identical
from hexhub.monitoring.findings.node import check_health

RENEWAL_S = 200.0
"""Long enough for a vendor's test that hangs in an earlier run, and then in this one."""
VENDOR_TEST_S = 90.0
PROBE_TIMEOUT_S = 4.0
POLL_S = 0.25
SLOW_S = 5


def collect(options: Options, skipped: set[str]) -> list[Finding]:
    """Return current findings. Add the checks that fail without a finding to `skipped`."""
    health, port = _request_public_port(options)
    if (found := _request_list(options)) is None:
        sources = (each for each in SOURCES if each.route != HEALTH)
        found = merge_identical([*health, *run_checks(options, sources, skipped)])
    if not health:  # the node cannot notice that its port is unreachable
        found = [each for each in found if (each.about, each.level) != ("node", "ok")]
    return port + found


def _request_public_port(options: Options) -> tuple[list[Finding], list[Finding]]:
    """Return the findings in the response of `/health`, and those about the request."""
    began = time.monotonic()
    try:
        status, body = request_health(options, "/health")
    except Failed as error:
        return [], [Finding("node", "bad", str(error), "start the node, or check its log")]
    taken = time.monotonic() - began
    try:
        value = json.loads(body)
    except ValueError:
        problem = f"/health returned {status} without JSON"
        return [], [Finding("node", "bad", problem, "check the port, and any proxy")]
    slow = Finding("node", "note", f"took {taken:.1f} s to respond", "check its load")
    return list(check_health({"status": status, "body": value})), [slow] if taken > SLOW_S else []


def _request_list(options: Options) -> list[Finding] | None:
    """Return None for a node that is stopped or starting. Raises HubTooOld."""
    deadline = time.monotonic() + RENEWAL_S
    try:
        value = options.request("GET", "/findings", query={"renew": "true"})
        while value["renewing"] and time.monotonic() < deadline:
            time.sleep(POLL_S)
            value = options.request("GET", "/findings")
    except HubTooOld:
        raise
    except Failed:
        return None
    return None if value["renewing"] else list(map(Finding.from_json, value["findings"]))


def run_checks(options: Options, sources: Iterable[Source], skipped: set[str]) -> Iterator[Finding]:
    """Request each route, and run its checks in this process."""
    for source in sources:
        try:
            value = _read(options, source.route)
        except Failed as error:
            for check in source.checks:
                yield from _report_error(options, check, error, skipped)
        else:
            for check in source.checks:
                yield from check.evaluate(value, now())


def _read(options: Options, route: str) -> Any:
    def test(row: dict[str, Any]) -> Any:
        path = route.format(name=quote_segment(row["name"]))
        return options.request("GET", path, timeout_s=VENDOR_TEST_S)

    if route == VENDOR_TESTS:
        with ThreadPoolExecutor() as pool:
            return list(pool.map(test, options.request("GET", "/upstreams")))
    return _probe_members(options) if route == CLUSTER else options.request("GET", route)


def _probe_members(options: Options) -> dict[str, Any]:
    """Have every member run its probes, because an idle one has not noticed its failures."""
    state, deadline = read_state(options), time.monotonic() + PROBES_S
    if "problems" in state:  # a starting node has no probes
        state = read_state(options, probe=True)
    while state.get("unchecked_members") and time.monotonic() < deadline:
        time.sleep(POLL_S)
        state = read_state(options)
    return state


def _report_error(
    options: Options, check: Check, error: Failed, skipped: set[str]
) -> list[Finding]:
    is_missing = error.exit_code == ExitCode.NOT_FOUND
    found = check.evaluate_error(str(error), is_missing=is_missing)
    if found is not None and not isinstance(error, ConnectionFailed):
        return found
    skipped.add(check.about)
    failure = check.report_failure(str(error))
    if options.is_remote:
        return [failure]
    if check.about == trust_store.ABOUT:
        return list(checks_trust_store.check_files(options.config)) or [failure]
    # A local node lacks the newer routes until it is restarted after an upgrade.
    is_shown = failure.level == "note" or (not is_missing and is_reachable(options))
    return [failure] if is_shown else []


def is_reachable(options: Options) -> bool:
    """Whether the node accepts commands. Other checks report an unreachable node."""
    try:
        options.request("GET", "/public-key", timeout_s=PROBE_TIMEOUT_S)
    except Failed:
        return False
    return True
