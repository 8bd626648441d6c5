"""Records since when a restored or recovered hub has been waiting for a takeover.

Until the takeover, the original hub may still be running, as in a restore drill.
"""

from __future__ import annotations

from datetime import datetime

import msgspec

from cluster import Transaction, View
from hexhub.domain.core import audit, settings
from hexhub.domain.core.audit import Origin
from hexhub.schema import Setting

COPIED_AT = "copied_at"
TAKEOVER = "takeover"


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


def record_takeover(tx: Transaction, cluster: str, at: datetime) -> None:
    """Date a cluster's latest takeover. Of two related hubs, the later takeover prevails."""
    at = max(at, taken_over_at(tx, cluster) or at)
    tx.put(Setting(name=TAKEOVER, value=msgspec.json.encode((cluster, at))))


def taken_over_at(view: View, cluster: str) -> datetime | None:
    """Return the time of a cluster's latest takeover. Copied tables have their original's row."""
    stored = settings.get(view, TAKEOVER)
    if stored is None:
        return None
    owner, at = msgspec.json.decode(stored, type=tuple[str, datetime])
    return at if owner == cluster else None
