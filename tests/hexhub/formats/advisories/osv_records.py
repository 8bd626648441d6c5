"""An example OSV record with replaceable fields."""

from __future__ import annotations

from typing import Any

HIGH = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:N/A:N"


def advisory(**changed: Any) -> dict[str, Any]:
    return {
        "id": "EEF-CVE-2026-0001",
        "modified": "2026-02-03T04:05:06Z",
        "published": "2026-01-02T03:04:05Z",
        "summary": "Acorns  explode",
        "aliases": ["CVE-2026-0001"],
        "severity": [{"type": "CVSS_V3", "score": HIGH}],
        "references": [{"type": "WEB", "url": "https://example.org/a"}],
        "affected": [
            {
                "package": {"ecosystem": "Hex", "name": "acorn", "purl": "pkg:hex/acorn"},
                "ranges": [
                    {"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": "1.2.0"}]},
                    {"type": "GIT", "events": [{"introduced": "abc"}]},
                ],
                "versions": ["2.0.0-rc.1", "no version"],
            },
            {"package": {"ecosystem": "npm", "name": "acorn"}},
        ],
    } | changed
