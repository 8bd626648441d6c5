"""Decides when a check that reads more than memory runs again."""

from __future__ import annotations

from dataclasses import dataclass

from hexhub.monitoring.findings.catalog import Cost

SLOW_INTERVAL_S = 900.0
RETRY_S = 60.0
PAUSE_MIN_S = 10.0
SCAN_PAUSE_FACTOR = 500
"""Each scan takes at most 0.2% of the time, however often the tables change."""


@dataclass(frozen=True, slots=True)
class Run:
    """`signal` is a cheap value that changes when the result may have changed."""

    started_at: float
    duration_s: float
    signal: object


def is_due(cost: Cost, last: Run, severities: set[str], signal: object, now: float) -> bool:
    """`severities` are those of the last run's findings."""
    age_s, has_changed = now - last.started_at, signal != last.signal
    if cost is Cost.VENDOR:  # never while the vendor works, and never often with a rejected key
        return age_s >= SLOW_INTERVAL_S and (has_changed or bool(severities - {"ok"}))
    if age_s >= SLOW_INTERVAL_S:
        return True
    if cost is Cost.TABLES and age_s < last.duration_s * SCAN_PAUSE_FACTOR:
        return False
    if has_changed:
        return age_s >= PAUSE_MIN_S
    return age_s >= RETRY_S and bool(severities & {"bad", "unchecked"})
