"""Tables for download counts."""

from __future__ import annotations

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
