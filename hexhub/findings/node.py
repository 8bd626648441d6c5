"""Checks of a node's readiness, components and background tasks."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from hexhub.findings.finding import Finding

HEALTH_LABELS = {"applied": "applied log index", "behind": "awaiting replication"}
MANUAL = "see docs/operations/README.md"
STORAGE_FIX = "check the storage's volume or bucket, and its settings"
QUORUM_FIX = "start the other voters, or see docs/operations/cluster-recovery.md#quorum-loss"
READINESS_FIXES = {
    "disk full": "free up space in the data directory",
    "disk read-only": "repair the data disk, and mount it writable",
    "drained": "hexhub cluster undrain",
    "no quorum": QUORUM_FIX,
    "storage cannot be written": STORAGE_FIX,
    "storage detached": STORAGE_FIX,
}


def check_health(health: dict[str, Any]) -> Iterator[Finding]:
    """Report the `status` and `body` of `/health`."""
    status, reason = health["status"], health["body"].get("reason")
    message, fix = f"/health returned {status}", READINESS_FIXES.get(reason, MANUAL)
    if status == 200:
        yield Finding("node", "ok", message)
    else:
        cause = f"not ready for writes: {reason} ({message})" if reason else message
        yield Finding("node", "bad", cause, fix)
    for part, state in health["body"].get("parts", {}).items():
        details = ", ".join(
            _describe_health(*each) for each in state.items() if each[0] not in ("ok", "fix")
        )
        if state.get("ok"):
            yield Finding(part, "ok", details or "healthy")
        elif part == "upstream":
            yield _report_upstream(state, details)
        else:
            cause = f"{reason} ({details})" if reason and part in ("cluster", "tables") else details
            yield Finding(part, "bad", cause, state.get("fix", fix))


def _report_upstream(state: dict[str, Any], details: str) -> Finding:
    """An outage is a note, because the cache covers it."""
    if state.get("key_unknown") and not state.get("offline"):
        problem = f"nothing is mirrored, because its public key is unknown ({details})"
        return Finding("upstream", "bad", problem, "set UPSTREAM_PUBLIC_KEY_FILE, and restart")
    if state.get("circuit") != "closed":
        problem = f"requests fail, so only cached files are served ({details})"
        return Finding("upstream", "note", problem, "check the upstream, proxy and firewall")
    fix = "hexhub package clashes" if state.get("name_clashes") else MANUAL
    return Finding("upstream", "note", details, fix)


def _describe_health(name: str, value: object) -> str:
    if isinstance(value, bool):
        value = "yes" if value else "no"
    return f"{HEALTH_LABELS.get(name, name.replace('_', ' '))} {value}"


def check_background_tasks(tasks: list[dict[str, Any]]) -> Iterator[Finding]:
    """Yield a finding for each task that has failed since startup, and a summary of the others."""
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
