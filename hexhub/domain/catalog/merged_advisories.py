"""Adds imported advisories to a re-signed entry, for dependency policies and `mix hex.audit`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hexhub.domain.catalog import advisories
from hexhub.domain.catalog.advisory_statements import FEED
from hexhub.formats.repository import registry as wire
from hexhub.schema import Advisory


def add_imported(
    package: wire.RegistryPackage, repository: str, rows: Sequence[Advisory]
) -> wire.RegistryPackage:
    """Return `package` itself if it already states them all, as it usually does for a feed."""
    for row in rows:
        entry, position = _readable_entry(row, repository), len(package.advisories)
        same = {at for at, each in enumerate(package.advisories) if _covers(each, entry)}
        releases = tuple(
            replace(each, advisory_indexes=(*each.advisory_indexes, position))
            if same.isdisjoint(each.advisory_indexes)
            and advisories.may_affect(row, repository, package.name.lower(), each.version)
            else each
            for each in package.releases
        )
        if releases != package.releases:
            package = replace(package, advisories=(*package.advisories, entry), releases=releases)
    return package


def _covers(signed: wire.Advisory, imported: wire.Advisory) -> bool:
    is_same = not {signed.id, *signed.aliases}.isdisjoint({imported.id, *imported.aliases})
    return is_same and (signed.severity or 0) >= (imported.severity or 0)


def _readable_entry(row: Advisory, repository: str) -> wire.Advisory:
    """Anyone may be able to read the mirror, and only the feed's text is likely to be public."""
    entry = advisories.registry_entry(row)
    is_public = {each.source for each in row.migrated().statements} == {FEED}
    if is_public and all(each.repository == repository for each in row.affected):
        return entry
    return replace(entry, summary=row.id, html_url=advisories.osv_url(row.id))
