"""The whole hub's daily totals, for the overview."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import date, timedelta
from itertools import islice

from msgspec.structs import replace

from cluster import Transaction, View
from hexhub.domain.catalog import downloads
from hexhub.schema import DailyUsage

DAYS = 30
PACKAGES_MAX = 500
WRITERS_MAX = 100
DELETIONS_MAX = 2
"""A day adds one row, so this catches up after a long stop."""

# These names are stored.
CACHE, UPSTREAM, HOSTED = "cache", "upstream", "hosted"
SAVED_BYTES, PUBLISHES = "saved_bytes", "publishes"
REFUSALS = ("denied", "removed", "withheld")


@dataclass(frozen=True, slots=True)
class Counts:
    """Additions to one day's row."""

    totals: Counter[str] = field(default_factory=Counter)
    packages: Counter[str] = field(default_factory=Counter)


@dataclass(frozen=True, slots=True)
class Batch:
    """One process's counts of one day. Its batches have increasing numbers."""

    writer: str
    number: int
    day: str
    counts: Counts
    releases: downloads.Counts


def add(tx: Transaction, batch: Batch) -> None:
    """Add a batch, unless an attempt with an unknown outcome already did."""
    row = tx.get(DailyUsage, batch.day) or DailyUsage(day=batch.day)
    writers = dict(row.batches)
    if writers.pop(batch.writer, -1) >= batch.number:
        return
    hosted = Counter({HOSTED: sum(batch.releases.values())})
    packages = Counter(row.packages) + batch.counts.packages
    tx.put(
        replace(
            row,
            totals=dict(Counter(row.totals) + batch.counts.totals + hosted),
            packages=dict(packages.most_common(PACKAGES_MAX)),
            batches=(*writers.items(), (batch.writer, batch.number))[-WRITERS_MAX:],
        )
    )
    downloads.add(tx, batch.releases)


def needs_measurement(view: View, today: date) -> bool:
    """Whether today's storage size is yet to be recorded."""
    row = view.get(DailyUsage, today.isoformat())
    return not (row and row.storage)


def begin_day(tx: Transaction, today: date, storage: Mapping[str, int]) -> None:
    """Record the storage size, and delete expired days. This is an idle hub's only write."""
    row = tx.get(DailyUsage, today.isoformat()) or DailyUsage(day=today.isoformat())
    for old in list(islice(tx.scan(DailyUsage), DELETIONS_MAX)):
        if old.day <= (today - timedelta(days=DAYS)).isoformat():
            tx.delete(old)
    tx.put(replace(row, storage=dict(storage)))


def recent(view: View, today: date) -> dict[date, DailyUsage | None]:
    """Return the last 30 days, oldest first. A day without a row has no data."""
    days = (today - timedelta(days=ago) for ago in reversed(range(DAYS)))
    found = {day: view.get(DailyUsage, day.isoformat()) for day in days}
    if found[today] is None:
        found[today] = DailyUsage(day=today.isoformat())
    return found
