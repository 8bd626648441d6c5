"""Records since when a restored or recovered hub has been waiting for a takeover.

Until the takeover, the original hub may still be running, as in a restore drill.
"""

from __future__ import annotations

from datetime import datetime

from cluster import Transaction, View
from hexhub.domain.core import audit, settings
from hexhub.domain.core.audit import Origin
from hexhub.schema import Setting

COPIED_AT = "copied_at"


def record_copy(tx: Transaction, now: datetime) -> None:
    """Record the first start on copied tables."""
    tx.put(Setting(name=COPIED_AT, value=now.isoformat().encode()))


def copied_at(view: View) -> datetime | None:
    """Return the time of the first start on copied tables; None after a takeover."""
    stored = settings.get(view, COPIED_AT)
    return datetime.fromisoformat(stored.decode()) if stored else None


def record_claim(
    tx: Transaction, origin: Origin, action: str, details: dict[str, str], now: datetime
) -> None:
    """Audit a claim of the storage or the backups, by which this hub replaces its original."""
    if (row := tx.get(Setting, COPIED_AT)) is not None:
        tx.delete(row)
    audit.record(tx, origin, action, details, now)
