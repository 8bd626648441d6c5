"""Remembers the entries of deleted publishers, so that an outdated hub.yaml cannot restore them."""

from __future__ import annotations

from datetime import datetime

from cluster import Transaction, View
from hexhub.domain.accounts import grants
from hexhub.domain.core.managed_items import get_managed, managed_row
from hexhub.domain.trusted_publishing.config_values import name_of
from hexhub.schema import AppliedPart, Publisher

KIND = "removed publisher"
"""No file names this kind, so no prune deletes its rows."""


def record(tx: Transaction, row: Publisher, now: datetime) -> None:
    """Mark a publisher that is deleted or moved outside hub.yaml, with its creator."""
    tx.put(managed_row(KIND, name_of(row), now, grants.creator(tx, row.created_by, row.created_at)))


def record_edit(tx: Transaction, name: tuple[str, ...], now: datetime) -> None:
    """Mark the former entry of an edited publisher, which may be removed later."""
    tx.put(managed_row(KIND, name, now))


def find(view: View, name: tuple[str, ...]) -> AppliedPart | None:
    """Return an entry's mark. Its `account` is None after an edit."""
    return get_managed(view, KIND, name)


def forget(tx: Transaction, row: Publisher) -> None:
    """Delete the mark of a publisher that exists again."""
    if mark := find(tx, name_of(row)):
        tx.delete(mark)
