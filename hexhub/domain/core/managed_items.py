"""The rows that mark items as managed by hub.yaml."""

from __future__ import annotations

import hashlib
from datetime import datetime

from cluster import View
from hexhub.schema import AppliedPart


def managed_row(
    kind: str, name: tuple[str, ...], now: datetime, account: str | None = None
) -> AppliedPart:
    """Build the row that marks an item as managed."""
    return AppliedPart(id=_id(kind, name), kind=kind, name=name, applied_at=now, account=account)


def get_managed(view: View, kind: str, name: tuple[str, ...]) -> AppliedPart | None:
    """Return an item's row, if an applied file has named the item."""
    return view.get(AppliedPart, _id(kind, name))


def _id(kind: str, name: tuple[str, ...]) -> str:
    return hashlib.sha256("\0".join((kind, *name)).encode()).hexdigest()
