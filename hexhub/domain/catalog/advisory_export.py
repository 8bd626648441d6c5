"""Converts stored advisories to OSV records for an export, one repository at a time."""

from __future__ import annotations

from collections.abc import Set
from typing import Any

from hexhub.domain.catalog import advisory_statements
from hexhub.formats.dependencies import package_urls
from hexhub.schema import PUBLIC, Advisory, AdvisoryDescription, AdvisoryRange, AffectedPackage


def named_packages(row: Advisory, repository: str) -> set[str]:
    """Return the packages of a repository that an advisory affects, or once affected."""
    prefix = f"{repository}/"
    names = (*row.packages, *row.former_packages)
    return {name.removeprefix(prefix) for name in names if name.startswith(prefix)}


def to_osv(
    row: Advisory, repository: str, names: Set[str], *, namespace: str = PUBLIC
) -> list[dict[str, Any]]:
    """Return an advisory's effect on the packages `names`, as one record for each description.

    A package that is no longer affected has an entry without versions, which also clears it on an
    earlier release. `namespace` is the repository that the package URLs name.
    """
    selected = sorted(name for name in named_packages(row, repository) if name in names)
    if not selected:
        return []
    effects = advisory_statements.effects_of(row)
    groups: dict[AdvisoryDescription, list[AffectedPackage]] = {}
    cleared = []
    for name in selected:
        if effect := effects.get(f"{repository}/{name}"):
            groups.setdefault(effect.description, []).extend(effect.affected)
        else:
            cleared.append(AffectedPackage(repository=repository, package=name))
    # The row's own text may be about another repository.
    blank = AdvisoryDescription(
        summary=row.id, published_at=row.published_at, cvss_rating=row.cvss_rating
    )
    groups.setdefault(next(iter(groups), blank), []).extend(cleared)
    # An earlier release applies the last record's rating to every package.
    order = sorted(groups, key=advisory_statements.severity)
    return [_record(row, each, groups[each], namespace) for each in order]


def unattached_withdrawal(row: Advisory) -> dict[str, Any] | None:
    """Return a withdrawal whose packages are unknown here. The importing hub may know them."""
    is_unattached = row.withdrawn_at and not row.affected and not row.former_packages
    return _header(row) if is_unattached else None


def _header(row: Advisory) -> dict[str, Any]:
    withdrawal = {"withdrawn": row.withdrawn_at} if row.withdrawn_at else {}
    return {"id": row.id, "modified": row.modified_at, **withdrawal}


def _record(
    row: Advisory, about: AdvisoryDescription, entries: list[AffectedPackage], namespace: str
) -> dict[str, Any]:
    included = {one.package for one in entries}
    omitted = {name.partition("/")[2] for name in (*row.packages, *row.former_packages)} - included

    def is_safe(text: str) -> bool:
        """Free text may name a package that the export must not disclose."""
        return not any(name in text.lower() for name in omitted)

    vector = about.cvss_vector
    return _header(row) | {
        "published": about.published_at,
        "summary": about.summary if is_safe(about.summary) else row.id,
        "aliases": about.aliases,
        "severity": [{"type": _score_type(vector), "score": vector}] if vector else [],
        "database_specific": {
            "severity": about.cvss_rating,
            "partial": included < named_packages(row, entries[0].repository),
            "hexhub_revised": row.revised_at,
        },
        "references": [
            {"type": each.type, "url": each.url} for each in about.references if is_safe(each.url)
        ],
        "affected": [_entry(one, namespace) for one in entries],
    }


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
