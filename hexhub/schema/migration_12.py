"""The migration to schema 12."""

from __future__ import annotations

from cluster import Transaction
from hexhub.schema import url_key_findings
from hexhub.schema.base import schema


@schema.migration(12)
def convert_rows(tx: Transaction) -> None:
    """Convert the rows of 0.12.0. The new number also enables the controls that it would ignore."""
    url_key_findings.clear(tx)
