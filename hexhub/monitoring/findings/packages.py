"""Checks of rules, releases and package names."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from hexhub.formats.configuration.rule_names import display_name
from hexhub.formats.text.shell import format_command
from hexhub.monitoring.findings.finding import Finding

SHOWN_MAX = 10
SERVE_AGAIN = "hexhub package allow hexpm/NAME --wins upstream"


def check_rules(rows: list[dict[str, Any]]) -> Iterator[Finding]:
    """Report stored rules that probably miss their target."""
    for row in rows:
        remove = format_command(
            "hexhub rules remove",
            display_name(row["id"]),
            options=f"--repository {row['repository']}",
        )
        fix = f"if the rule is a mistake, add the intended one and run: {remove}"
        yield Finding("rules", "note", " ".join(row["warnings"]), fix)


def check_public_choice(state: dict[str, bool]) -> Iterator[Finding]:
    """Report a hub that published publicly before an upgrade, until an administrator chooses."""
    if state["is_default"] and state["has_packages"]:
        message = "this hub has public packages, but from 0.12.0 on it refuses new ones by default"
        fix = "hexhub package public refuse, and then allow single names; or to accept all, hexhub package public allow"
        yield Finding("packages", "note", message, fix, "public_packages")


def check_client_limits(report: dict[str, Any]) -> Iterator[Finding]:
    """Report stored releases whose locked builds will fail after a client upgrade."""
    by_package: dict[str, list[dict[str, Any]]] = {}
    for row in report["releases"]:
        by_package.setdefault(row["package"], []).append(row)
    for package, rows in by_package.items():
        versions = ", ".join(row["version"] for row in rows[:SHOWN_MAX])
        more = f" and {len(rows) - SHOWN_MAX} more" * (len(rows) > SHOWN_MAX)
        message = (
            f"newer Hex clients cannot unpack {package} {versions}{more}: {rows[0]['problem']}"
        )
        fix = "publish a version within the limits, update its dependents, and retire the old one"
        yield Finding("packages", "note", message, fix, "client_limits")
    if count := report["unchecked"]:
        message = f"releases not yet checked against the limits of newer Hex clients: {count}"
        fix = (
            "the leader reads them in the background; if the count stays, run hexhub storage verify"
        )
        yield Finding("packages", "note", message, fix)


def check_withheld_names(rows: list[dict[str, Any]]) -> Iterator[Finding]:
    """Report cached upstream packages that are no longer served."""
    if names := [row["name"] for row in rows]:
        message = f"cached upstream packages are withheld, so builds that use them fail: {', '.join(names)}"
        fix = f"{SERVE_AGAIN}, or if that is intended, hexhub mirror evict NAME"
        yield Finding("names", "note", message, fix, "withheld_packages")


def check_removed_names(rows: list[dict[str, Any]]) -> Iterator[Finding]:
    """Report removed packages whose names exist upstream, until an exception selects a package."""
    if count := sum(row.get("state", "hosted") != "hosted" for row in rows):
        message = f"removed or reverted packages whose names exist upstream: {count}"
        fix = (
            "list them with hexhub package clashes, then run "
            "hexhub package allow REPOSITORY/NAME with --wins upstream or --wins own"
        )
        yield Finding("name clashes", "note", message, fix, "removed_names")
