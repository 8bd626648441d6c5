"""Stores the facts of the newest imported export of each package.

An import compares the hub with these, so an older export cannot undo a retirement or add a removed
release. They include the releases that the hub lacks, because such an export may still bring them.
"""

from __future__ import annotations

from datetime import datetime
from typing import Any

import msgspec

from cluster import Transaction, View
from hexhub.domain.core.budget import Budget
from hexhub.errors import Invalid
from hexhub.formats.repository import resource_path
from hexhub.formats.repository.export_facts import CLOCK_SKEW_MAX, PackageFacts, ReleaseFact
from hexhub.schema import ImportedPackage, ImportedRelease


def parse(name: str, value: dict[str, Any], now: datetime) -> PackageFacts:
    """Validate a package's entry in an export. Raises Invalid."""
    try:
        facts = msgspec.convert(value, PackageFacts)
    except msgspec.ValidationError as error:
        raise Invalid({"facts": str(error)}) from None
    if resource_path.parse(f"packages/{name}") is None:
        raise Invalid({"package": "is invalid"})
    if not all(resource_path.parse(f"tarballs/{name}-{each}.tar") for each in facts.releases):
        raise Invalid({"facts": "have an invalid version"})
    # Every later export would look older until then.
    if facts.exported_at > now + CLOCK_SKEW_MAX:
        raise Invalid({"facts": "are dated in the future: correct the clocks of both hubs"})
    return facts


def read(view: View, repository: str, name: str) -> PackageFacts | None:
    """Return the stored facts of a package."""
    package = view.get(ImportedPackage, repository, name)
    if package is None:
        return None
    releases = {
        row.version: msgspec.convert(row, ReleaseFact, from_attributes=True)
        for row in view.scan(ImportedRelease, repository, name)
    }
    return PackageFacts(exported_at=package.exported_at, removed=package.removed, releases=releases)


def store_batch(tx: Transaction, repository: str, name: str, facts: PackageFacts) -> bool:
    """Store a part of the facts, unless newer ones are stored. Returns whether more remain."""
    package = tx.get(ImportedPackage, repository, name)
    if package is not None and package.exported_at > facts.exported_at:
        return False
    stored = {row.version: row for row in tx.scan(ImportedRelease, repository, name)}
    wanted = {
        version: ImportedRelease(
            repository=repository, package=name, version=version, **msgspec.structs.asdict(each)
        )
        for version, each in facts.releases.items()
    }
    budget = Budget(tx)
    for version in budget.take(
        each for each in wanted | stored if wanted.get(each) != stored.get(each)
    ):
        if version in wanted:
            tx.put(wanted[version])
        else:
            tx.delete(stored[version])
    if not budget.has_more:
        tx.put(
            ImportedPackage(
                repository=repository,
                package=name,
                exported_at=facts.exported_at,
                removed=facts.removed,
            )
        )
    return budget.has_more
