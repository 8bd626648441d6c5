"""Formats findings and conditions for a terminal."""

from __future__ import annotations

from dataclasses import replace

import click

from hexhub.cli.framework.follow_ups import with_hub
from hexhub.cli.framework.node import Options
from hexhub.monitoring.findings.conditions import Condition
from hexhub.monitoring.findings.finding import Finding

LEVELS = {"ok": "ok  ", "note": "note", "bad": "BAD "}


def address_fix(options: Options, finding: Finding) -> Finding:
    """Make the suggested commands address this hub, and the member that has the problem."""
    if options.is_remote and not finding.is_local:
        options = replace(options, node=finding.members[0])
    with click.Context(click.get_current_context().command, obj=options):
        return replace(finding, fix=with_hub(finding.fix))


def describe_finding(finding: Finding, *, with_fix: bool = True) -> str:
    """Return a finding's line, and its next step."""
    has_fix = with_fix and finding.fix and finding.level != "ok"
    fix = f"\n      fix: {finding.fix}" if has_fix else ""
    is_elsewhere = len(finding.members) > 1 or not finding.is_local
    members = f" (on {', '.join(finding.members)})" if is_elsewhere else ""
    return f"{LEVELS[finding.level]}  {finding.check}: {finding.message}{members}{fix}"


def describe_condition(options: Options, condition: Condition) -> str:
    """Return a paragraph. Each finding retains its own line, which scripts may search for."""
    lines, fixes = (
        [f"\n{condition.impact.title()}: {condition.title}. {condition.effect}"],
        set[str](),
    )
    for each in (condition.findings[0], *condition.related):
        is_new = each.fix not in fixes and each in condition.findings
        lines.append(describe_finding(each, with_fix=is_new and not (fixes and each.is_summary)))
        fixes.add(each.fix)
    url = options.hub_url if options.is_remote else options.config.url
    return "\n".join([*lines, f"      manual: {url}{condition.manual_path}"])
