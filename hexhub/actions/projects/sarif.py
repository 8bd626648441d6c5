"""The result of a lock file check as SARIF 2.1.0, for code scanning."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any
from urllib.parse import quote

import msgspec

from hexhub import __version__
from hexhub.actions.projects import lock_reports
from hexhub.actions.projects.lock_reports import LockReport
from hexhub.domain.projects.lock_findings import CheckedRelease, Finding
from hexhub.formats.configuration.rule_names import display_name
from hexhub.formats.text.control_characters import without_controls

SECURITY_SEVERITY = {"critical": "9.5", "high": "8.0", "medium": "5.5", "low": "2.0"}
"""The middle of each CVSS range, which code scanning maps back to the severity."""
URI_PUNCTUATION = "%/:?#@!$&'()*+,;="
TITLES = {
    "checksum": "Locked checksum differs from the registry",
    "retired": "Retired release ({id})",
    "rule": "Release blocked by the rule '{id}'",
    "license": "License blocked by the rule '{id}'",
    "cooldown": "Release in the cooldown of the rule '{id}'",
    "removed": "Removed release ({id})",
    "withheld": "Withheld upstream package",
    "unknown": "Unknown release",
}
"""These SARIF rules are shared between packages, so a title must not describe any one of them."""


def render(
    report: LockReport, path: str, hub_url: str, more_notes: Sequence[tuple[str, str]] = ()
) -> bytes:
    """Encode a lock file report as SARIF 2.1.0 JSON.

    `path` is the lock file's path in its source repository. A note has a level and a text.
    """
    rules: dict[str, dict[str, Any]] = {}
    uri = quote(path)
    results = [
        _result(each, one, uri, lock_reports.remedy(each, report.threshold), rules)
        for each in report.found
        for one in each.findings
    ]
    for each in report.releases:
        for one, row in each.accepted:
            suppression = {
                "kind": "external",
                "status": "accepted",
                "justification": row.reason,
                "properties": {"expiresOn": row.expires_on},
            }
            result = _result(each, one, uri, f"accepted until {row.expires_on}", rules)
            results.append(result | {"suppressions": [suppression]})
    notes = [("error", lock_reports.incomplete_message(report))] if report.incomplete else []
    notes += [("note", f"Not checked: {each}") for each in report.not_checked()]
    notes += more_notes
    invocation = {
        "executionSuccessful": not report.incomplete,
        "toolExecutionNotifications": [
            {"level": level, "message": {"text": without_controls(text)}} for level, text in notes
        ],
    }
    driver = {
        "name": "HexHub",
        "version": __version__,
        "informationUri": hub_url,
        "rules": list(rules.values()),
    }
    return msgspec.json.encode(
        {
            "$schema": "https://json.schemastore.org/sarif-2.1.0.json",
            "version": "2.1.0",
            "runs": [{"tool": {"driver": driver}, "invocations": [invocation], "results": results}],
        }
    )


def _result(
    each: CheckedRelease, one: Finding, uri: str, advice: str, rules: dict[str, dict[str, Any]]
) -> dict[str, Any]:
    """Build a result, and add its rule to `rules`."""
    id, name = f"{one.kind}/{one.id or each.release.name}", lock_reports.name(each)
    if id not in rules:
        rules[id] = _rule(id, one)
    location = {"artifactLocation": {"uri": uri}, "region": {"startLine": each.release.line}}
    return {
        "ruleId": id,
        "level": "error" if one.severity in ("high", "critical") else "warning",
        "message": {"text": without_controls(f"{name}: {lock_reports.describe(one)} - {advice}")},
        "locations": [{"physicalLocation": location}],
        "partialFingerprints": {"release/v1": f"{id} {name}"},
        "suppressions": [],  # SARIF requires this on every result of a run, or on none
    }


def _rule(id: str, one: Finding) -> dict[str, Any]:
    title = TITLES[one.kind].format(id=display_name(one.id)) if one.kind in TITLES else one.text
    title = without_controls(title) or id
    details = f"{title} ({', '.join((one.id, *one.aliases))})" if one.kind == "advisory" else title
    rule: dict[str, Any] = {
        "id": id,
        "shortDescription": {"text": title},
        "fullDescription": {"text": details},
        "help": {"text": f"{details} {one.url or ''}".strip()},
        "properties": {"security-severity": SECURITY_SEVERITY[one.severity], "tags": ["security"]},
    }
    return rule | ({"helpUri": quote(one.url, safe=URI_PUNCTUATION)} if one.url else {})
