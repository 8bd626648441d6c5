"""Formats access reviews for the terminal."""

from __future__ import annotations

from typing import Any

from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.node import format_table

SECTIONS = {
    "organizations": ("Organizations", ("name", "role", "groups")),
    "packages": ("Owned packages", ("name", "level", "owning_organization", "command")),
    "keys": ("Personal API keys", ("name", "permissions", "last_used_at", "expires_at")),
    "sessions": ("Sessions", ("kind", "name", "expires_at")),
    "approvals": ("Approvals of staged releases", ("package", "version")),
    "grants": ("Grants created", ("kind", "organization", "name", "command")),
}
HEADINGS = {
    "owning_organization": "VIA ORGANIZATION",
    "command": "REMOVE WITH",
    "last_used_at": "LAST USED",
    "expires_at": "EXPIRES",
}


def format_block(account: dict[str, Any]) -> str:
    """Describe an account's SSO block, if any."""
    since = account.get("blocked_since")
    return f"blocked since {since[:10]}" if since else ""


def format_report(report: dict[str, Any]) -> str:
    """The output of `hexhub user access`."""
    role = ", hub administrator" if report["admin"] else ""
    state = (report["state"] == "active" and format_block(report)) or report["state"]
    parts = [f"{report['username']}: {state}{role}"]
    if state != "active":
        remaining = " The grants below still work." if report["grants"] else ""
        parts.append(f"Roles and personal keys give no access.{remaining}")
    for section, (title, fields) in SECTIONS.items():
        rows = [tuple(_cell(field, row.get(field)) for field in fields) for row in report[section]]
        headings = tuple(HEADINGS.get(field, field.upper()) for field in fields)
        parts.append(f"{title}\n{format_table(rows, headings)}" if rows else f"{title}: none")
    if orphaned := report["orphaned_packages"]:
        rows = [(row["name"], with_hub(row["next_step"])) for row in orphaned]
        table = format_table(rows, ("NAME", "REASSIGN WITH"))
        parts.append(f"Packages without an active full owner\n{table}")
    return "\n\n".join(parts)


def _cell(field: str, value: str | list[str] | None) -> str:
    text = (", ".join(value) if isinstance(value, list) else value) or "-"
    return with_hub(text) if field == "command" else text
