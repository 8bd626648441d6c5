"""Tables for security advisories."""

from __future__ import annotations

from datetime import datetime

from cluster import Record
from hexhub.schema.base import Value, schema


class AdvisoryRange(Value, kw_only=True):
    """Versions from `introduced` (None: all) to `fixed` (exclusive) or `last` (inclusive)."""

    introduced: str | None = None
    fixed: str | None = None
    last: str | None = None


class AffectedPackage(Value, kw_only=True):
    repository: str
    package: str
    ranges: tuple[AdvisoryRange, ...] = ()
    versions: tuple[str, ...] = ()
    moved_from: str | None = None
    """For an entry that a package move added, the repository that the OSV record names."""
    location: str | None = None
    """The `repository_url` in the OSV record, without its scheme and credentials."""


class Reference(Value, kw_only=True):
    type: str
    url: str


@schema.table("advisories", key=("id",), indexes={"package": ("packages",)})
class Advisory(Record, kw_only=True):
    """A security advisory imported from an OSV export."""

    id: str
    summary: str
    aliases: tuple[str, ...] = ()
    published_at: datetime
    modified_at: datetime
    withdrawn_at: datetime | None = None
    cvss_vector: str | None = None
    cvss_score: float | None = None
    cvss_rating: str | None = None
    references: tuple[Reference, ...] = ()
    affected: tuple[AffectedPackage, ...] = ()
    dated_by_package_export: bool = False
    """Whether `modified_at` is from a package export, and so says nothing about other packages."""
    package_export_dates: tuple[tuple[str, datetime], ...] = ()
    """For each repository, the date of the newest record that was imported from its export."""

    @property
    def packages(self) -> tuple[str, ...]:
        """Index values: `repository/package` of each affected package."""
        return tuple(dict.fromkeys(f"{one.repository}/{one.package}" for one in self.affected))
