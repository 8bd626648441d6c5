"""Checks of the membership, and of the members' versions, dependencies and clocks."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from hexhub.formats.configuration.mail_server import LACKS_STARTTLS
from hexhub.formats.text.control_characters import for_terminal
from hexhub.formats.text.plurals import pluralize
from hexhub.monitoring.findings.finding import Finding
from hexhub.monitoring.findings.identity import identity_findings, inactivity
from hexhub.monitoring.findings.settings import settings_findings
from hexhub.monitoring.findings.upgrade import check_schema

SKEW_NOTE_S, SKEW_BAD_S = 2.0, 30.0
SET_CLOCK = "enable NTP (timedatectl set-ntp true)"
REFUSED = "see docs/operations/cluster.md#error-messages"
REACH = (
    "start it, or check HEXHUB_CLUSTER_PORT, HEXHUB_CLUSTER_ADVERTISE and the network between the nodes. "
    "If the nodes' addresses have changed, list the new ones in HEXHUB_CLUSTER_NODES. "
    "If it is lost, see docs/operations/cluster-recovery.md#replace-a-node"
)
PROBES_S = 25.0
"""How long to wait for the members' probes. Long enough for one that hangs twice."""
LOGINS = {
    "email": ("mail", "email cannot be sent", "check HEXHUB_SMTP_URL and the mail server"),
    "sso": ("sso", "users cannot sign in", "check the HEXHUB_OIDC_ settings and the provider"),
}
"""The ID, effect and next step if no voter can do this work."""
WORK_CAUSES = {
    "replication": "replication",
    "write": "disk_full",
    "storage": "storage",
    "backup": "backups",
    "email": "mail",
    "sso": "sign_in",
}
REFUSAL = re.compile(r"the upstream returned status (40[1-47]|410|451)|a web page was returned")
"""Matches the result of a probe for a file that the upstream is known to have."""
UNBLOCK = (
    "allow the upstream in your proxy or web filter, or check HEXHUB_UPSTREAM_AUTH_KEY. "
    "If the block is intended, set HEXHUB_OFFLINE=true"
)
OTHER_DATA = re.compile(r"belong to different clusters")
"""Matches a rejected handshake."""
REPLACE = "if it has lost its data, see docs/operations/cluster-recovery.md#replace-a-dead-node"
REPAIR = "repair its file system, or see docs/operations/cluster-recovery.md#replace-a-dead-node"


def check_membership(state: dict[str, Any]) -> Iterator[Finding]:
    """Report this node's own place in its cluster."""
    if inactive := inactivity(state):
        yield Finding("membership", "bad", *inactive)
    elif state.get("state") == "copy":
        yield Finding("membership", "note", state["state_reason"], state["next_step"])
    elif state.get("drained"):
        cause = f"drained:{state['node']}"
        yield Finding(
            "membership", "note", "this node is drained", "hexhub cluster undrain", cause=cause
        )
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
            yield Finding(
                about,
                "bad",
                message,
                fix,
                mail_action(message),
                members=finding.members,
                cause=finding.cause,
            )
            continue
        if finding.cause == "upstream_refuses":  # no circuit opens, and waiting does not help
            message, fix = for_terminal(each["problem"]), UNBLOCK
            yield replace(finding, about="upstream", level="bad", message=message, fix=fix)
        yield finding
    for name in state.get("unchecked_members", ()):
        problem, fix = "its dependencies were not checked in time", f"run `hexhub doctor` on {name}"
        yield Finding(f"member {name}", "note", problem, fix, members=(name,), is_unchecked=True)


def mail_action(problem: str) -> str:
    """Return the upgrade action that resolves a failure to send email, or an empty string."""
    return "smtp_encryption" if LACKS_STARTTLS in problem else ""


def problem_findings(state: dict[str, Any]) -> Iterator[Finding]:
    """Yield each member's failures. Other checks report an outage that affects all members."""
    for each in state.get("problems", ()):
        message = for_terminal(f"{each['work']} check fails on {each['member']}: {each['problem']}")
        if each["avoided"]:
            message += " (other voters do this work)"
        level = "bad" if each["isolated"] else "note"
        yield Finding(
            f"member {each['member']}",
            level,
            message,
            each["fix"],
            members=(each["member"],),
            cause=_cause_of(each),
        )


def _cause_of(failure: dict[str, Any]) -> str:
    work, _, vendor = failure["work"].partition("/")
    if failure["isolated"] and work in ("upstream", *LOGINS):
        return "member"
    if work != "upstream":
        return WORK_CAUSES.get(work, "member")
    is_refusal = REFUSAL.match(failure["problem"])
    if vendor:
        return f"vendor_outage:{vendor}"
    return "upstream_refuses" if is_refusal else "upstream_outage"


def describe_cluster(state: dict[str, Any]) -> str:
    """Summarize the members and the failures that they tolerate."""
    voters = [each for each in state["members"] if not each["replica"]]
    if state["state"] in ("unjoined", "superseded"):
        return f"{state['node']} is not part of the live hub."
    if len(state["members"]) == 1 and voters:
        return f"This hub runs on one node, {state['node']}, and tolerates no failure."
    if not state["quorum"] and state["node"] in state.get("read_only_members", ()):
        return "This node is paused by its read-only disk. Check the quorum on another member."
    counts = f"{sum(each['reachable'] for each in voters)} of {len(voters)} voters are reachable"
    if not state["quorum"]:
        return f"{counts}. This node has no quorum, so writes fail."
    spare = state["tolerated_failures"]
    failures = f"{spare or 'no'} more voter failure{'s' * (spare != 1)}"
    return f"{counts}, and {state['leader']} leads. The cluster tolerates {failures}."


def _replica(state: dict[str, Any]) -> Finding:
    stale_s = state["stale_seconds"]
    if stale_s == 0:
        return Finding(
            "replica", "ok", f"in sync, {pluralize(state['pending_objects'], 'object')} to fetch"
        )
    problem = "not in sync yet" if stale_s is None else f"out of sync for {stale_s:.0f} s"
    return Finding("replica", "bad", problem, "check the network between this node and the voters")


def _versions(members: list[dict[str, Any]]) -> Finding:
    listed = ", ".join(f"{each['name']} {each['version'] or 'unknown'}" for each in members)
    versions = {each["version"] for each in members}
    if len(versions) == 1:
        return Finding("versions", "ok", listed)
    action = "mixed_versions" if len(versions - {""}) > 1 else ""
    fix, cause = "run the same version on every member", "" if action else "unverified"
    return Finding("versions", "note", listed, fix, action, cause=cause)


def check_members(state: dict[str, Any]) -> Iterator[Finding]:
    """Report each other member's reachability and replication lag."""
    refused, read_only = dict(state.get("refused", {})), state.get("read_only_members", ())
    for member in state["members"]:
        if (name := member["name"]) == state["node"]:
            continue
        cause = "replica_unreachable" if member.get("replica") else "unreachable"
        if member["reachable"]:
            version = member["version"] or "unknown"
            result = (
                "ok",
                f"{member['role']}, {pluralize(member['lag'], 'entry', 'entries')} behind, version {version}",
                "",
            )
        elif state["node"] in read_only:
            continue  # this node's own pause is the cause
        elif name in read_only:
            result, cause = ("bad", "paused, because its disk is read-only", REPAIR), "disk_full"
        elif member.get("replica"):
            result = "note", "read replica, unreachable; the quorum is unaffected", REACH
        elif refusal := refused.pop(member["address"], None):
            is_empty = "not part of a cluster yet" in refusal
            if OTHER_DATA.search(refusal):
                is_empty, refusal = True, f"{name} responds, but without this cluster's data"
            result = "bad", f"handshake failed: {refusal}", REPLACE if is_empty else REFUSED
        else:
            result = "bad", f"unreachable from {state['node']}", REACH
        yield Finding(f"member {name}", *result, members=(name,), cause=cause)
    for address, why in refused.items():
        yield Finding(
            f"node at {address}", "bad", f"handshake failed: {why}", REFUSED, cause="rejected_peer"
        )


def check_clocks(offsets: dict[str, float | None]) -> Iterator[Finding]:
    """Compare the clock of each member that responded with this node's, unless that is wrong."""
    for name, ahead_s in () if any(check_own_clock(offsets)) else offsets.items():
        if ahead_s is not None:
            yield replace(describe_clock(f"of {name}", ahead_s), members=(name,))


def check_own_clock(offsets: dict[str, float | None]) -> Iterator[Finding]:
    """Report this node's clock if it differs from several others, which agree."""
    known = [each for each in offsets.values() if each is not None]
    if len(known) > 1 and max(known) - min(known) <= SKEW_NOTE_S < min(map(abs, known)):
        way = "behind" if known[0] > 0 else "ahead of"
        message = f"this node's clock is {abs(known[0]):.1f} s {way} those of the other members"
        yield replace(describe_clock("", known[0]), message=message)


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
