"""Security advisories imported from OSV exports, and the releases that they affect.

An import touches the affected packages, so that their registry entries and pages are rebuilt.

An advisory selects its releases by binary search.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence, Set
from dataclasses import replace
from datetime import datetime
from functools import cache

import msgspec

from cluster import Transaction, View
from hexhub.domain.catalog import packages
from hexhub.domain.core import audit, mail_queue
from hexhub.domain.core.audit import Origin
from hexhub.errors import Malformed
from hexhub.formats.advisories import osv
from hexhub.formats.advisories.osv_ranges import Range
from hexhub.formats.dependencies import package_urls
from hexhub.formats.packages.version import SortKey, sort_key
from hexhub.formats.repository import registry as wire
from hexhub.schema import (
    PUBLIC,
    Advisory,
    AdvisoryRange,
    AffectedPackage,
    NamedUpstream,
    Package,
    Reference,
    Release,
)

API_URL = "https://api.osv.dev/v1/vulns/"
HTML_URL = "https://osv.dev/vulnerability/"
OSV_PREFIXES = ("CVE-", "EEF-", "GHSA-", "OSV-")
"""Prefixes of the Hex advisory IDs on osv.dev. Other IDs are internal advisories."""
VERSIONS_MAX = 10
"""The maximum number of versions listed in an email."""
REFERENCE_PRIORITY = ("ADVISORY", "REPORT", "WEB", "ARTICLE")
"""Reference types in order of preference."""
REASSIGNED_SIZE_MAX = 256 * 1024
"""Keeps the transaction that adds an upstream small. The next import reassigns the remainder."""


def put(
    tx: Transaction,
    origin: Origin,
    entries: Sequence[osv.Vulnerability],
    now: datetime,
    hub_url: str = "",
    *,
    from_package_export: bool = False,
) -> list[str]:
    """Store advisories. Returns the ids of those that are new or changed."""
    changed: list[str] = []
    touched: set[tuple[str, str]] = set()
    upstreams = [(row.name, row.url) for row in tx.scan(NamedUpstream)]
    updates: list[tuple[Advisory, Advisory | None]] = []
    for entry in entries:
        before = tx.get(Advisory, entry.id)
        update = _updated_by_package_export if from_package_export else _updated
        row = update(before, _resolved(entry, before, upstreams, hub_url))
        if row is not None and before is not None and not from_package_export:
            row = _with_newer_exports(row, before)
        if row is None or row == before:
            continue
        tx.put(row)
        changed.append(row.id)
        updates.append((row, before))
        for one in (*row.affected, *(before.affected if before else ())):
            touched.add((one.repository, one.package))
    _touch(tx, touched, now)

    @cache
    def active_releases(repository: str, name: str) -> list[Release]:
        found = (each for each in tx.scan(Release, repository, name) if each.retirement is None)
        return sorted(found, key=_order)

    for row, before in updates:
        _notify_owners(tx, row, before, active_releases, now)
    if changed:
        audit.record(tx, origin, "advisory.import", {"ids": changed}, now)
    return changed


def merge(
    tx: Transaction,
    origin: Origin,
    upstream: str,
    entries: Sequence[osv.Vulnerability],
    partial: Set[str],
    now: datetime,
    *,
    from_package_export: bool = False,
) -> list[str]:
    """Like `put`, for records from an export, which cover only one upstream or repository.

    The records whose ids are in `partial` do not cover all of its packages either.
    """
    merged = (_merged(tx.get(Advisory, e.id), e, upstream, e.id in partial) for e in entries)
    return put(tx, origin, list(merged), now, from_package_export=from_package_export)


def _merged(
    before: Advisory | None, entry: osv.Vulnerability, upstream: str, is_partial: bool
) -> osv.Vulnerability:
    """Complete an exported record with the stored parts that it does not cover."""
    affected = [replace(one, repository=upstream, location=None) for one in entry.affected]
    if before is None or not affected:
        return replace(entry, affected=tuple(affected), other_ecosystem=False)
    named = {one.package for one in affected}
    # A record of the same age corrects nothing, so a package that it lacks was added here.
    is_complete = not is_partial and entry.modified_at > before.modified_at
    for one in before.affected:
        is_covered = one.repository == upstream and (is_complete or one.package in named)
        may_be_vendors = one.repository == PUBLIC and one.location is not None
        if one.moved_from is None and (may_be_vendors or not is_covered):
            ranges = tuple(Range(each.introduced, each.fixed, each.last) for each in one.ranges)
            affected.append(
                osv.Affected(one.repository, one.package, ranges, one.versions, one.location)
            )
    return replace(
        entry,
        summary=before.summary if entry.summary == entry.id else entry.summary,
        references=entry.references or tuple((each.type, each.url) for each in before.references),
        # A fixed order, so that repeating an import changes nothing.
        affected=tuple(sorted(affected, key=lambda one: (one.repository, one.package))),
    )


def _touch(tx: Transaction, names: Iterable[tuple[str, str]], now: datetime) -> None:
    for repository, name in names:
        package = tx.get(Package, repository, name)
        if package is not None:
            tx.put(packages.with_changes(package, now))


def _resolved(
    entry: osv.Vulnerability,
    before: Advisory | None,
    upstreams: Sequence[package_urls.Upstream],
    hub_url: str,
) -> osv.Vulnerability:
    """Assign each affected package to the repository at its `repository_url`."""
    # A record still names the earlier URL of a vendor that moved.
    known = {*upstreams} | {
        (one.repository, one.location)
        for one in (before.affected if before else ())
        if one.location and one.repository != PUBLIC and one.moved_from is None
    }

    @cache
    def repositories(location: str) -> list[str]:
        return package_urls.repositories_at(location, known, hub_url)

    affected = (
        replace(one, repository=repository)
        for one in entry.affected
        for repository in (repositories(one.location) if one.location else [one.repository])
    )
    return replace(entry, affected=tuple(affected))


def assign_to_upstream(tx: Transaction, upstream: NamedUpstream, now: datetime) -> None:
    """Reassign the entries that were imported before the upstream had its URL."""
    known = [(upstream.name, upstream.url)]

    def assigned(one: AffectedPackage) -> Iterator[AffectedPackage]:
        is_named = one.location and package_urls.repositories_at(one.location, known) != [PUBLIC]
        if is_named and one.moved_from is None:
            yield msgspec.structs.replace(one, repository=upstream.name)
        if not is_named or one.repository != PUBLIC:
            yield one

    size_max = tx.size + REASSIGNED_SIZE_MAX
    for row in list_all(tx):
        affected = tuple(dict.fromkeys(each for one in row.affected for each in assigned(one)))
        if set(affected) != set(row.affected) and tx.size < size_max:
            tx.put(msgspec.structs.replace(row, affected=affected))
            _touch(
                tx, {(one.repository, one.package) for one in {*row.affected} - {*affected}}, now
            )


def _updated_by_package_export(
    before: Advisory | None, entry: osv.Vulnerability
) -> Advisory | None:
    if before is not None and entry.modified_at < before.modified_at:
        return None
    if (row := _updated(before, entry)) is None:
        return None
    is_dated = (
        before is None or before.dated_by_package_export or row.modified_at > before.modified_at
    )
    return msgspec.structs.replace(row, dated_by_package_export=is_dated)


def _with_newer_exports(row: Advisory, before: Advisory) -> Advisory:
    """Keep a record from weakening a newer one that was imported from a package export."""
    newer = {name for name, date in before.package_export_dates if date > row.modified_at}
    retained = [one for one in before.affected if one.repository in newer]
    if not retained or before.withdrawn_at is not None:
        return row
    # The gate and the rules treat an unrated advisory as high.
    severest = max(row, before, key=lambda each: osv.RATINGS.index(each.cvss_rating or "high"))
    affected = dict.fromkeys((*row.affected, *retained))
    return msgspec.structs.replace(
        row,
        withdrawn_at=None,
        cvss_vector=severest.cvss_vector,
        cvss_score=severest.cvss_score,
        cvss_rating=severest.cvss_rating,
        affected=tuple(sorted(affected, key=lambda one: (one.repository, one.package))),
        package_export_dates=before.package_export_dates,
    )


def _is_outdated(entry: osv.Vulnerability, stored: Advisory) -> bool:
    if stored.dated_by_package_export:
        covered = {(one.repository, one.package) for one in stored.affected}
        if any((one.repository, one.package) not in covered for one in entry.affected):
            return False
    return entry.modified_at < stored.modified_at


def _updated(before: Advisory | None, entry: osv.Vulnerability) -> Advisory | None:
    """The row to store for an imported record, or None to ignore the record."""
    if before is not None and _is_outdated(entry, before):
        return None  # an old export must not undo a correction
    if entry.affected:
        row = _row(entry)
        if before is not None:
            row = msgspec.structs.replace(row, package_export_dates=before.package_export_dates)
        for one in before.affected if before else ():
            if one.moved_from is not None:  # the record still names the earlier repository
                row = _with_copies(row, one.moved_from, one.package, one.repository)
        return row
    if entry.other_ecosystem:
        return _row(entry) if before is not None else None
    if entry.withdrawn_at is None:
        return None
    return msgspec.structs.replace(
        before or _row(entry), withdrawn_at=entry.withdrawn_at, modified_at=entry.modified_at
    )


def extended_to(view: View, repository: str, name: str, target: str) -> Iterator[Advisory]:
    """Yield the rows to store so that a package's advisories also apply to it in `target`.

    The original entries remain, because lock files may still name the earlier repository.
    """
    for row in list(view.find(Advisory, "package", f"{repository}/{name}")):
        if (extended := _with_copies(row, repository, name, target)) != row:
            yield extended


def _with_copies(row: Advisory, repository: str, name: str, target: str) -> Advisory:
    copies = (
        msgspec.structs.replace(one, repository=target, moved_from=one.moved_from or repository)
        for one in _affected_entries(row, repository, name)
        if one.moved_from != target
    )
    added = tuple(one for one in copies if one not in row.affected)
    return msgspec.structs.replace(row, affected=row.affected + added)


def _notify_owners(
    tx: Transaction,
    row: Advisory,
    before: Advisory | None,
    active_releases: Callable[[str, str], list[Release]],
    now: datetime,
) -> None:
    """Email the owners of newly affected releases."""
    if row.withdrawn_at is not None:
        return
    for repository, name in {(one.repository, one.package) for one in row.affected}:
        package = tx.get(Package, repository, name)
        if package is None:
            continue
        releases = active_releases(repository, name)
        affected = affected_positions(row, releases)
        if before is not None and before.withdrawn_at is None:
            affected -= affected_positions(before, releases)
        versions = [releases[at].version for at in sorted(affected, reverse=True)]
        if not versions:
            continue
        more = len(versions) - VERSIONS_MAX
        full_name = name if repository == PUBLIC else f"{repository}/{name}"
        values = {
            "advisory": row.id,
            "summary": row.summary,
            "package": full_name,
            "versions": ", ".join(versions[:VERSIONS_MAX])
            + (f" and {more} more" if more > 0 else ""),
            "link": f"/packages/{full_name}",
        }
        recipients = packages.notification_recipients(tx, package) or [repository]
        mail_queue.queue_for_users(tx, recipients, "advisory", values, now, about=[repository])


def _row(entry: osv.Vulnerability) -> Advisory:
    return Advisory(
        id=entry.id,
        summary=entry.summary,
        aliases=entry.aliases,
        published_at=entry.published_at,
        modified_at=entry.modified_at,
        withdrawn_at=entry.withdrawn_at,
        cvss_vector=entry.vector,
        cvss_score=entry.score,
        cvss_rating=entry.rating,
        references=tuple(Reference(type=kind, url=url) for kind, url in entry.references),
        affected=tuple(
            AffectedPackage(
                repository=one.repository,
                package=one.package,
                ranges=tuple(
                    AdvisoryRange(introduced=each.introduced, fixed=each.fixed, last=each.last)
                    for each in one.ranges
                ),
                versions=one.versions,
                location=one.location,
            )
            for one in entry.affected
        ),
    )


def list_all(view: View) -> list[Advisory]:
    """Every stored advisory, by id."""
    return list(view.scan(Advisory))


def of_package(view: View, repository: str, name: str) -> list[Advisory]:
    """The advisories about a package that are not withdrawn, by id."""
    found = view.find(Advisory, "package", f"{repository}/{name}")
    return [row for row in found if row.withdrawn_at is None]


def affects(row: Advisory, release: Release) -> bool:
    """Whether an advisory affects a release."""
    return affects_version(row, release.repository, release.package, release.version)


def affects_version(row: Advisory, repository: str, package: str, version: str) -> bool:
    """As `affects`, for a release that is not in the tables.

    Raises Malformed for an invalid version.
    """
    parsed = sort_key(version)
    return any(
        version in one.versions or any(_within(parsed, each) for each in one.ranges)
        for one in _affected_entries(row, repository, package)
    )


def _affected_entries(row: Advisory, repository: str, package: str) -> Iterable[AffectedPackage]:
    return (one for one in row.affected if (one.repository, one.package) == (repository, package))


def _within(version: SortKey, range: AdvisoryRange) -> bool:
    if range.introduced is not None and version < sort_key(range.introduced):
        return False
    if range.fixed is not None and version >= sort_key(range.fixed):
        return False
    return range.last is None or version <= sort_key(range.last)


def affected_positions(row: Advisory, ascending: Sequence[Release]) -> set[int]:
    """Return the positions of the affected releases among one package's, sorted by version."""
    found: set[int] = set()
    if not ascending:
        return found
    for one in _affected_entries(row, ascending[0].repository, ascending[0].package):
        if listed := set(one.versions):
            found.update(at for at, each in enumerate(ascending) if each.version in listed)
        for each in one.ranges:
            start, stop = 0, len(ascending)
            if each.introduced is not None:
                start = bisect_left(ascending, sort_key(each.introduced), key=_order)
            if each.fixed is not None:
                stop = bisect_left(ascending, sort_key(each.fixed), key=_order)
            if each.last is not None:
                stop = bisect_right(ascending, sort_key(each.last), hi=stop, key=_order)
            found.update(range(start, stop))
    return found


def _order(release: Release) -> SortKey:
    return sort_key(release.version)


def requirements(row: Advisory, repository: str, package: str) -> list[str]:
    """The affected versions as readable requirements."""
    found = []
    for one in _affected_entries(row, repository, package):
        found += [_requirement(each) for each in one.ranges]
        if not one.ranges:
            found += [f"== {version}" for version in one.versions]
    return list(dict.fromkeys(found))


def _requirement(range: AdvisoryRange) -> str:
    parts = [f">= {range.introduced}"] if range.introduced else []
    parts += [f"< {range.fixed}"] if range.fixed else []
    parts += [f"<= {range.last}"] if range.last else []
    return " and ".join(parts) or ">= 0.0.0"


def registry_entry(row: Advisory) -> wire.Advisory:
    """Convert an advisory to its registry representation."""
    rating = row.cvss_rating
    return wire.Advisory(
        id=row.id,
        summary=row.summary,
        html_url=page_url(row),
        api_url=API_URL + row.id,
        severity=wire.Severity[rating.upper()] if rating else None,
        cvss_score=row.cvss_score,
        aliases=row.aliases,
    )


def page_url(row: Advisory) -> str:
    """Return the advisory's osv.dev URL or, for an internal advisory, its own reference."""
    if not row.id.upper().startswith(OSV_PREFIXES):
        for kind in REFERENCE_PRIORITY:
            for reference in row.references:
                if reference.type == kind and reference.url.startswith(("https://", "http://")):
                    return reference.url
    return HTML_URL + row.id


def with_local_advisories(view: View, package: wire.RegistryPackage) -> wire.RegistryPackage:
    """Add the locally stored advisories to an upstream registry entry, for rule evaluation.

    A version that cannot be compared counts as affected.
    """
    repository, name = package.repository or PUBLIC, package.name.lower()
    rows = of_package(view, repository, name)
    if not rows:
        return package
    first = len(package.advisories)

    def judged(release: wire.RegistryRelease) -> wire.RegistryRelease:
        ours = tuple(
            first + i
            for i, row in enumerate(rows)
            if may_affect(row, repository, name, release.version)
        )
        return replace(release, advisory_indexes=release.advisory_indexes + ours)

    return replace(
        package,
        advisories=package.advisories + tuple(registry_entry(row) for row in rows),
        releases=tuple(judged(release) for release in package.releases),
    )


def may_affect(row: Advisory, repository: str, package: str, version: str) -> bool:
    """Whether an advisory affects a version. An unparsable version counts as affected."""
    try:
        return affects_version(row, repository, package, version)
    except Malformed:
        return True
