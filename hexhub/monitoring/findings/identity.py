"""Findings about inactive nodes, copied members and diverged histories."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from hexhub.monitoring.findings.finding import Finding

MANUAL = "see docs/reference/ownership.md#copied-and-rolled-back-nodes"


def inactivity(state: dict[str, Any]) -> tuple[str, str] | None:
    """Return why a node is unjoined, superseded or unmigrated, and the next step."""
    if state.get("state") in ("unjoined", "superseded", "unmigrated") and state.get("state_reason"):
        return state["state_reason"], state["next_step"]
    return None


def identity_findings(state: dict[str, Any]) -> Iterator[Finding]:
    """Yield the findings in a node's cluster state. A starting node omits some keys."""
    if reason := state.get("suspended"):
        yield Finding("identity", "bad", f"this node does not serve clients: {reason}", MANUAL)
    if state.get("started_stale"):
        problem = "this hub started as a stale copy, so email, webhooks and SSO re-checks wait"
        fix = "if this is the production hub, stop every copy and run `hexhub takeover`"
        yield Finding("identity", "bad", problem, fix)
    for address, name in state.get("duplicates", {}).items():
        problem = f"the node at {address} runs on a copy of the data of {name}, and is rejected"
        yield Finding("identity", "bad", problem, "stop the copy")
    for name in state.get("conflicts", ()):
        yield Finding("history", "bad", f"{name} and this node have conflicting histories", MANUAL)
    if reason := state.get("rejoin_refusal"):
        fix = "stop the node that has its name, or empty HEXHUB_DATA_DIR and join under another HEXHUB_NODE_NAME"
        yield Finding("replica", "bad", f"this replica cannot rejoin: {reason}", fix)
    for folder, reason in state.get("set_aside", {}).items():
        problem = f"this node replaced its tables, because {reason}"
        fix = f"delete {folder} unless you need its writes; {MANUAL}"
        if state.get("role") == "joining":  # the folder may hold the only copy of some writes
            problem = f"this node is replacing its tables, because {reason}"
            fix = (
                f"keep {folder} until it has caught up. If the other voters cannot form a "
                "majority, run `hexhub cluster recover` on an intact member"
            )
        yield Finding("history", "note", problem, fix)
