"""Example values for email templates."""

from __future__ import annotations

VALUES = dict.fromkeys(
    (
        "address",
        "count",
        *("event", "title", "time", "members"),
        "path",
        "releases",
        "repository",
        "advisory",
        "day",
        "found",
        "link",
        "name",
        "organization",
        "owner",
        "package",
        "provider",
        "publisher",
        "reason",
        "summary",
        "until",
        "username",
        "version",
        "versions",
        "who",
        "why",
    ),
    "acorn",
)
