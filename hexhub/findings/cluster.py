"""Checks of the membership, and of the members' versions, dependencies and clocks."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from hexhub.findings.finding import Finding
from hexhub.findings.identity import identity_findings, inactivity
from hexhub.findings.settings import settings_findings
from hexhub.findings.upgrade import check_schema
from hexhub.formats.text.control_characters import for_terminal

SKEW_NOTE_S, SKEW_BAD_S = 2.0, 30.0
SET_CLOCK = "enable NTP (timedatectl set-ntp true)"
REFUSED = "see docs/operations/cluster.md#error-messages"
REACH = (
    "start it, or check CLUSTER_PORT, CLUSTER_ADVERTISE and the network between the nodes. "
    "If the nodes' addresses have changed, list the new ones in CLUSTER_NODES. "
    "If it is lost, see docs/operations/cluster-recovery.md#replace-a-node"
)
PROBES_S = 25.0
"""How long to wait for the members' probes. Long enough for one that hangs twice."""
LOGINS = {
    "email": ("mail", "email cannot be sent", "check SMTP_URL and the mail server"),
    "sso": ("sso", "users cannot sign in", "check the HEXHUB_OIDC_ settings and the provider"),
}
"""The ID, effect and next step if no voter can do this work."""


def check_membership(state: dict[str, Any]) -> Iterator[Finding]:
    """Report this node's own place in its cluster."""
    if inactive := inactivity(state):
        yield Finding("membership", "bad", *inactive)
    elif state.get("state") == "copy":
        yield Finding("membership", "note", state["state_reason"], state["next_step"])
    elif state.get("drained"):
        yield Finding("membership", "note", "this node is drained", "hexhub cluster undrain")
    yield from identity_findings(state)
    if state.get("replica"):
        yield _replica(state)


def check_cluster(state: dict[str, Any]) -> Iterator[Finding]:
    """Report the members' settings, versions and dependencies, and the schema."""
    yield from settings_findings(state)
    if state.get("backups_unassigned"):
        problem = "backups have stopped, because no available voter has the backup settings"
        yield Finding(
            "backups", "bad", problem, "set HEXHUB_BACKUP_DIR on every voter, and restart"
        )
    # Replicas do not connect to each other, so they do not know each other's versions.
    yield _versions(
        [each for each in state["members"] if each["version"] or not each.get("replica")]
    )
    yield check_schema(state)
    for each, finding in zip(state.get("problems", ()), problem_findings(state), strict=True):
        if each["work"] in LOGINS and not each["isolated"]:
            about, effect, fix = LOGINS[each["work"]]
            message = for_terminal(f"{effect}: {each['problem']}")
            yield Finding(about, "bad", message, fix, members=finding.members)
        else:
            yield finding
    for name in state.get("unchecked_members", ()):
        problem, fix = "its dependencies were not checked in time", f"run `hexhub doctor` on {name}"
        yield Finding(f"member {name}", "note", problem, fix, members=(name,), is_unchecked=True)


def problem_findings(state: dict[str, Any]) -> Iterator[Finding]:
    """Yield each member's failures. Other checks report an outage that affects all members."""
    for each in state.get("problems", ()):
        message = for_terminal(f"{each['work']} check fails on {each['member']}: {each['problem']}")
        if each["avoided"]:
            message += " (other voters do this work)"
        level = "bad" if each["isolated"] else "note"
        yield Finding(
            f"member {each['member']}", level, message, each["fix"], members=(each["member"],)
        )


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


def check_members(state: dict[str, Any]) -> Iterator[Finding]:
    """Report each other member's reachability and replication lag."""
    refused = dict(state.get("refused", {}))
    for member in state["members"]:
        if (name := member["name"]) == state["node"]:
            continue
        if member["reachable"]:
            version = member["version"] or "unknown"
            result = (
                "ok",
                f"{member['role']}, {member['lag']} entries behind, version {version}",
                "",
            )
        elif member.get("replica"):
            result = "note", "read replica, unreachable; the quorum is unaffected", REACH
        elif refusal := refused.pop(member["address"], None):
            result = "bad", f"handshake failed: {refusal}", REFUSED
        else:
            result = "bad", f"unreachable from {state['node']}", REACH
        yield Finding(f"member {name}", *result, members=(name,))
    for address, why in refused.items():
        yield Finding(f"node at {address}", "bad", f"handshake failed: {why}", REFUSED)


def check_clocks(offsets: dict[str, float | None]) -> Iterator[Finding]:
    """Compare the clock of each member that responded with this node's."""
    for name, ahead_s in offsets.items():
        if ahead_s is not None:
            yield replace(describe_clock(f"of {name}", ahead_s), members=(name,))


def describe_clock(whose: str, ahead_s: float) -> Finding:
    """Rate the offset of another clock."""
    off = abs(ahead_s)
    level = "bad" if off > SKEW_BAD_S else "note" if off > SKEW_NOTE_S else "ok"
    way = "ahead of" if ahead_s > 0 else "behind"
    message = (
        f"the clock {whose} is {off:.1f} s {way} the local clock"
        if off > 0.1
        else f"in sync with the clock {whose}"
    )
    return Finding("clock", level, message, "" if level == "ok" else SET_CLOCK)
