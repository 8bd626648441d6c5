"""Writes, expires and evicts the rows of the download history."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice, takewhile

from cluster import Transaction, View
from hexhub.domain.core.budget import Budget
from hexhub.formats.repository.download_events import DownloadEvent
from hexhub.schema import DownloadGap, DownloadRecord
from hexhub.schema.download_history import VERSION_PREFIX_LENGTH, short_digest

ROWS_MAX = 250_000


def record(tx: Transaction, day: str, events: Sequence[DownloadEvent]) -> None:
    """Add a day's downloads. A row that already covers the day is not written."""
    for downloader, release, ip in events:
        # The organization is part of the ID, so a package's next holder inherits no row.
        id = short_digest(*downloader, *map(str, release))
        version_prefix = release.version[:VERSION_PREFIX_LENGTH]
        stored = tx.get(DownloadRecord, release.package, version_prefix, id)
        if stored is not None and stored.first_day <= day <= stored.last_day:
            continue
        # A node that had no quorum may report an earlier day after a later one.
        tx.put(
            DownloadRecord(
                **downloader._asdict(),
                **release._asdict(),
                version_prefix=version_prefix,
                id=id,
                first_day=min(day, stored.first_day) if stored else day,
                last_day=max(day, stored.last_day) if stored else day,
                ip=stored.ip if stored and day < stored.last_day else ip,
            )
        )


def record_gap(tx: Transaction, day: str, dropped: int) -> None:
    """Count records that are missing from a day's history."""
    stored = tx.get(DownloadGap, day)
    tx.put(DownloadGap(day=day, dropped=dropped + (stored.dropped if stored else 0)))


def delete_expired(tx: Transaction, oldest_day: str) -> bool:
    """Delete one batch of the rows from before a day. Returns whether more remain."""
    budget = Budget(tx)
    records = takewhile(lambda row: row.last_day < oldest_day, tx.find(DownloadRecord, "day"))
    for row in budget.take(records):
        tx.delete(row)
    for gap in budget.take(takewhile(lambda gap: gap.day < oldest_day, tx.scan(DownloadGap))):
        tx.delete(gap)
    return budget.has_more


def count_excess(view: View) -> int:
    """Return the number of rows above the limit. This reads every key of the table."""
    return max(0, view.count(DownloadRecord) - ROWS_MAX)


def evict_oldest(tx: Transaction, count: int) -> int:
    """Delete one batch of the `count` least recently used rows, and return its size."""
    evicted = 0
    for row in Budget(tx).take(islice(tx.find(DownloadRecord, "day"), count)):
        tx.delete(row)
        record_gap(tx, row.last_day, 1)
        evicted += 1
    return evicted
