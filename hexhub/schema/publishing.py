"""Tables for secret scanning, approvals and retention."""

from __future__ import annotations

from datetime import datetime

import msgspec

from cluster import Record
from hexhub.schema.base import Value, schema
from hexhub.schema.credentials import Provenance
from hexhub.schema.packages import PackageMeta, Release


class SecretFinding(Value, kw_only=True):
    """The location and type of a possible secret. Its value is never stored.

    `line` is 0 if the file was flagged by its name.
    """

    file: str
    line: int = 0
    kind: str
    key: str | None = None
    """The owner and name of the hub's own API key, if the finding is one."""


@schema.table(
    "secret_scans", key=("repository", "package", "version"), indexes={"marked": ("marked",)}
)
class SecretScan(Record, kw_only=True):
    """The result of scanning the tarball with this `checksum` for secrets.

    `ignore` lists the exempt file patterns, and `ignored` is the number of matches. `why_not` is
    the reason why the scan did not complete.
    """

    repository: str
    package: str
    version: str
    checksum: bytes
    found: tuple[SecretFinding, ...] = ()
    ignore: tuple[str, ...] = ()
    ignored: int = 0
    why_not: str | None = None
    scanned_at: datetime

    @property
    def marked(self) -> str | None:
        """Sparse index value: set if the scan has findings or is incomplete."""
        return "yes" if self.found or self.why_not else None


@schema.table("publishing_rules", key=("repository", "package"))
class PublishingRules(Record, kw_only=True):
    """The publishing protections of a repository or, with `package`, of one package.

    `secret_scan` is `warn`, `block`, `off`, or None for the hub's default. `approvals` is the
    number of required approvals. `agreed` lists the users who voted to lower it to `lower_to`.
    """

    repository: str
    package: str = ""
    secret_scan: str | None = None
    approvals: int = 0
    lower_to: int | None = None
    agreed: tuple[str, ...] = ()
    trusted_only: bool = False
    """Holds `Package.trusted_only` while the package has no release."""
    secret_scan_ignore: tuple[str, ...] = ()
    """Glob patterns of files that are exempt from the secret scan."""
    require_ci_mapping: bool = False
    """Whether approving a CI run's release requires that its starter is identified."""
    immutable_releases: bool = False
    """Whether an organization's releases can be replaced and reverted only as long as public ones.

    A new organization has it. Those from before 0.12.0 do not, until an administrator sets it.
    """
    preconfigured: bool = False
    """Set by the operator before the public package existed, so its first owner inherits it."""


@schema.table("staged", key=("repository", "package", "version"))
class StagedRelease(Record, kw_only=True):
    """A release that is awaiting approval. `release` and `meta` are the values to publish.

    `needed` is the number of approvals required at submission. `closed_to` lists the users who may
    not approve, and `started_by` adds one by CI username.
    """

    repository: str
    package: str
    version: str
    release: Release
    meta: PackageMeta
    clash: str = "none"
    needed: int
    approvals: tuple[str, ...] = ()
    closed_to: tuple[str, ...] = ()
    started_by: str | None = None
    starters: dict[str, str] = msgspec.field(default_factory=dict)
    """The accounts that CI logins were mapped to at staging (domain/publishing/ci_starters.py)."""
    secrets: SecretScan | None = None
    docs_only: bool = False
    """The release is published, and only its new docs wait for approval."""
    docs_uploader: str | None = None
    docs_provenance: Provenance | None = None
    staged_at: datetime


@schema.table("staged_results", key=("repository", "package", "version", "kind"))
class StagedResult(Record, kw_only=True):
    """The status of a version's latest staged upload, which `mix hex.publish --wait` polls.

    `kind` is `release` or `docs`. A stored `status` is `approved`, `rejected` or `expired`.
    """

    repository: str
    package: str
    version: str
    kind: str
    status: str
    has_docs: bool = False
    checksum: bytes
    approval_checksum: bytes
    staged_at: datetime
    updated_at: datetime


@schema.table("retentions", key=("repository", "package"))
class Retention(Record, kw_only=True):
    """The retention policy of a repository or, with `package`, of one package.

    Releases beyond the newest `keep` expire once they are older than `keep_days`. `only` is
    `prerelease`, `all` or `none`.
    """

    repository: str
    package: str = ""
    keep: int = 20
    keep_days: int = 90
    only: str = "prerelease"
    created_at: datetime
    ran_at: datetime | None = None
    preconfigured: bool = False
    """Set by the operator before the public package existed, so its first owner inherits it."""


@schema.table("expired_releases", key=("repository", "package", "version"))
class ExpiredRelease(Record, kw_only=True):
    """A release that a retention policy deleted, and that can still be restored."""

    repository: str
    package: str
    version: str
    release: Release
    expired_at: datetime
