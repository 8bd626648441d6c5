"""The interface of an import source, and its description of a package. A source only reads."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal, Protocol

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.framework.node import Failed
from hexhub.errors import Malformed
from hexhub.formats.packages import tarball
from hexhub.formats.repository.registry_values import (
    RegistryPackage,
    RegistryRelease,
    RetirementReason,
)
from hexhub.schema import PUBLIC

FILE_SIZE_MAX = 64 << 20
ARCHIVE_NAME = re.compile(r"(?:[^/]*+/)*+([a-z][a-z0-9_]*+)-(\d++\.\d++\.\d\S*?)\.(?:tar\.gz|tar)")
OWN = ""
"""The repository of a dependency inside the source. The import maps it to the target."""
NO_DOCS = ""


class SourceUnavailable(Exception):
    """The source server is unreachable or returned an unexpected response."""


class Unverifiable(Exception):
    """The source does not disclose a part of a package."""


class OwnersHidden(Unverifiable):
    """The source's API refuses to list a package's owners."""


@dataclass(frozen=True, slots=True)
class SourceRelease:
    """A release. Checksums are hexadecimal, and `file` names its tarball in the report."""

    version: str
    file: str
    outer: str | None = None
    inner: str | None = None
    dependencies: Mapping[str, str] = field(default_factory=dict)
    """The repository of each dependency for which the source determines one."""
    retirement: tuple[str, str | None] | None = None
    """The reason and the message."""
    published_at: datetime | None = None
    advisories: frozenset[str] = frozenset()
    """The IDs of the advisories in the signed registry."""
    undetermined: frozenset[str] = frozenset()
    """The dependencies in a registry named hexpm that the import does not cover."""
    absent: frozenset[str] = frozenset()
    """The dependencies inside the source that neither the source nor the hub has."""


@dataclass(frozen=True, slots=True)
class Account:
    """A user of the source."""

    name: str
    email: object
    active: bool


class Source(Protocol):
    """Methods raise Malformed for invalid data, Unverifiable, and SourceUnavailable."""

    accounts: list[Account] | None
    """The users to create, if the source has all accounts of its owners."""
    has_docs: bool
    """Whether docs are part of this import."""

    async def names(self) -> list[str]:
        """Return the packages to import."""

    async def signed_repository(self) -> str | None:
        """Return the repository that the source is signed for. Call `names` first."""

    async def needs_credentials(self) -> bool:
        """Return whether the source is known to refuse anonymous readers."""

    async def find_sibling(self, repository: str) -> str | None:
        """If the source's server or export also has this repository, return how to select it."""

    async def has_package(self, name: str) -> bool:
        """Return whether the source lists a package, even outside the selection."""

    async def releases(self, name: str) -> list[SourceRelease]:
        """Return all releases of a package."""

    async def owners(self, name: str) -> dict[str, str] | None:
        """Return each owner's level, or None if owners are not part of this import."""

    async def confirms_organization(self, name: str) -> bool:
        """Return whether the source has evidence that this owner is an organization."""

    async def tarball(self, name: str, release: SourceRelease) -> bytes | None:
        """Return the unverified tarball, or None if it is missing."""

    async def docs(self, name: str, version: str) -> bytes | None:
        """Return the docs archive, or None if the release has none."""

    def known_docs(self, name: str, version: str) -> str | None:
        """Return the docs checksum or NO_DOCS, if an interrupted run has read it."""

    async def unread_versions(self) -> dict[str, str]:
        """Return a reason by `NAME VERSION` for each listed release that `releases` lacked."""

    def label(self, part: Literal["docs", "retirement"], name: str, version: str) -> str:
        """Return the key in the report's `skipped`. Scripts match it, so it never changes."""


def registry_releases(package: RegistryPackage, hosted: Collection[str]) -> list[SourceRelease]:
    """Convert a registry entry. `hosted` are the names that the import covers."""
    return [
        SourceRelease(
            version=each.version,
            file=f"{package.name}-{each.version}.tar",
            outer=each.outer_checksum.hex() if each.outer_checksum else None,
            inner=each.inner_checksum.hex(),
            dependencies=_registry_dependencies(package.repository, each, hosted),
            retirement=(_reason(each.retired.reason), each.retired.message)
            if each.retired
            else None,
            published_at=each.published_at,
            advisories=frozenset(
                package.advisories[index].id
                for index in each.advisory_indexes
                if index < len(package.advisories)
            ),
            undetermined=frozenset(
                dependency.package
                for dependency in each.dependencies
                if package.repository == PUBLIC
                and dependency.repository in (None, "", PUBLIC)
                and dependency.package not in hosted
            ),
        )
        for each in package.releases
    ]


def _registry_dependencies(
    source: str, release: RegistryRelease, hosted: Collection[str]
) -> dict[str, str]:
    """The tarballs of rebar3 and Gleam name no repository, so the signed registry decides."""
    found = {}
    for each in release.dependencies:
        # A client that calls a hub "hub" writes "hub:acme" for its organization acme.
        if each.repository and each.repository.rpartition(":")[2] != source:
            found[each.package] = each.repository
        # A registry named hexpm does not distinguish its own packages from public ones.
        elif source != PUBLIC or each.package in hosted:
            found[each.package] = OWN
    return found


def _reason(number: int) -> str:
    try:
        return RetirementReason(number).name.lower()
    except ValueError:
        return RetirementReason.OTHER.name.lower()


def tarball_release(
    body: bytes, file: str, version: str, hosted: Collection[str], own: tuple[str | None, ...]
) -> SourceRelease:
    """Describe a release that no registry lists. The hub reports an invalid tarball.

    A dependency is inside the source if it is `hosted` and its stated repository is one of `own`.
    """
    requirements: object = None
    with suppress(Malformed):
        requirements = tarball.read_metadata(body).metadata.get("requirements")
    dependencies = {
        name: OWN
        for name, fields in (requirements.items() if isinstance(requirements, dict) else ())
        if name in hosted and isinstance(fields, dict) and fields.get("repository") in own
    }
    return SourceRelease(version, file, hashlib.sha256(body).hexdigest(), None, dependencies)


def parse_archive_name(file: str) -> tuple[str, str]:
    """Return the package and version. An unusual name is returned with an empty version."""
    match = ARCHIVE_NAME.fullmatch(file)
    return (match[1], match[2]) if match else (file, "")


def repository_required(reason: str) -> Failed:
    """Return the error for an import that could make private packages public by omission."""
    advice = "add --repository ORGANIZATION, or --repository hexpm to make its packages public"
    return Failed(f"{reason}: {advice}", ExitCode.USAGE)
