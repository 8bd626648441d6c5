"""Stores tombstones of deleted publishers, so that an outdated hub.yaml cannot restore them."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from enum import Enum

from cluster import Transaction, View
from hexhub.domain.accounts import grants, publisher_authority, sso_confirmation
from hexhub.domain.core.governance import governing_organization
from hexhub.domain.core.managed_items import get_managed, managed_row
from hexhub.domain.core.name_patterns import is_pattern
from hexhub.domain.trusted_publishing.config_values import name_of
from hexhub.schema import Account, Membership, Publisher, User


class Kind(Enum):
    """Tombstones are stored as managed items. No file names these kinds, so no prune deletes one."""

    ENTRY = "removed publisher"
    """The publisher of exactly this entry was removed, moved or edited."""
    STOPPED_SOURCE = "stopped publisher source"
    """The source's last deleted publisher was stopped, or a departed user's."""
    PRUNED_SOURCE = "pruned publisher source"
    """hub.yaml deleted a working publisher of the source since its last edit or removal."""


@dataclass(frozen=True, slots=True)
class Tombstone:
    """A removal records the publisher's creator, if it is known. An edit records none."""

    was_edited: bool
    creator: str


def record(tx: Transaction, row: Publisher, now: datetime) -> None:
    """Mark a publisher that is deleted or moved outside hub.yaml, with its creator."""
    creator = grants.creator(tx, row.created_by, row.created_at)
    tx.put(managed_row(Kind.ENTRY.value, name_of(row), now, creator))
    _delete(tx, Kind.PRUNED_SOURCE, _source(row))
    if _is_stopped(tx, row, now) or has_left(tx, row.repository, row.package, creator, now):
        # Its entry may return with another workflow, or in the repository that a move leads to.
        tx.put(managed_row(Kind.STOPPED_SOURCE.value, _source(row), now, creator))
    else:
        _delete(tx, Kind.STOPPED_SOURCE, _source(row))


def record_if_stopped(tx: Transaction, row: Publisher, now: datetime) -> None:
    """Mark a publisher that hub.yaml deletes, if an earlier file would otherwise restart it."""
    if _is_stopped(tx, row, now):
        record(tx, row, now)
    else:
        _delete(tx, Kind.STOPPED_SOURCE, _source(row))
        tx.put(managed_row(Kind.PRUNED_SOURCE.value, _source(row), now))


def record_edit(tx: Transaction, former: Publisher, now: datetime) -> None:
    """Mark the former entry of an edited publisher, which may be removed later."""
    tx.put(managed_row(Kind.ENTRY.value, name_of(former), now))
    _delete(tx, Kind.PRUNED_SOURCE, _source(former))


def find(view: View, kind: Kind, name: tuple[str, ...]) -> Tombstone | None:
    """Return a tombstone. `name` is an entry's name, or the result of `to_source`."""
    if (row := get_managed(view, kind.value, name)) is None:
        return None
    was_edited = kind is Kind.ENTRY and row.account is None
    return Tombstone(was_edited, creator=row.account or Account.UNKNOWN)


def forget(tx: Transaction, row: Publisher) -> None:
    """Delete the tombstone of a publisher that exists again."""
    _delete(tx, Kind.ENTRY, name_of(row))


def has_left(view: View, repository: str, package: str, creator: str, now: datetime) -> bool:
    """Offboarding removes the publishers that a user controls, whichever account they act for."""
    if not (username := Account(creator).user):
        return False
    user = view.get(User, username)
    if user is None or user.disabled or sso_confirmation.is_lasting(view, username, now):
        return True
    organization = governing_organization(view, repository, package)
    return bool(organization and not (user.admin or view.get(Membership, organization, username)))


def _is_stopped(view: View, row: Publisher, now: datetime) -> bool:
    return any(publisher_authority.find_problems(view, row, now))


def to_source(repository: str, package: str, issuer: str, about: str) -> tuple[str, str, str]:
    """Name a source's tombstones. They follow a package to other repositories, but a pattern never moves."""
    return f"{repository}/{package}" if is_pattern(package) else package, issuer, about


def _source(row: Publisher) -> tuple[str, str, str]:
    return to_source(row.repository, row.package, row.issuer, row.about)


def _delete(tx: Transaction, kind: Kind, name: tuple[str, ...]) -> None:
    if row := get_managed(tx, kind.value, name):
        tx.delete(row)
