"""Converts stored advisories to OSV records for an export, one repository at a time."""

from __future__ import annotations

from collections.abc import Set
from typing import Any

from hexhub.formats.dependencies import package_urls
from hexhub.schema import PUBLIC, Advisory, AdvisoryRange, AffectedPackage


def to_osv(
    row: Advisory, upstream: str, names: Set[str], *, namespace: str = PUBLIC
) -> dict[str, Any] | None:
    """Return the part of an advisory about the packages `names` of an upstream, if there is one.

    `namespace` is the repository that its package URLs name.
    """
    record: dict[str, Any] = {"id": row.id, "modified": row.modified_at}
    if row.withdrawn_at is not None:
        record["withdrawn"] = row.withdrawn_at
        if not row.affected:  # the importing hub may have the rest
            return record
    entries = [one for one in row.affected if one.repository == upstream and one.package in names]
    if not entries:
        return None
    omitted = {one.package for one in row.affected} - {one.package for one in entries}

    def is_safe(text: str) -> bool:
        """Free text may name a package that the export must not disclose."""
        return not any(name in text.lower() for name in omitted)

    return record | {
        "published": row.published_at,
        "summary": row.summary if is_safe(row.summary) else row.id,
        "aliases": row.aliases,
        "severity": [{"type": _score_type(row.cvss_vector), "score": row.cvss_vector}]
        if row.cvss_vector
        else [],
        "database_specific": {
            "severity": row.cvss_rating,
            "partial": len(entries) < sum(one.repository == upstream for one in row.affected),
        },
        "references": [
            {"type": each.type, "url": each.url} for each in row.references if is_safe(each.url)
        ],
        "affected": [_entry(one, namespace) for one in entries],
    }


def is_partial(record: dict[str, Any]) -> bool:
    """Whether an exported record lacks some of the upstream's affected packages."""
    specific = record.get("database_specific")
    return isinstance(specific, dict) and bool(specific.get("partial"))


def _score_type(vector: str) -> str:
    return "CVSS_V4" if vector.startswith("CVSS:4") else "CVSS_V3"


def _entry(one: AffectedPackage, namespace: str) -> dict[str, Any]:
    # The import assigns the repository: the two hubs may know a vendor by different URLs.
    purl = package_urls.build(namespace, one.package)
    return {
        "package": {"ecosystem": "Hex", "name": one.package, "purl": purl},
        "ranges": [{"type": "SEMVER", "events": _events(each)} for each in one.ranges],
        "versions": one.versions,
    }


def _events(range: AdvisoryRange) -> list[dict[str, str]]:
    bounds = {
        "introduced": range.introduced or "0",
        "fixed": range.fixed,
        "last_affected": range.last,
    }
    return [{kind: version} for kind, version in bounds.items() if version]
