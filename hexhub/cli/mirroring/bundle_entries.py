"""Finds the tarballs of a mirror export whose registry entry is not cached.

The importing hub verifies a tarball against its entry, and would reject them.
"""

from __future__ import annotations

from typing import Any

from hexhub.cli.framework.node import format_table

Row = dict[str, Any]
REASON = "its registry entry is not cached, and could not be fetched"


def missing_entries(rows: list[Row]) -> list[Row]:
    """Return a row with the path of each entry that a tarball needs and `rows` lacks."""
    needed = {entry for row in rows if (entry := _entry_path(row))}
    return [{"path": path} for path in needed - {row["path"] for row in rows}]


def omit_unverifiable(rows: list[Row]) -> tuple[list[Row], list[Row]]:
    """Return the rows to export, and the path and reason of each omitted tarball."""
    missing = {row["path"] for row in missing_entries(rows)}
    omitted = [
        {"path": row["path"], "reason": REASON} for row in rows if _entry_path(row) in missing
    ]
    return [row for row in rows if _entry_path(row) not in missing], omitted


def describe_omitted(omitted: list[Row]) -> str:
    """Format the omitted tarballs as a paragraph, or return "" if there are none."""
    rows = [(row["path"], row["reason"]) for row in omitted]
    return format_table(rows, ("OMITTED FILE", "REASON")) + "\n\n" if rows else ""


def _entry_path(row: Row) -> str | None:
    """The retained tarball of a removed release needs no entry, because it is not imported."""
    kind, _, file = str(row["path"]).partition("/")
    is_needed = kind == "tarballs" and not row.get("removed_at")
    return f"packages/{file.partition('-')[0]}" if is_needed else None
