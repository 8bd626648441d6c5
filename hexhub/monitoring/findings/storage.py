"""Checks of storage ownership, sharing, garbage collection and damage."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from hexhub.monitoring.findings.finding import Finding
from hexhub.storage.ownership.rule import RESTORE_ADVICE, describe_empty_hub
from hexhub.storage.ownership.storage_ownership import advise_detached

CLAIM = "if no other cluster uses this storage, run `{}`"
TAKEOVER = "stop all but one copy of this hub, then run `hexhub takeover` on the remaining one"
SHARE = "see docs/reference/storage.md#shared-storage-in-a-cluster"
FREE = "enlarge the volume, or free up space on it"
PERMISSIONS = "check the disk, and the owner and permissions of the files in the storage"
REVIEW = "review `hexhub storage sweep --dry-run`, then run `hexhub storage sweep`"


def check_sharing(status: dict[str, Any]) -> Iterator[Finding]:
    """Report members that use other storage, and a migration."""
    about = "shared storage"
    if status["problem"]:
        yield Finding(about, "bad", status["problem"], SHARE)
    elif status["sharing"] == "verified" and status["members"]:
        names = ", ".join(each["name"] for each in status["members"])
        if all(each["storage"] == "local" for each in status["members"]):
            yield Finding(about, "ok", f"not needed: local storage is replicated with {names}")
        else:
            yield Finding(about, "ok", f"verified with {names}")
    for member in status["members"]:
        if member["sharing"] == "unverified":
            yield Finding(about, "note", f"not verified: {member['detail']}", cause="unverified")
        elif member["sharing"] == "mismatch" and not status["problem"]:
            yield Finding(about, "bad", member["detail"], SHARE)
    if status["migration"] != "none":
        message = f"in progress ({status['migration']}); garbage collection is suspended"
        yield Finding("storage migration", "note", message, "hexhub storage migration status")


def check_collection(status: dict[str, Any]) -> Iterator[Finding]:
    """Report the storage's ownership, garbage collection and damaged objects."""
    about = "garbage collection"
    if status.get("needs_restore"):
        yield Finding("storage", "bad", describe_empty_hub("the storage"), RESTORE_ADVICE)
    elif status.get("detached"):
        yield Finding("storage", "bad", status["problem"], advise_detached(status["problem"]))
    elif status.get("diverged"):
        yield Finding(about, "bad", f"disabled: {status['problem']}", TAKEOVER)
    elif status["problem"]:
        command = status["command"]
        fix = command if status.get("state") == "unusable" else CLAIM.format(command)
        yield Finding(about, "note", f"disabled: {status['problem']}", fix)
    elif status["halted"]:
        yield Finding(about, "bad", f"halted: {status['halted']}", REVIEW)
    else:
        yield Finding(about, "ok", "enabled; no other cluster uses this storage")
    if warning := status.get("space_warning"):
        yield Finding("disk", "bad", warning, FREE)
    if status.get("caching_paused"):
        yield Finding(
            "storage",
            "note",
            "caching is paused to leave disk space for publishing",
            FREE,
            cause="caching_paused",
        )
    if status["damaged"] and not status.get("detached"):  # which explains the missing objects
        missing, unreadable = status["missing"], status.get("unreadable", 0)
        counts = f"{missing} missing, {status['damaged'] - missing - unreadable} corrupt"
        fix = "hexhub storage verify --repair"
        if unreadable:
            counts, fix = f"{counts}, {unreadable} unreadable", f"{PERMISSIONS}, then run `{fix}`"
        yield Finding("objects", "bad", counts, fix)
    if count := status.get("unreadable_replaced"):
        message = f"unreadable objects that were replaced since this node started: {count}"
        yield Finding("objects", "note", message, PERMISSIONS, cause="objects_replaced")
