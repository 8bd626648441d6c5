"""Tables for download counts."""

from __future__ import annotations

import msgspec

from cluster import Record
from hexhub.schema.base import schema


@schema.table("downloads", key=("repository", "package", "version", "day"))
class Downloads(Record, kw_only=True):
    """The download count of a release on one day (`YYYY-MM-DD`, UTC)."""

    repository: str
    package: str
    version: str
    day: str
    count: int


@schema.table("download_totals", key=("repository", "package", "version"))
class DownloadTotal(Record, kw_only=True):
    """The sum of a release's `Downloads` up to and including the day `through`.

    `recent` has the daily counts from that day backward, without trailing zeros. The row is derived
    from the daily rows, so deleting it changes no count (domain/catalog/downloads.py).
    """

    repository: str
    package: str
    version: str
    through: str
    count: int = 0
    recent: tuple[int, ...] = ()


@schema.table("daily_usage", key=("day",))
class DailyUsage(Record, kw_only=True):
    """The whole hub's use on one day (`YYYY-MM-DD`, UTC). Since schema 7."""

    day: str
    totals: dict[str, int] = msgspec.field(default_factory=dict)
    """The counters that domain/catalog/daily_usage.py names."""
    packages: dict[str, int] = msgspec.field(default_factory=dict)
    """The downloads of the most used packages of the public upstream."""
    storage: dict[str, int] = msgspec.field(default_factory=dict)
    """The stored bytes at the day's first measurement."""
    batches: tuple[tuple[str, int], ...] = ()
    """The last batch number of each recent writer, oldest first."""
