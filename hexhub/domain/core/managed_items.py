"""The rows that mark items as managed by hub.yaml."""

from __future__ import annotations

import hashlib
from datetime import datetime

from cluster import View
from hexhub.domain.core.change_notices import ChangeNotice, NoticeKind
from hexhub.schema import AppliedPart


def managed_row(
    kind: str, name: tuple[str, ...], now: datetime, account: str | None = None
) -> AppliedPart:
    """Build the row that marks an item as managed."""
    return AppliedPart(id=_id(kind, name), kind=kind, name=name, applied_at=now, account=account)


def get_managed(view: View, kind: str, name: tuple[str, ...]) -> AppliedPart | None:
    """Return an item's row, if an applied file has named the item."""
    return view.get(AppliedPart, _id(kind, name))


def removal_notice(item: str) -> ChangeNotice:
    """Return the warning for the manual removal of a managed item."""
    return ChangeNotice(
        NoticeKind.MANAGED_ITEM,
        f"hub.yaml manages {item}.",
        "Delete that entry, or the next apply restores it.",
    )


def _id(kind: str, name: tuple[str, ...]) -> str:
    return hashlib.sha256("\0".join((kind, *name)).encode()).hexdigest()
