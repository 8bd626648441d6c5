"""Tables for the mirror cache."""

from __future__ import annotations

from datetime import datetime

from cluster import Record
from hexhub.schema.base import schema


@schema.table("kept", key=("path",))
class CachedFile(Record, kw_only=True):
    """A verified, cached copy of an upstream file. `checksum` identifies it in storage.

    `path` is relative to the upstream repository, or starts with `installs/` or `api/`.
    `fetched_at` is when this content was downloaded. For a tarball, `removed_at` is when its
    release disappeared from the upstream registry. For a package, `confirmed_at` is when the
    upstream confirmed this content after its releases could no longer be replaced.
    """

    path: str
    checksum: bytes
    size: int
    upstream: str
    etag: str | None = None
    fetched_at: datetime
    removed_at: datetime | None = None
    confirmed_at: datetime | None = None


@schema.table("kept_uses", key=("path",))
class CachedFileUse(Record, kw_only=True):
    """When a cached file was last requested, to the hour. A row of its own, as in `key_uses`."""

    path: str
    used_at: datetime
