"""Applies the advisories of a package export to the hosted packages of one repository.

The records are unsigned and their IDs are global, so they must not affect any other package.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta

import msgspec

from cluster import Transaction, View
from hexhub.domain.catalog import advisories
from hexhub.domain.core.audit import Origin
from hexhub.formats.advisories import osv
from hexhub.schema import Advisory, Package

CLOCK_SKEW_MAX = timedelta(days=1)


def apply(
    tx: Transaction,
    origin: Origin,
    repository: str,
    entries: Sequence[osv.Vulnerability],
    now: datetime,
) -> tuple[list[str], dict[str, str]]:
    """Return the IDs of the changed advisories, and the remaining differences by ID."""
    # A future date would make the hub ignore every genuine record with that ID until then.
    postdated = {each.id for each in entries if each.modified_at > now + CLOCK_SKEW_MAX}
    current = [
        each
        for each in entries
        if each.id not in postdated and not _is_superseded(tx, repository, each)
    ]
    restricted = [_restrict(tx, repository, each) for each in current]
    applicable = [each for each in restricted if each.affected]
    partial = {each.id for each in applicable}
    changed = advisories.merge(
        tx, origin, repository, applicable, partial, now, from_package_export=True
    )
    for each in current:
        if each.id in partial:
            _record_date(tx, repository, each)
    differences = {each.id: text for each in entries if (text := _compare(tx, repository, each))}
    return changed, differences | dict.fromkeys(postdated, "is dated in the future")


def _is_superseded(view: View, repository: str, entry: osv.Vulnerability) -> bool:
    """Whether a newer record was already imported from an export of this repository."""
    stored = view.get(Advisory, entry.id)
    newest = dict(stored.package_export_dates).get(repository) if stored else None
    return newest is not None and entry.modified_at < newest


def _record_date(tx: Transaction, repository: str, entry: osv.Vulnerability) -> None:
    """Store the record's own date, because a shared advisory's `modified_at` does not advance."""
    stored = tx.get(Advisory, entry.id)
    if stored is None or entry.modified_at < stored.modified_at:
        return
    dates = dict(stored.package_export_dates) | {repository: entry.modified_at}
    row = msgspec.structs.replace(stored, package_export_dates=tuple(sorted(dates.items())))
    if row != stored:
        tx.put(row)


def _restrict(view: View, repository: str, entry: osv.Vulnerability) -> osv.Vulnerability:
    """Drop the packages that are not hosted, and retain the fields that other packages share."""
    hosted = tuple(one for one in entry.affected if view.get(Package, repository, one.package))
    entry = replace(entry, affected=hosted)
    named = {(repository, one.package) for one in hosted}
    stored = view.get(Advisory, entry.id)
    if stored is None or all((one.repository, one.package) in named for one in stored.affected):
        return entry
    return replace(
        entry,
        summary=stored.summary,
        aliases=stored.aliases,
        published_at=stored.published_at,
        # A later date would make the hub ignore updates from the advisory's own source.
        modified_at=min(stored.modified_at, entry.modified_at),
        withdrawn_at=stored.withdrawn_at,
        vector=stored.cvss_vector,
        score=stored.cvss_score,
        rating=stored.cvss_rating,
        references=tuple((each.type, each.url) for each in stored.references),
    )


def _compare(view: View, repository: str, entry: osv.Vulnerability) -> str | None:
    stored = view.get(Advisory, entry.id)
    if stored is None:
        return "is missing on the hub"
    covered = {one.package for one in stored.affected if one.repository == repository}
    if missing := {one.package for one in entry.affected} - covered:
        return f"does not apply to {', '.join(sorted(missing))} on the hub"
    if (stored.withdrawn_at is None) != (entry.withdrawn_at is None):
        return "is withdrawn on the hub" if stored.withdrawn_at else "is not withdrawn on the hub"
    if stored.cvss_rating != entry.rating:
        return "has another severity on the hub"
    return None
