"""Tables for packages, releases, owners and removals."""

from __future__ import annotations

from datetime import datetime
from typing import Any

import msgspec

from cluster import Record
from hexhub.schema.access_types import StoredLevel
from hexhub.schema.base import Value, schema
from hexhub.schema.credentials import Provenance

EXPIRY_REASON = "expired by a retention policy"
"""The stored `Removed.reason` of a release that no administrator removed."""


class DeclaredSource(Value, kw_only=True):
    """The source repository that a publisher declared. Nothing verifies it."""

    url: str = ""
    ref: str = ""
    directory: str = ""
    url_pattern: str = ""
    """The URL of a file, with `%{path}`."""


class PackageMeta(Value, kw_only=True):
    description: str | None = None
    licenses: tuple[str, ...] = ()
    links: dict[str, str] = msgspec.field(default_factory=dict)
    maintainers: tuple[str, ...] = ()
    extra: dict[str, Any] = msgspec.field(default_factory=dict)
    source: DeclaredSource | None = None


@schema.table(
    "packages",
    key=("repository", "name"),
    indexes={"name": ("name",), "clash": ("clashing",)},
)
class Package(Record, kw_only=True):
    """A package in a repository.

    `clash` records whether the upstream has the same name: `none`, `unchecked` or `exists`.
    """

    repository: str
    name: str
    clash: str = "none"
    unchecked_at: datetime | None = None
    """When it was submitted, if the name could not be checked then."""
    yields: bool = False
    """Whether a later check found an older upstream package of this name, which takes precedence."""
    forked: bool | None = None
    """Whether it was created as a fork. None if its name was unchecked, or 0.12.0 stored it."""
    meta: PackageMeta = msgspec.field(default_factory=PackageMeta)
    trusted_only: bool = False
    """Whether only trusted publishers may release it."""
    created_at: datetime
    updated_at: datetime

    @property
    def clashing(self) -> str | None:
        """Sparse index value: None for a package without a name clash."""
        return None if self.clash == "none" else self.clash


class Requirement(Value, kw_only=True):
    """A dependency of a release, and the versions it accepts."""

    repository: str
    package: str
    app: str
    requirement: str
    optional: bool = False


class Retirement(Value, kw_only=True):
    """Why a release should no longer be used. It can still be fetched."""

    reason: str
    message: str | None = None


@schema.table(
    "releases", key=("repository", "package", "version"), indexes={"requires": ("required",)}
)
class Release(Record, kw_only=True):
    """One published version of a package. `outer_checksum` names its tarball in storage.

    A release without a `Package` row is being moved or removed, and must not be served.
    """

    repository: str
    package: str
    version: str
    inner_checksum: bytes
    outer_checksum: bytes
    size: int
    app: str
    build_tools: tuple[str, ...]
    elixir: str | None = None
    requirements: tuple[Requirement, ...] = ()
    retirement: Retirement | None = None
    docs_checksum: bytes | None = None
    docs_size: int | None = None
    """The size of the docs archive; None without one, or if it was uploaded before 0.9.0."""
    publisher: str | None = None
    provenance: Provenance | None = None
    """None for imported releases, and for those that predate provenance."""
    brought_back: bool = False
    """Whether the release was restored, which exempts it from retention policies."""
    superseded: tuple[bytes, ...] = ()
    """The last replaced tarballs and docs, which a removal erases. These are not references."""
    backport_licenses: tuple[str, ...] | None = None
    """The licenses of a backport that declared other licenses than its package."""
    licenses: tuple[str, ...] | None = None
    """The licenses that this release declares; None if it was published before 0.5.0."""
    meta: PackageMeta | None = None
    """The metadata of this release's tarball; None if it was published before 0.11.0."""
    replaced_at: datetime | None = None
    """When another tarball last replaced this version's."""
    unpack_problem: str | None = None
    """Why newer clients refuse its tarball. Empty if they accept it, and None until it is read."""
    created_at: datetime
    updated_at: datetime

    @property
    def content_date(self) -> datetime:
        """Since when this tarball has been published. Cooldowns and retention count from it."""
        return max(self.created_at, self.replaced_at or self.created_at)

    @property
    def declared_licenses(self) -> tuple[str, ...] | None:
        """The licenses that rules evaluate; None if those of the package apply."""
        return self.backport_licenses if self.licenses is None else self.licenses

    @property
    def is_placeholder(self) -> bool:
        """Whether it only holds an application's docs. Publishers set this, so it grants nothing."""
        return self.build_tools == ("docs",)

    @property
    def has_docs(self) -> bool:
        return self.docs_checksum is not None

    @property
    def required(self) -> tuple[str, ...]:
        """`repository/package` of each requirement, for the index of dependents."""
        return tuple(f"{r.repository}/{r.package}" for r in self.requirements)


@schema.table(
    "owners",
    key=("repository", "package", "username"),
    indexes={"user": ("username", "repository", "package")},
)
class Owner(Record, kw_only=True):
    """An owner of a package. `username` may be an organization's name."""

    repository: str
    package: str
    username: str
    level: StoredLevel = "full"


@schema.table("removed", key=("repository", "package", "version"))
class Removed(Record, kw_only=True):
    """A removed release, which cannot be published again. `version` is empty for a package."""

    repository: str
    package: str
    version: str = ""
    reason: str = ""
    objects: tuple[bytes, ...] = ()
    """Checksums of the objects that every node must delete."""
    removed_at: datetime


@schema.table("imported_packages", key=("repository", "package"))
class ImportedPackage(Record, kw_only=True):
    """A package in the newest imported export that covers it. The hub need not host it."""

    repository: str
    package: str
    exported_at: datetime
    removed: bool = False


@schema.table("imported_releases", key=("repository", "package", "version"))
class ImportedRelease(Record, kw_only=True):
    """A release of an `ImportedPackage`; see `formats/repository/export_facts.py`."""

    repository: str
    package: str
    version: str
    state: str = "published"
    checksum: str | None = None
    docs: str | None = None
    retirement: tuple[str, str | None] | None = None
    blocked: str | None = None
