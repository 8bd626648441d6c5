"""Checks of the database tables."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from hexhub.formats.text.times import format_time
from hexhub.monitoring.findings.finding import Finding

MANUAL = "docs/operations/storage-verification.md#check-the-database-tables-for-corruption"


def check_comparison(value: dict[str, Any]) -> Iterator[Finding]:
    """Report the last comparison. A member starts its first within two minutes, or its task fails."""
    if value["damage"]:
        return
    is_scheduled = set(value["not_compared"].values()) == {"not compared yet"}
    if value["comparison"] == "incomplete" and is_scheduled:
        yield Finding("tables", "ok", "no damage found at startup; a comparison is scheduled")
    else:
        yield describe_comparison(value)


def check_own_tables(value: dict[str, Any]) -> Iterator[Finding]:
    """Report damage, a rebuild, and a failed snapshot transfer."""
    if value["damage"]:
        yield describe_comparison(value)
    if error_text := value["snapshot_transfer_error"]:
        problem = f"this node is behind, and failed to receive a snapshot: {error_text}"
        yield Finding("tables", "bad", problem, "fix the cause; the transfer is retried")
    if rebuild := value["rebuild"]:
        problem = f"rebuilt at {rebuild['at']}, because {rebuild['reason']}"
        fix = f"check the disk, then delete {rebuild['folder']}"
        yield Finding("tables", "note", problem, fix, cause="tables_rebuilt")


def describe_comparison(value: dict[str, Any]) -> Finding:
    """The level is `ok` only if all members are intact and equal."""
    if value["damage"]:
        fix = f"the node rebuilds them automatically; check its disk ({MANUAL})"
        return Finding("tables", "bad", value["damage"], fix)
    if value["comparison"] == "different":
        names = ", ".join(value["differing"])
        if value["majority"]:
            fix = f"run `hexhub tables rebuild` on {names}"
            return Finding("tables", "bad", f"the rows of {names} differ from the majority's", fix)
        fix = f"start all voters and run `hexhub tables check`, or see {MANUAL}"
        return Finding("tables", "bad", f"rows differ ({names}), and no majority agrees", fix)
    if value["checked_at"] is None and value["comparison"] == "single":
        return Finding("tables", "ok", "no damage found at startup")
    if missing := value["not_compared"]:
        listed = ", ".join(f"{name} ({why})" for name, why in missing.items())
        problem = "not compared yet"
        if value["checked_at"]:
            at = format_time(value["checked_at"])
            problem = f"not compared in the last check, at {at}: {listed}"
        fix = "for a current result, run `hexhub tables check` while all members are up"
        return Finding("tables", "note", problem, fix, cause="unverified")
    result = "intact" if value["comparison"] == "single" else "equal on all members"
    return Finding("tables", "ok", f"{result} at entry {value['index']}, {value['checked_at']}")
