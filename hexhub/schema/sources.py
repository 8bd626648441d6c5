"""Tables for allowed sources. A `location` is a URL without its scheme."""

from __future__ import annotations

from datetime import datetime

from cluster import Record
from hexhub.schema.base import schema


@schema.table("sources", key=("location",))
class AllowedSource(Record, kw_only=True):
    """A URL prefix below which the hub mirrors public Git repositories and files."""

    location: str
    scheme: str
    created_at: datetime

    @property
    def url(self) -> str:
        """The prefix, without a trailing slash."""
        return f"{self.scheme}://{self.location}"


@schema.table("source_files", key=("location",))
class SourceFile(Record, kw_only=True):
    """A file's pinned checksum. The pin remains after the quota has evicted the content."""

    location: str
    checksum: bytes
    size: int
    evicted: bool = False
    prefetched: bool = False
    fetched_at: datetime
    used_at: datetime


@schema.table("source_repositories", key=("location",))
class SourceRepository(Record, kw_only=True):
    """A Git repository. `location` has no `.git` suffix, and `url` is the one that is fetched.

    `refs` is the object with its packed-refs file, and `packs` those with its packfiles. `listing`
    is a digest of the origin's refs at `fetched_at`. `id` changes when it is evicted and fetched
    again. `without_suffix` records that a project spells its URL without `.git`. A repository that
    is stored without its history has `shallow`, the object that lists its commits.
    `inaccessible_since` is set while the origin reports it as private or deleted.
    """

    location: str
    id: str
    url: str
    head: str
    refs: bytes
    packs: tuple[bytes, ...]
    shallow: bytes | None = None
    size: int
    listing: bytes = b""
    without_suffix: bool = False
    fetched_at: datetime
    inaccessible_since: datetime | None = None
