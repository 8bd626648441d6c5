"""The migration to schema 11."""

from __future__ import annotations

from cluster import Transaction
from hexhub.schema import public_packages, publisher_migration
from hexhub.schema.base import schema


@schema.migration(11)
def store_explicit_choices(tx: Transaction) -> None:
    """Store the facts that earlier releases derived from other rows."""
    public_packages.convert_zero_quota(tx)
    publisher_migration.store_authority(tx)
    publisher_migration.pin_unused(tx)
