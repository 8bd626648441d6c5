"""Data classes for registry resources.

Enum fields are plain ints, so that unknown values are preserved. The IntEnums name the known ones.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from enum import Flag, IntEnum, auto


class RetirementReason(IntEnum):
    """Why a release was retired."""

    OTHER = 0
    INVALID = 1
    SECURITY = 2
    DEPRECATED = 3
    RENAMED = 4


class Severity(IntEnum):
    """The severity of an advisory."""

    NONE = 0
    LOW = 1
    MEDIUM = 2
    HIGH = 3
    CRITICAL = 4


class Contradiction(Flag):
    """What a repository's `versions` shows, although a release's registry entry does not."""

    NONE = 0
    UNLISTED = auto()
    ADVISORY = auto()
    RETIREMENT = auto()


class Visibility(IntEnum):
    """Who may read a policy."""

    PRIVATE = 0
    PUBLIC = 1


class OverrideAction(IntEnum):
    """The action of a policy override. The last three each waive a single restriction."""

    ALLOW = 0
    DENY = 1
    ADVISORY = 2
    RETIREMENT = 3
    COOLDOWN = 4


@dataclass(frozen=True, slots=True)
class Dependency:
    """A dependency of a release.

    `app` is None if it equals `package`, and `repository` is None for the release's own repository.
    `optional` must be True or None, because Gleam reads an encoded False as true. False occurs only
    in third-party registries.
    """

    package: str
    requirement: str
    optional: bool | None = None
    app: str | None = None
    repository: str | None = None


@dataclass(frozen=True, slots=True)
class Retired:
    """A release's retirement status. `reason` is a RetirementReason or an unknown value."""

    reason: int
    message: str | None = None


@dataclass(frozen=True, slots=True)
class Advisory:
    """A security advisory for a package. `severity` is a Severity or an unknown value."""

    id: str
    summary: str
    html_url: str
    api_url: str
    severity: int | None = None
    cvss_score: float | None = None
    aliases: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class RegistryRelease:
    """A release. Checksums are 32 raw bytes. `advisory_indexes` index the package's advisories.

    `licenses` and `contradiction` are for rules, and are not encoded. `licenses` is None if the
    release's own licenses are unknown.
    """

    version: str
    inner_checksum: bytes
    outer_checksum: bytes | None = None
    dependencies: tuple[Dependency, ...] = ()
    retired: Retired | None = None
    advisory_indexes: tuple[int, ...] = ()
    published_at: datetime | None = None
    licenses: tuple[str, ...] | None = None
    contradiction: Contradiction = Contradiction.NONE


@dataclass(frozen=True, slots=True)
class RegistryPackage:
    """The resource `packages/NAME`; `repository` is the bare name (`hexpm`, `acme`).

    `licenses` are the newest release's, and apply to releases whose own are unknown. They are
    looked up separately for license rules, and are None if not requested or unknown.
    """

    name: str
    repository: str
    releases: tuple[RegistryRelease, ...] = ()
    advisories: tuple[Advisory, ...] = ()
    licenses: tuple[str, ...] | None = None


@dataclass(frozen=True, slots=True)
class NamesEntry:
    """One package of the resource `names`."""

    name: str
    updated_at: datetime | None = None


@dataclass(frozen=True, slots=True)
class VersionsEntry:
    """One package of the resource `versions`. `retired` and `with_advisories` index `versions`."""

    name: str
    versions: tuple[str, ...] = ()
    retired: tuple[int, ...] = ()
    with_advisories: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class Names:
    """The resource `names`."""

    repository: str
    packages: tuple[NamesEntry, ...] = ()


@dataclass(frozen=True, slots=True)
class Versions:
    """The resource `versions`."""

    repository: str
    packages: tuple[VersionsEntry, ...] = ()


@dataclass(frozen=True, slots=True)
class Restriction:
    """The criteria by which a policy blocks releases. `cooldown` is `0`, `Nd`, `Nw` or `Nmo`."""

    advisory_min_severity: int | None = None
    retirement_reasons: tuple[int, ...] = ()
    cooldown: str | None = None


@dataclass(frozen=True, slots=True)
class Override:
    """An exception to a policy. `action` is an OverrideAction or an unknown value.

    ADVISORY needs `advisory_id`, RETIREMENT needs `retirement_reason`.
    """

    action: int
    package: str
    requirement: str | None = None
    advisory_id: str | None = None
    retirement_reason: int | None = None
    comment: str | None = None


@dataclass(frozen=True, slots=True)
class RepositoryPolicy:
    """The rules of a policy for one repository."""

    repository: str
    restriction: Restriction | None = None
    overrides: tuple[Override, ...] = ()


@dataclass(frozen=True, slots=True)
class Policy:
    """The resource `policies/NAME`. `visibility` is a Visibility or an unknown value."""

    repository: str
    name: str
    visibility: int
    description: str | None = None
    repositories: tuple[RepositoryPolicy, ...] = ()
