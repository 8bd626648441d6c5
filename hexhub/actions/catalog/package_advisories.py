"""Lists a package's security advisories with their affected and fixed versions."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from itertools import islice, takewhile
from typing import TYPE_CHECKING

from hexhub.domain.catalog import advisories
from hexhub.errors import Malformed
from hexhub.formats.packages.version import is_stable, sort_key
from hexhub.formats.repository import registry as wire
from hexhub.schema import Advisory, Release

if TYPE_CHECKING:
    from cluster import View

RATINGS = ("critical", "high", "medium", "low")
UNRATED = len(RATINGS)


@dataclass(frozen=True, slots=True)
class AdvisorySummary:
    """An advisory prepared for display. `versions` are the affected releases."""

    id: str
    summary: str
    url: str
    rating: str | None
    score: float | None
    aliases: tuple[str, ...]
    published_at: datetime | None
    affected: tuple[str, ...]
    fixed: tuple[str, ...]
    versions: frozenset[str]

    @property
    def order(self) -> tuple[int, str]:
        """The sort key: most severe first, then by ID."""
        return RATINGS.index(self.rating) if self.rating in RATINGS else UNRATED, self.id

    def covers(self, other: AdvisorySummary) -> bool:
        """Whether `other` is the same vulnerability, without more versions or a higher rating."""
        return (
            not {self.id, *self.aliases}.isdisjoint((other.id, *other.aliases))
            and self.versions >= other.versions
            and self.order[0] <= other.order[0]
        )


def of_package(
    view: View,
    repository: str,
    name: str,
    releases: Sequence[Release],
    upstream: wire.RegistryPackage | None,
) -> list[AdvisorySummary]:
    """Merge imported advisories with those in the upstream's signed registry."""
    rows = advisories.of_package(view, repository, name)
    found = [_imported(row, repository, name, releases) for row in rows]
    if upstream is not None:
        signed = [
            _signed(each, at, upstream, releases) for at, each in enumerate(upstream.advisories)
        ]
        found += [each for each in signed if not any(one.covers(each) for one in found)]
    return sorted(found, key=lambda each: each.order)


def _imported(
    row: Advisory, repository: str, name: str, releases: Sequence[Release]
) -> AdvisorySummary:
    versions = _affected_versions(row, releases)
    named = (
        each.fixed
        for one in row.affected
        if (one.repository, one.package) == (repository, name)
        for each in one.ranges
        if each.fixed
    )
    return AdvisorySummary(
        id=row.id,
        summary=row.summary,
        url=advisories.page_url(row),
        rating=row.cvss_rating,
        score=row.cvss_score,
        aliases=row.aliases,
        published_at=row.published_at,
        affected=tuple(advisories.requirements(row, repository, name)),
        fixed=tuple(dict.fromkeys(named)) or _first_fixed(versions, releases),
        versions=frozenset(versions),
    )


def _affected_versions(row: Advisory, releases: Sequence[Release]) -> list[str]:
    """The affected versions, newest first. All count if a version cannot be compared."""
    ascending = releases[::-1]
    try:
        affected = advisories.affected_positions(row, ascending)
    except Malformed:
        return [each.version for each in releases]
    return [ascending[at].version for at in sorted(affected, reverse=True)]


def _signed(
    given: wire.Advisory, at: int, package: wire.RegistryPackage, releases: Sequence[Release]
) -> AdvisorySummary:
    affected = {each.version for each in package.releases if at in each.advisory_indexes}
    versions = [each.version for each in releases if each.version in affected]
    try:
        rating = wire.Severity(given.severity).name.lower() if given.severity else None
    except ValueError:
        rating = None
    safe = given.html_url.startswith(("https://", "http://"))
    return AdvisorySummary(
        id=given.id,
        summary=given.summary,
        url=given.html_url if safe else advisories.osv_url(given.id),
        rating=rating,
        score=given.cvss_score,
        aliases=given.aliases,
        published_at=None,
        affected=tuple(_version_ranges(affected, releases)),
        fixed=_first_fixed(versions, releases),
        versions=frozenset(affected),
    )


def _version_ranges(affected: set[str], releases: Sequence[Release]) -> Iterable[str]:
    """Group consecutive affected releases into ranges like `1.0.0 to 1.4.2`, newest first."""
    run: list[str] = []
    for version in [*(each.version for each in releases), ""]:
        if version in affected:
            run.append(version)
        elif run:
            yield run[0] if len(run) == 1 else f"{run[-1]} to {run[0]}"
            run = []


def _first_fixed(versions: Sequence[str], releases: Sequence[Release]) -> tuple[str, ...]:
    """The first stable release that is newer than every affected one."""
    if not versions:
        return ()
    newest = sort_key(versions[0])
    newer = list(takewhile(lambda each: newest < sort_key(each.version), releases))
    stable = (each.version for each in reversed(newer) if is_stable(each.version))
    return tuple(islice(stable, 1))
