"""`hexhub doctor` checks of this node's membership, member versions and background tasks."""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import Any

from hexhub.cli.diagnostics.checks_identity import identity_findings
from hexhub.cli.diagnostics.checks_local import Finding
from hexhub.cli.diagnostics.checks_member_list import check_member_list
from hexhub.cli.diagnostics.checks_settings import settings_findings
from hexhub.cli.diagnostics.checks_upgrade import check_schema
from hexhub.cli.diagnostics.cluster_state import inactivity, read_state
from hexhub.cli.framework.node import Failed, Options
from hexhub.formats.text.control_characters import for_terminal

PROBES_S = 25.0
"""Long enough for a probe that hangs twice."""
POLL_S = 0.5


def check_membership(options: Options) -> Iterator[Finding]:
    """Yield findings on this node's membership, the members' versions and the schema."""
    state = read_state(options)
    if inactive := inactivity(state):
        yield Finding("membership", "bad", *inactive)
    elif state.get("state") == "copy":
        yield Finding("membership", "note", state["state_reason"], state["next_step"])
    elif state.get("drained"):
        yield Finding("membership", "note", "this node is drained", "hexhub cluster undrain")
    yield from identity_findings(state)
    yield from settings_findings(state)
    yield from check_member_list(options, state)
    if state.get("backups_unassigned"):
        problem = "backups have stopped, because no available voter has the backup settings"
        yield Finding(
            "backups", "bad", problem, "set HEXHUB_BACKUP_DIR on every voter, and restart"
        )
    if state.get("replica"):
        yield _replica(state)
    # Replicas do not connect to each other, so they do not know each other's versions.
    yield _versions(
        [each for each in state["members"] if each["version"] or not each.get("replica")]
    )
    yield check_schema(state)
    if "problems" in state and len(state["members"]) > 1:  # a release before 0.7.0 has none
        yield from _check_dependencies(options)


def _check_dependencies(options: Options) -> Iterator[Finding]:
    """Have every member run its probes, because an idle one has not noticed its failures."""
    state, deadline = read_state(options, probe=True), time.monotonic() + PROBES_S
    while state.get("unchecked_members") and time.monotonic() < deadline:
        time.sleep(POLL_S)
        state = read_state(options)
    yield from problem_findings(state)
    for name in state.get("unchecked_members", ()):
        fix = f"run `hexhub doctor` on {name}"
        yield Finding(f"member {name}", "note", "its dependencies were not checked in time", fix)


def problem_findings(state: dict[str, Any]) -> Iterator[Finding]:
    """Yield each member's failures. Other checks report an outage that affects all members."""
    for each in state.get("problems", ()):
        message = for_terminal(f"{each['work']} check fails on {each['member']}: {each['problem']}")
        if each["avoided"]:
            message += " (other voters do this work)"
        level = "bad" if each["isolated"] else "note"
        yield Finding(f"member {each['member']}", level, message, each["fix"])


def _replica(state: dict[str, Any]) -> Finding:
    stale_s = state["stale_seconds"]
    if stale_s == 0:
        return Finding("replica", "ok", f"in sync, {state['blobs_behind']} objects to fetch")
    problem = "not in sync yet" if stale_s is None else f"out of sync for {stale_s:.0f} s"
    return Finding("replica", "bad", problem, "check the network between this node and the voters")


def _versions(members: list[dict[str, Any]]) -> Finding:
    listed = ", ".join(f"{each['name']} {each['version'] or 'unknown'}" for each in members)
    versions = {each["version"] for each in members}
    if len(versions) == 1:
        return Finding("versions", "ok", listed)
    action = "mixed_versions" if len(versions - {""}) > 1 else ""
    return Finding("versions", "note", listed, "run the same version on every member", action)


def check_background_tasks(options: Options) -> Iterator[Finding]:
    """Yield a finding for each task that has failed since startup, and a summary of the others."""
    try:
        tasks = options.request("GET", "/tasks")
    except Failed as error:
        yield Finding("tasks", "note", "background tasks were not checked", str(error))
        return
    failed = [task for task in tasks if task["failures"]]
    for task in failed:
        about = f"task {task['name']}"
        summary = f"failures: {task['failures']}, last success: {task['last_success'] or 'none'}"
        if task["consecutive_failures"]:
            fix = "fix the cause; the task is retried automatically"
            yield Finding(about, "bad", f"{task['last_error']} ({summary})", fix)
        else:
            yield Finding(about, "ok", summary)
    yield Finding(
        "tasks",
        "ok",
        f"{len(tasks) - len(failed)} of {len(tasks)} background tasks have no failures",
    )
