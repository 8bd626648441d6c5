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
