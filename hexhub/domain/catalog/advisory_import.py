"""Stores the advisories of a package export or a mirror export, as statements of that source.

Each function returns the IDs of the changed advisories, and the remaining differences by ID.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import datetime

from cluster import Transaction
from hexhub.domain.catalog import advisories, advisory_statements
from hexhub.domain.core.audit import Origin
from hexhub.formats.advisories import osv
from hexhub.formats.repository.export_facts import CLOCK_SKEW_MAX
from hexhub.schema import EVERY_REPOSITORY, PUBLIC, Advisory, AdvisoryStatement, Package


def apply_to_hosted(
    tx: Transaction,
    origin: Origin,
    repository: str,
    entries: Sequence[osv.Vulnerability],
    now: datetime,
) -> tuple[list[str], dict[str, str]]:
    """Apply a package export's records. They are unsigned, so they affect no upstream package."""
    stated, refused = [], {}
    for entry in entries:
        # An organization's package may arrive later, from an export that predates the advisory.
        own = tuple(
            one
            for one in entry.affected
            if repository != PUBLIC or tx.get(Package, PUBLIC, one.package)
        )
        if entry.modified_at > now + CLOCK_SKEW_MAX:
            # The hub would ignore every later export's record with that ID until then.
            refused[entry.id] = "is dated in the future"
        elif own:
            scope = [f"{repository}/{one.package}" for one in own]
            stated.append((entry.id, _statement(replace(entry, affected=own), repository, scope)))
        elif entry.withdrawn_at and not entry.affected:
            refused[entry.id] = "is not withdrawn on the hub, because the record names no package"
    changed, differences = _apply(tx, origin, stated, now)
    return changed, differences | refused


def apply_to_upstream(
    tx: Transaction,
    origin: Origin,
    upstream: str,
    entries: Sequence[osv.Vulnerability],
    now: datetime,
) -> tuple[list[str], dict[str, str]]:
    """Apply a mirror export's records about one upstream."""
    stated = []
    for entry in entries:
        scope = [f"{upstream}/{one.package}" for one in entry.affected]
        if entry.withdrawn_at:  # a hub exports a withdrawal only if it covers all repositories
            scope = [EVERY_REPOSITORY, upstream]
        elif scope and not entry.is_partial:
            scope = [upstream]
        if scope:
            stated.append((entry.id, _statement(entry, upstream, scope)))
    return _apply(tx, origin, stated, now)


def _statement(
    entry: osv.Vulnerability, repository: str, scope: Iterable[str]
) -> AdvisoryStatement:
    """An entry without versions only states that its package is not affected."""
    affected = tuple(
        replace(one, repository=repository, location=None)
        for one in entry.affected
        if one.ranges or one.versions
    )
    return advisory_statements.from_record(
        replace(entry, affected=affected), advisory_statements.EXPORT, scope
    )


def _apply(
    tx: Transaction, origin: Origin, stated: Sequence[tuple[str, AdvisoryStatement]], now: datetime
) -> tuple[list[str], dict[str, str]]:
    changed, differences = advisories.add_statements(tx, origin, stated, now), {}
    for id, statement in stated:
        row = tx.get(Advisory, id)
        if row and (contradicted := advisory_statements.contradicted_packages(row, statement)):
            parts = (f"{text} {name.partition('/')[2]}" for name, text in contradicted.items())
            differences[id] = f"{', '.join(parts)} on the hub"
    return changed, differences
