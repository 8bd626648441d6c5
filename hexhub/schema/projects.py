"""Tables for projects and their lock files."""

from __future__ import annotations

from datetime import datetime

from cluster import Record
from hexhub.schema.base import PUBLIC, Value, schema


class LockChange(Value, kw_only=True):
    """A package whose version changed between two lock files. None means absent."""

    package: str
    before: str | None = None
    after: str | None = None


class LockExternal(Value, kw_only=True):
    """A dependency that is not a Hex package. `url` has no credentials."""

    name: str
    source: str
    url: str | None = None
    commit: str | None = None
    version: str | None = None


@schema.table("project_locks", key=("organization", "project", "ref"))
class ProjectLock(Record, kw_only=True):
    """The current lock file of one branch of a project.

    `upload` identifies its `ProjectRelease` and `ProjectFile` rows. `sees` lists the other
    organizations in the lock file that the uploader has access to.
    """

    organization: str
    project: str
    ref: str
    upload: str
    file: str
    checksum: bytes
    size: int
    packages: int
    other: tuple[str, ...] = ()
    """Non-Hex dependencies, as `name (git)`."""
    external: tuple[LockExternal, ...] | None = None
    """Their details, which save parsing the file. None before 0.12.0, or if they are too large."""
    changes: tuple[LockChange, ...] = ()
    sees: tuple[str, ...] = ()
    uploaded_by: str
    uploaded_at: datetime
    changed_at: datetime
    created_at: datetime
    unreadable: tuple[str, ...] = ()
    """Repositories that made the upload's check incomplete; at most 200."""
    is_tag: bool | None = None
    """Whether the ref names a release. None if it was last uploaded before 0.12.0."""

    def can_pin(self, repository: str) -> bool:
        """A lock file cannot pin a private release that its uploader has no access to."""
        return repository in (PUBLIC, self.organization, *self.sees)


@schema.table(
    "project_releases",
    key=("organization", "project", "upload", "n"),
    indexes={"package": ("used",)},
)
class ProjectRelease(Record, kw_only=True):
    """A release in a lock file. Valid only while `ProjectLock.upload` of its `ref` matches."""

    organization: str
    project: str
    upload: str
    n: str
    ref: str
    repository: str
    package: str
    version: str
    checksum: bytes | None = None
    requires: tuple[str, ...] | None = None

    @property
    def used(self) -> str:
        """Index value: `repository/package` of the locked release."""
        return f"{self.repository}/{self.package}"


@schema.table("project_files", key=("organization", "project", "upload", "n"))
class ProjectFile(Record, kw_only=True):
    """A chunk of the compressed original lock file."""

    organization: str
    project: str
    upload: str
    n: str
    data: bytes


@schema.table("project_leftovers", key=("organization", "project", "upload"))
class ProjectLeftover(Record, kw_only=True):
    """An incomplete or superseded upload whose rows must be deleted."""

    organization: str
    project: str
    upload: str
    since: datetime


class DayFindings(Value, kw_only=True):
    """The number of locked releases with findings on one day, by their highest severity."""

    day: str
    critical: int = 0
    high: int = 0
    medium: int = 0
    low: int = 0


@schema.table("project_findings", key=("organization", "project", "ref"))
class ProjectFindings(Record, kw_only=True):
    """The latest findings for a lock file, stored so that only new ones trigger alerts.

    `known` holds the finding keys of `domain/projects/project_alerts.py`. `days` is sorted oldest first.
    """

    organization: str
    project: str
    ref: str
    known: tuple[str, ...] = ()
    days: tuple[DayFindings, ...] = ()
    own_days: tuple[DayFindings, ...] = ()
    """`days` without other organizations' packages. Empty unless the lock file `sees` any."""
    incomplete: bool = False
    """Whether an upstream outage left releases unchecked."""
    is_ready: bool | None = None
    """Whether the hub holds every dependency. None if a release before 0.12.0 wrote the row."""
    checked_at: datetime


@schema.table("accepted_advisories", key=("organization", "project", "advisory"))
class AcceptedAdvisory(Record, kw_only=True):
    """An advisory that does not fail the gate. `project` is empty for the whole organization."""

    organization: str
    project: str
    advisory: str
    reason: str
    expires_on: str
    """The last valid day in UTC, as YYYY-MM-DD."""
    accepted_by: str
    accepted_at: datetime


@schema.table("project_digests", key=("username",))
class ProjectDigest(Record, kw_only=True):
    """Findings queued for a user's next digest email, which is sent at most once a day."""

    username: str
    waiting: tuple[str, ...] = ()
    more: int = 0
    sent_at: datetime | None = None
