"""Records since when a restored, recovered or stale hub has been waiting for a takeover.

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
STALE_AT = "stale_at"
TAKEOVER = "takeover"


def record_copy(tx: Transaction, now: datetime) -> None:
    """Record the first start on copied tables."""
    tx.put(Setting(name=COPIED_AT, value=now.isoformat().encode()))


def record_stale_start(tx: Transaction, at: datetime | None) -> None:
    """Record when the hub found that it had started as a stale copy, or None if it is current."""
    if at is not None:
        settings.put_once(tx, STALE_AT, at.isoformat().encode())
    elif (row := tx.get(Setting, STALE_AT)) is not None:
        tx.delete(row)


def restored_at(view: View) -> datetime | None:
    """Return the time of the first start on restored or recovered tables; None after a takeover."""
    return _read_time(view, COPIED_AT)


def stale_at(view: View) -> datetime | None:
    """Return the time from `record_stale_start`; None after a takeover."""
    return _read_time(view, STALE_AT)


def copied_at(view: View) -> datetime | None:
    """Return since when the tables are known to be a copy of either kind."""
    return max(filter(None, (restored_at(view), stale_at(view))), default=None)


def _read_time(view: View, name: str) -> datetime | None:
    stored = settings.get(view, name)
    return datetime.fromisoformat(stored.decode()) if stored else None


def record_claim(
    tx: Transaction, origin: Origin, action: str, details: dict[str, str], now: datetime
) -> None:
    """Audit a claim of the storage or the backups, by which this hub replaces its original."""
    if (row := tx.get(Setting, COPIED_AT)) is not None:
        tx.delete(row)
    record_stale_start(tx, None)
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
