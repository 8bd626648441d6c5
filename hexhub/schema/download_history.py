"""Tables for the download history. Days are `YYYY-MM-DD`, in UTC."""

from __future__ import annotations

import hashlib

from cluster import Record
from hexhub.formats.text.accounts import Account
from hexhub.schema.base import schema

VERSION_PREFIX_LENGTH = 32


def short_digest(*parts: str) -> str:
    """Identify values that are too long for a table key, or that must not be shown."""
    return hashlib.blake2b("\0".join(parts).encode(), digest_size=8).hexdigest()


@schema.table(
    "download_history",
    key=("package", "version_prefix", "id"),
    indexes={"account": ("accounts",), "name": ("name_digest",), "day": ("last_day",)},
)
class DownloadRecord(Record, kw_only=True):
    """The downloads of one release with one credential. It outlives both.

    `formats/repository/download_events.py` describes the fields. The table and every index are
    ordered by release, so one cursor fits them all, and a repeated download does not move a row.
    """

    package: str
    version_prefix: str
    """A whole version can exceed the length limit of an index key."""
    id: str
    version: str
    repository: str
    mirrored: bool = False
    organization: str = ""
    owner: str
    kind: str
    credential: str
    name: str
    first_day: str
    last_day: str
    ip: str

    @property
    def accounts(self) -> tuple[str, ...]:
        """The accounts that may see this row. The name of a deleted account is never reused."""
        name = self.organization
        return (self.owner, Account.format_org(name)) if name else (self.owner,)

    @property
    def name_digest(self) -> str:
        """The index value of the owner's credentials with this name."""
        return short_digest(self.owner, self.name)


@schema.table("download_gaps", key=("day",))
class DownloadGap(Record, kw_only=True):
    """The number of a day's records that were dropped because a buffer or the table was full."""

    day: str
    dropped: int
