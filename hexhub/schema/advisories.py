"""Tables for security advisories."""

from __future__ import annotations

from datetime import datetime

import msgspec

from cluster import Record, Transaction
from hexhub.schema.base import PUBLIC, Value, schema

EVERY_REPOSITORY = "*"
UNKNOWN_SOURCE = "unknown"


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

    @property
    def name(self) -> str:
        """`repository/package`."""
        return f"{self.repository}/{self.package}"


class Reference(Value, kw_only=True):
    type: str
    url: str


class AdvisoryDescription(Value, kw_only=True):
    """The text and rating of a record. `Advisory` has the same fields."""

    summary: str
    aliases: tuple[str, ...] = ()
    published_at: datetime
    cvss_vector: str | None = None
    cvss_score: float | None = None
    cvss_rating: str | None = None
    references: tuple[Reference, ...] = ()


class AdvisoryStatement(Value, kw_only=True):
    """One source's record about the repositories and packages in `scope`.

    A package in the scope that `affected` lacks is not affected, according to this source.
    """

    source: str
    """`feed`, `administrator`, `export` or `unknown`."""
    scope: tuple[str, ...]
    """Each item is `*`, `repository` or `repository/package`."""
    modified_at: datetime
    revised_at: datetime | None = None
    """For an export, the `revised_at` of the exporting hub's row."""
    withdrawn_at: datetime | None = None
    description: AdvisoryDescription
    affected: tuple[AffectedPackage, ...] = ()


class AdvisoryMove(Value, kw_only=True):
    """The statements about a package in the repository `origin` also apply to it in `target`."""

    package: str
    origin: str
    target: str


@schema.table("advisories", key=("id",), indexes={"package": ("packages",)})
class Advisory(Record, kw_only=True):
    """A security advisory. `domain/catalog/advisory_statements.py` derives it from `statements`.

    The statements are in this row because a member before 0.7.0 then drops them when it writes the
    row. In another table, they would contradict that member's change.
    """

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
    statements: tuple[AdvisoryStatement, ...] = ()
    moves: tuple[AdvisoryMove, ...] = ()
    former_packages: tuple[str, ...] = ()
    """The packages that a correction or withdrawal cleared. Exports carry that fact."""
    revised_at: datetime | None = None
    """When the effective advisory last changed here, which it can without a new `modified_at`."""
    dated_by_package_export: bool = False
    """Only 0.6.0 sets this: `modified_at` says nothing about other packages."""
    package_export_dates: tuple[tuple[str, datetime], ...] = ()
    """Only 0.6.0 sets this: the date of the newest record from each repository's export."""

    @property
    def packages(self) -> tuple[str, ...]:
        """Index values: `repository/package` of each affected package."""
        return tuple(dict.fromkeys(one.name for one in self.affected))

    @property
    def description(self) -> AdvisoryDescription:
        fields = AdvisoryDescription.__struct_fields__
        return AdvisoryDescription(**{name: getattr(self, name) for name in fields})

    def migrated(self) -> Advisory:
        """Give a row from before 0.7.0 the equivalent statements, with an unknown source."""
        if self.statements:
            return self
        moves = (
            AdvisoryMove(package=one.package, origin=one.moved_from, target=one.repository)
            for one in self.affected
            if one.moved_from is not None
        )
        exported_at = dict(self.package_export_dates)
        by_date: dict[datetime, list[AffectedPackage]] = {}
        for one in self.affected:
            if one.moved_from is None:
                date = max(self.modified_at, exported_at.get(one.repository, self.modified_at))
                by_date.setdefault(date, []).append(one)
        statements = (
            AdvisoryStatement(
                source=UNKNOWN_SOURCE,
                scope=self._migrated_scope(entries),
                modified_at=date,
                withdrawn_at=self.withdrawn_at,
                description=self.description,
                affected=tuple(entries),
            )
            for date, entries in (by_date or {self.modified_at: []}).items()
        )
        return msgspec.structs.replace(
            self,
            statements=tuple(statements),
            moves=tuple(dict.fromkeys(moves)),
            dated_by_package_export=False,
            package_export_dates=(),
        )

    def _migrated_scope(self, entries: list[AffectedPackage]) -> tuple[str, ...]:
        if self.dated_by_package_export and entries:
            return tuple(sorted({one.name for one in entries}))
        if self.withdrawn_at is not None:
            return (EVERY_REPOSITORY,)
        return tuple(sorted({one.repository for one in entries} or {PUBLIC}))


@schema.migration(6)
def add_advisory_statements(tx: Transaction) -> None:
    """Convert the advisories that earlier releases stored."""
    for row in list(tx.scan(Advisory)):
        if not row.statements:
            tx.put(row.migrated())
