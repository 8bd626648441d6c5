"""Checks of a node's readiness, components and background tasks."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from hexhub.formats.text.plurals import pluralize
from hexhub.monitoring.findings.finding import Finding
from hexhub.runtime.local.file_limit import RAISE

FILES_WARN = 4096
MANUAL = "see docs/operations/README.md"
STORAGE_FIX = "check the storage's volume or bucket, and its settings"
QUORUM_FIX = "start the other voters, or see docs/operations/cluster-recovery.md#quorum-loss"
UNREADY = {
    "disk full": ("disk_full", "free up space in the data directory"),
    "disk read-only": ("disk_full", "repair the data disk, and mount it writable"),
    "write check fails on this member": ("disk_full", "free up space, or repair the data disk"),
    "drained": ("drained", "hexhub cluster undrain"),
    "no quorum": ("no_quorum", QUORUM_FIX),
    "storage cannot be written": ("storage", STORAGE_FIX),
    "storage detached": ("storage", STORAGE_FIX),
    "storage check fails on this member": ("storage", STORAGE_FIX),
    "tables damaged": ("tables", MANUAL),
    "snapshot transfer failed": ("tables", MANUAL),
}
"""The cause and next step for each reason of `/health`."""
TASK_CAUSES = {
    "backup": "backups",
    "email": "mail",
    "outage_alerts": "mail",
    "backup_ownership": "backups",
    "hub_config_file": "configuration",
    "storage_repair": "objects",
    "storage_sweep": "garbage collection",
    "mirror_names": "mirror_task",
    "mirror_survey": "mirror_task",
    "mirror_poll": "mirror_task",
    "mirror_refresh": "mirror_task",
}
"""The tasks whose failure another check also reports."""


def check_health(health: dict[str, Any]) -> Iterator[Finding]:
    """Report the `status` and `body` of `/health`."""
    status, body = health["status"], health["body"]
    cause, fix = UNREADY.get(reason := body.get("reason"), ("node", MANUAL))
    if status == 200:
        yield Finding("node", "ok", "ready for reads and writes")
    else:
        message = f"not ready for writes: {reason}" if reason else f"/health returned {status}"
        named = f"drained:{body['node']}" if cause == "drained" else cause
        yield Finding("node", "bad", message, fix, cause=named, is_summary=cause != "disk_full")
    for part, state in body.get("parts", {}).items():
        if part == "upstream":
            yield from _report_upstream(state)
        elif state.get("ok"):
            yield Finding(part, "ok", _describe_part(part, state))
        else:
            yield _report_part(part, state, reason)


def _describe_part(part: str, state: dict[str, Any]) -> str:
    if part == "cluster":
        return "; ".join(filter(None, (f"this node is a {state['role']}", state.get("refused"))))
    behind = state.get("behind")
    return (
        f"{pluralize(behind, 'object is', 'objects are')} awaiting replication"
        if behind
        else "available"
    )


def _report_part(part: str, state: dict[str, Any], reason: str | None) -> Finding:
    """The node's `reason` is only its first one, so a drain must not explain a failing part."""
    cause, fix = part, state.get("advice", MANUAL)
    message = state.get("reason") or reason or "unavailable"
    if part == "cluster" and reason == "disk read-only":  # the others may well have a quorum
        cause, message, fix = "disk_full", "this node is paused", "repair the data disk"
    elif part == "cluster" and state.get("state", "active") == "active":
        cause, message, fix = "no_quorum", "no quorum: this node reaches no leader", QUORUM_FIX
    elif part == "tables" and UNREADY.get(message, ("",))[0] != "tables":
        cause, message, fix = "disk_full", "the database cannot be written", "check the data disk"
    elif part == "storage" and state.get("writable"):
        cause, message = "objects", f"damaged objects: {state['damaged']}"
        fix = "hexhub storage verify --repair"
    elif part == "storage":
        message, fix = state.get("cause", "cannot be written"), state.get("fix", STORAGE_FIX)
    elif part == "backups":
        message = "this hub may not use the backup destination"
    return Finding(part, "bad", message, fix, cause=cause, is_summary="fix" not in state)


def _report_upstream(state: dict[str, Any]) -> Iterator[Finding]:
    """An outage is a note, because the cache covers it."""
    if state.get("key_unknown") and not state.get("offline"):
        problem = "nothing is mirrored, because its public key is unknown"
        yield Finding(
            "upstream", "bad", problem, "set HEXHUB_UPSTREAM_PUBLIC_KEY_FILE, and restart"
        )
    elif state.get("paused"):
        fix = "resume it on /admin/upstream, or with `hexhub mirror resume`"
        yield Finding("upstream", "note", "requests are paused", fix, cause="upstream_paused")
    elif state.get("circuit") != "closed":
        problem = "requests fail, so only cached files are served"
        fix = "check the upstream, proxy and firewall"
        yield Finding("upstream", "note", problem, fix, cause="upstream_outage", is_summary=True)
    elif state.get("unverifiable"):
        problem = "its responses cannot be verified, so only cached files are served"
        fix = "`hexhub doctor` names the failed check"
        yield Finding("upstream", "note", problem, fix, cause="upstream_outage", is_summary=True)
    elif state.get("key_unknown"):
        yield Finding("upstream", "note", "its public key is unknown", MANUAL)
    elif state.get("ok"):
        yield Finding(
            "upstream", "ok", "offline" if state.get("offline") else "mirroring is enabled"
        )
    if count := state.get("name_clashes"):
        problem = f"hosted packages whose names exist upstream or are not checked yet: {count}"
        yield Finding("upstream", "note", problem, "hexhub package clashes", cause="names")


def check_open_files(status: dict[str, Any]) -> Iterator[Finding]:
    """Report the node's limit on open files, which 0.12 omits."""
    if (files := status.get("open_files")) is None:
        return
    message = f"the open file limit is {files['limit'] or 'not set'}"
    if files["exhausted"]:
        yield Finding("files", "bad", f"{message}, and the node has reached it", RAISE)
    elif files["limit"] and files["limit"] < FILES_WARN:
        yield Finding("files", "note", message, RAISE)
    else:
        yield Finding("files", "ok", message)


def check_background_tasks(tasks: list[dict[str, Any]]) -> Iterator[Finding]:
    """Yield a finding for each task that has failed since startup, and a summary of the others."""
    failed = [task for task in tasks if task["failures"]]
    for task in failed:
        about = f"task {task['name']}"
        summary = f"failures: {task['failures']}, last success: {task['last_success'] or 'none'}"
        if task["consecutive_failures"]:
            fix = "fix the cause; the task is retried automatically"
            cause = TASK_CAUSES.get(task["name"], "")
            message = f"{task['last_error']} ({summary})"
            yield Finding(about, "bad", message, fix, cause=cause, is_summary=True)
        else:
            yield Finding(about, "ok", summary)
    yield Finding(
        "tasks",
        "ok",
        f"{len(tasks) - len(failed)} of {len(tasks)} background tasks have no failures",
    )
