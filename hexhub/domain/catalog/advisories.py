"""Security advisories imported from OSV exports, and the releases that they affect.

An import touches the affected packages, so that their registry entries and pages are rebuilt.

An advisory selects its releases by binary search.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from functools import cache

import msgspec

from cluster import Transaction, View
from hexhub.domain.catalog import advisory_statements as statements, packages
from hexhub.domain.core import audit, mail_queue
from hexhub.domain.core.audit import Origin
from hexhub.errors import Malformed
from hexhub.formats.advisories import osv
from hexhub.formats.dependencies import package_urls
from hexhub.formats.packages.version import SortKey, sort_key
from hexhub.formats.repository import registry as wire
from hexhub.schema import (
    EVERY_REPOSITORY,
    PUBLIC,
    UNKNOWN_SOURCE,
    Advisory,
    AdvisoryMove,
    AdvisoryRange,
    AdvisoryStatement,
    AffectedPackage,
    NamedUpstream,
    Package,
    Release,
)

API_URL = "https://api.osv.dev/v1/vulns/"
HTML_URL = "https://osv.dev/vulnerability/"
OSV_PREFIXES = ("CVE-", "EEF-", "GHSA-", "OSV-")
"""Prefixes of the Hex advisory IDs on osv.dev. Other IDs are internal advisories."""
LISTED_MAX = 10
"""The maximum number of versions in an email, and of packages in a warning."""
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
    source: str = statements.ADMINISTRATOR,
    is_partial: bool = False,
) -> list[str]:
    """Store an administrator's or the feed's records. Returns the IDs of the changed advisories.

    A partial record changes only the packages that it names, not their whole repositories.
    """
    upstreams = [(row.name, row.url) for row in tx.scan(NamedUpstream)]
    stated = [
        (each.id, _statement(tx, each, source, upstreams, hub_url, is_partial)) for each in entries
    ]
    return add_statements(tx, origin, [(id, each) for id, each in stated if each], now)


def put_and_explain(
    tx: Transaction,
    origin: Origin,
    entries: Sequence[osv.Vulnerability],
    now: datetime,
    hub_url: str,
    is_partial: bool = False,
) -> tuple[list[str], dict[str, str]]:
    """Like `put`, and also describe, by ID, the effects that an administrator may not expect."""
    before = {each.id: tx.get(Advisory, each.id) for each in entries}
    changed = put(tx, origin, entries, now, hub_url, is_partial=is_partial)
    upstreams = [(row.name, row.url) for row in tx.scan(NamedUpstream)]
    warnings = {}
    for entry in entries:
        earlier, row = before[entry.id], tx.get(Advisory, entry.id)
        statement = _statement(tx, entry, statements.ADMINISTRATOR, upstreams, hub_url, is_partial)
        if earlier is None or row is None or statement is None:
            continue
        if contradicted := statements.contradicted_packages(row, statement):
            warnings[entry.id] = (
                f"another record also decides about {_list_names(contradicted)}: to override it, set "
                f"`modified` to a time after {row.modified_at.isoformat()}"
            )
        elif entry.withdrawn_at and not row.withdrawn_at:
            warnings[entry.id] = (
                f"still applies to {_list_names(row.packages)}: to withdraw it everywhere, omit `affected`"
            )
        elif not entry.withdrawn_at and (cleared := {*earlier.packages} - {*row.packages}):
            warnings[entry.id] = f"no longer applies to {_list_names(cleared)}"
        elif {*row.packages} - {*earlier.packages} and (
            others := _entered_packages(row, statement)
        ):
            # It may correct the repository of an earlier record, which looks like an extension.
            warnings[entry.id] = (
                f"an earlier record still applies to {_list_names(others)}: if that is wrong, import "
                "a withdrawal that names those packages"
            )
    return changed, warnings


def _entered_packages(row: Advisory, other: AdvisoryStatement) -> set[str]:
    """The affected packages that an administrator may have named in other repositories."""
    entered = (
        each for each in row.statements if each.source in (statements.ADMINISTRATOR, UNKNOWN_SOURCE)
    )
    own = {one.repository for one in other.affected}
    names = {one.name for each in entered for one in each.affected if one.repository not in own}
    return names.intersection(row.packages)


def _list_names(names: Collection[str]) -> str:
    return _abbreviate(sorted(names))


def _abbreviate(items: Sequence[str]) -> str:
    more = len(items) - LISTED_MAX
    return ", ".join(items[:LISTED_MAX]) + (f" and {more} more" if more > 0 else "")


def add_statements(
    tx: Transaction, origin: Origin, stated: Iterable[tuple[str, AdvisoryStatement]], now: datetime
) -> list[str]:
    """Store statements by advisory ID. Returns the IDs of the changed advisories."""
    updates: list[tuple[Advisory, Advisory | None]] = []
    for id, statement in stated:
        before = tx.get(Advisory, id)
        row = statements.with_statement(id, before, statement, now)
        if before is None or row.revised_at != before.revised_at:
            updates.append((row, before))
        elif set(row.statements) == set(before.statements):
            continue
        tx.put(row)
    entries = (one for rows in updates for row in rows if row for one in row.affected)
    _touch(tx, {(one.repository, one.package) for one in entries}, now)

    @cache
    def active_releases(repository: str, name: str) -> list[Release]:
        found = (each for each in tx.scan(Release, repository, name) if each.retirement is None)
        return sorted(found, key=_order)

    for row, before in updates:
        _notify_owners(tx, row, before, active_releases, now)
    if changed := list(dict.fromkeys(row.id for row, _ in updates)):
        audit.record(tx, origin, "advisory.import", {"ids": changed}, now)
    return changed


def _statement(
    view: View,
    entry: osv.Vulnerability,
    source: str,
    upstreams: Sequence[package_urls.Upstream],
    hub_url: str,
    is_partial: bool,
) -> AdvisoryStatement | None:
    """Convert a record, or return None if it states nothing about Hex."""
    before = view.get(Advisory, entry.id)
    entry = _resolved(entry, before, upstreams, hub_url)
    if entry.affected:
        scope = {_scope_of(one, is_partial) for one in entry.affected}
    elif entry.other_ecosystem and before is not None:
        scope = {PUBLIC}
    elif entry.withdrawn_at is not None and not entry.other_ecosystem:
        scope = {EVERY_REPOSITORY}
    else:
        return None
    if source == statements.FEED:  # its records are complete
        scope |= {EVERY_REPOSITORY, PUBLIC}
    return statements.from_record(entry, source, scope)


def _scope_of(one: osv.Affected, is_partial: bool) -> str:
    """An unknown URL may be a vendor's, whose record must not clear the public packages."""
    if is_partial or (one.repository == PUBLIC and one.location not in (None, *package_urls.HEXPM)):
        return f"{one.repository}/{one.package}"
    return one.repository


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
        for each in (before.migrated().statements if before else ())
        for one in each.affected
        if one.location and one.repository != PUBLIC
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
        if is_named:
            yield msgspec.structs.replace(one, repository=upstream.name)
        if not is_named or one.repository != PUBLIC:
            yield one

    def reassigned(statement: AdvisoryStatement) -> AdvisoryStatement:
        entries = tuple(dict.fromkeys(each for one in statement.affected for each in assigned(one)))
        if set(entries) == set(statement.affected):
            return statement
        vacated = {one.name for one in statement.affected} - {one.name for one in entries}
        scope = tuple(sorted({*statement.scope, upstream.name} - vacated))
        return msgspec.structs.replace(statement, scope=scope, affected=entries)

    size_max = tx.size + REASSIGNED_SIZE_MAX
    for before in map(Advisory.migrated, list_all(tx)):
        stated = tuple(map(reassigned, before.statements))
        if stated != before.statements and tx.size < size_max:
            row = statements.derive(before.id, before, stated, before.moves, now)
            tx.put(row)
            _touch(tx, {(one.repository, one.package) for one in before.affected}, now)


def extended_to(
    view: View, repository: str, name: str, target: str, now: datetime
) -> Iterator[Advisory]:
    """Yield the rows to store so that a package's advisories also apply to it in `target`.

    The original entries remain, because lock files may still name the earlier repository.
    """
    for row in map(Advisory.migrated, list(view.find(Advisory, "package", f"{repository}/{name}"))):
        origins = {one.moved_from or repository for one in _affected_entries(row, repository, name)}
        added = (
            AdvisoryMove(package=name, origin=each, target=target)
            for each in sorted(origins - {target})
        )
        if (moves := tuple(dict.fromkeys((*row.moves, *added)))) != row.moves:
            yield statements.derive(row.id, row, row.statements, moves, now)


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
    effects = statements.effects_of(row)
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
        full_name = name if repository == PUBLIC else f"{repository}/{name}"
        values = {
            "advisory": row.id,
            "summary": effects[f"{repository}/{name}"].description.summary,
            "package": full_name,
            "versions": _abbreviate(versions),
            "link": f"/packages/{full_name}",
        }
        recipients = packages.notification_recipients(tx, package) or [repository]
        mail_queue.queue_for_users(tx, recipients, "advisory", values, now, about=[repository])


def list_all(view: View) -> list[Advisory]:
    """Every stored advisory, by id."""
    return list(view.scan(Advisory))


def of_package(view: View, repository: str, name: str) -> list[Advisory]:
    """The advisories about a package that are not withdrawn, by id, with its own ratings."""
    package = f"{repository}/{name}"
    found = view.find(Advisory, "package", package)
    return [statements.described_for(row, package) for row in found if row.withdrawn_at is None]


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


def registry_entry(row: Advisory, package_url: str = "") -> wire.Advisory:
    """Convert an advisory to its registry representation."""
    rating = row.cvss_rating
    return wire.Advisory(
        id=row.id,
        summary=row.summary,
        html_url=page_url(row, package_url),
        api_url=API_URL + row.id,
        severity=wire.Severity[rating.upper()] if rating else None,
        cvss_score=row.cvss_score,
        aliases=row.aliases,
    )


def page_url(row: Advisory, package_url: str = "") -> str:
    """Return the advisory's osv.dev URL, an internal one's reference, or else its package's tab."""
    if url := osv_url(row.id):
        return url
    for kind in REFERENCE_PRIORITY:
        for reference in row.references:
            if reference.type == kind and reference.url.startswith(("https://", "http://")):
                return reference.url
    return package_url and f"{package_url}?show=advisories"


def osv_url(advisory_id: str) -> str:
    """Return an advisory's page on osv.dev, which an internal advisory lacks."""
    return HTML_URL + advisory_id if advisory_id.upper().startswith(OSV_PREFIXES) else ""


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
