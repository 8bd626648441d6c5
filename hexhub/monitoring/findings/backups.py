"""The check of scheduled backups."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from hexhub.formats.text.times import format_time
from hexhub.monitoring.findings.finding import Finding

ABOUT = "latest backup"
RUN = "fix the cause, then run `hexhub backup run`"
NOT_SCHEDULED = Finding(
    "backups",
    "note",
    "not scheduled on this node",
    "set HEXHUB_BACKUP_DIR on every member (docs/operations/backup.md)",
)
NEEDS_PASSPHRASE = Finding(
    "backup content",
    "bad",
    "backups lack the generated root secret, so they cannot restore this hub if it is lost",
    "set HEXHUB_BACKUP_PASSPHRASE_FILE on every voter, store a copy outside the hub, and run "
    "`hexhub backup run`",
    "backup_passphrase",
)


def report_unreadable(reason: str) -> Finding:
    """Report a destination that the node cannot list."""
    return Finding(ABOUT, "bad", reason, RUN)


def check_backups(status: dict[str, Any], now: datetime) -> Iterator[Finding]:
    """Report a foreign destination, and backups that failed, are overdue or cannot be restored."""
    latest, backup = status["latest_result"] or {}, status.get("latest_backup") or {}
    if status.get("needs_passphrase"):
        yield NEEDS_PASSPHRASE
    elif backup.get("lacks_secret"):
        message = f"{backup['name']} lacks the generated root secret"
        yield replace(NEEDS_PASSPHRASE, message=message, fix="hexhub backup run")
    if problem := status["problem"] or latest.get("error"):
        if backup:
            at = format_time(backup["at"])
            problem += f" (last complete backup: {backup['problem'] or at})"
        yield Finding(ABOUT, "bad", problem, status.get("command") or RUN)
        return
    if (warning := status.get("space_warning")) and status.get("incremental"):
        yield Finding("backup space", "bad", warning, "enlarge the volume before backups fail")
    elif warning:
        yield Finding(
            "backup space",
            "note",
            warning,
            "set HEXHUB_BACKUP_TYPE=incremental, which stores each object once, or make room: lower "
            "HEXHUB_BACKUP_KEEP, or use a larger disk (docs/operations/backup.md)",
        )
    if warning := latest.get("warning"):
        yield Finding(
            "backup retention",
            "bad",
            warning,
            "see docs/reference/backup.md#failures",
        )
    place, author = f"in {status['location']}", status.get("latest_node")
    is_listed = any(each["name"] == latest.get("file") for each in status["backups"])
    if author not in (None, status.get("node")) and not is_listed:
        if status["location"].startswith("s3://"):
            yield Finding(
                "backup destination",
                "bad",
                f"the latest backup, which {author} created, is not {place}",
                "set the same HEXHUB_BACKUP_DIR on every voter, then run `hexhub backup run`",
            )
        else:
            place = f"on {author}, which has another backup directory"
    if problem := backup.get("problem"):
        yield Finding(ABOUT, "bad", problem, "check the destination, then run `hexhub backup run`")
        return
    times = [each["created_at"] for each in status["backups"] if each["complete"]]
    if latest and not status["location"].startswith("s3://"):
        times.append(latest["at"])  # the file may be in another member's directory
    limit = timedelta(seconds=2 * status["interval_seconds"])
    # A backup that a wrong clock dated in the future must not hide overdue ones.
    plausible = (at for at in map(datetime.fromisoformat, times) if at - now < limit)
    newest = max(plausible, default=None)
    if newest is None:
        yield Finding(ABOUT, "note", f"none yet in {status['location']}", "hexhub backup run")
    elif now - newest > limit:
        yield Finding(ABOUT, "bad", f"overdue: created {format_time(newest)}", RUN)
    else:
        yield Finding(ABOUT, "ok", f"created {format_time(newest)} {place}")
