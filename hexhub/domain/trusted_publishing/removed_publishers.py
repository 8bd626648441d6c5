"""Remembers the entries of deleted publishers, so that an outdated hub.yaml cannot restore them."""

from __future__ import annotations

from datetime import datetime

from cluster import Transaction, View
from hexhub.domain.accounts import grants, publisher_authority, sso_confirmation
from hexhub.domain.core.governance import governing_organization
from hexhub.domain.core.managed_items import get_managed, managed_row
from hexhub.domain.core.name_patterns import is_pattern
from hexhub.domain.trusted_publishing.config_values import name_of
from hexhub.schema import AppliedPart, Membership, Publisher, User

KIND, SOURCE_KIND = "removed publisher", "stopped publisher source"
PRUNED_KIND = "pruned publisher source"
"""No file names these kinds, so no prune deletes their rows."""


def record(tx: Transaction, row: Publisher, now: datetime) -> None:
    """Mark a publisher that is deleted or moved outside hub.yaml, with its creator."""
    creator = grants.creator(tx, row.created_by, row.created_at)
    tx.put(managed_row(KIND, name_of(row), now, creator))
    _forget_source(tx, PRUNED_KIND, row)
    if _is_stopped(tx, row, now) or has_left(tx, row.repository, row.package, creator, now):
        # Its entry may return with another workflow, or in the repository that a move leads to.
        tx.put(managed_row(SOURCE_KIND, _source(row), now, creator))
    else:
        _forget_source(tx, SOURCE_KIND, row)


def record_if_stopped(tx: Transaction, row: Publisher, now: datetime) -> None:
    """Mark a publisher that hub.yaml deletes, if an earlier file would otherwise restart it."""
    if _is_stopped(tx, row, now):
        record(tx, row, now)
    else:
        _forget_source(tx, SOURCE_KIND, row)
        tx.put(managed_row(PRUNED_KIND, _source(row), now))


def record_edit(tx: Transaction, former: Publisher, now: datetime) -> None:
    """Mark the former entry of an edited publisher, which may be removed later."""
    tx.put(managed_row(KIND, name_of(former), now))
    _forget_source(tx, PRUNED_KIND, former)


def was_pruned(view: View, source: tuple[str, str, str]) -> bool:
    """Whether hub.yaml deleted a working publisher of this source since its last edit or removal."""
    return get_managed(view, PRUNED_KIND, source) is not None


def find(view: View, name: tuple[str, ...]) -> AppliedPart | None:
    """Return an entry's mark. Its `account` is None after an edit."""
    return get_managed(view, KIND, name)


def forget(tx: Transaction, row: Publisher) -> None:
    """Delete the mark of a publisher that exists again."""
    if mark := find(tx, name_of(row)):
        tx.delete(mark)


def find_source(view: View, source: tuple[str, str, str]) -> AppliedPart | None:
    """Return the mark of a source whose last deleted publisher was stopped, or a departed user's."""
    return get_managed(view, SOURCE_KIND, source)


def has_left(view: View, repository: str, package: str, creator: str, now: datetime) -> bool:
    """Offboarding removes the publishers that a user controls, whichever account they act for."""
    if not creator.startswith("user:"):
        return False
    user = view.get(User, publisher_authority.to_name(creator))
    if user is None or user.disabled or sso_confirmation.is_lasting(view, user.username, now):
        return True
    organization = governing_organization(view, repository, package)
    return bool(
        organization and not (user.admin or view.get(Membership, organization, user.username))
    )


def _is_stopped(view: View, row: Publisher, now: datetime) -> bool:
    return any(publisher_authority.find_problems(view, row, now))


def to_source(repository: str, package: str, issuer: str, about: str) -> tuple[str, str, str]:
    """Name a source's marks. They follow a package to other repositories, but a pattern never moves."""
    return f"{repository}/{package}" if is_pattern(package) else package, issuer, about


def _source(row: Publisher) -> tuple[str, str, str]:
    return to_source(row.repository, row.package, row.issuer, row.about)


def _forget_source(tx: Transaction, kind: str, row: Publisher) -> None:
    if mark := get_managed(tx, kind, _source(row)):
        tx.delete(mark)
