"""The packages that a documentation search is limited to."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

from hexhub.errors import BadRequest
from hexhub.formats.dependencies.lockfile import LockedRelease
from hexhub.schema import PUBLIC

PACKAGES_MAX = 1000
_NAME = re.compile(r"[A-Za-z0-9_]{1,128}")


@dataclass(frozen=True, slots=True)
class ScopedPackage:
    """A package as the caller named it. It may not exist.

    Without a repository, the name applies to all visible ones, because ExDoc names none.
    `version` selects the documentation to fetch. An indexed version is searched regardless.
    """

    repository: str | None
    name: str
    version: str | None = None

    @classmethod
    def parse(cls, text: str) -> ScopedPackage:
        """Parse `[REPOSITORY/]NAME[:VERSION]`."""
        # Users also copy `:ecto` from mix.exs, and `hexpm:acme` from mix.lock.
        text = text[:400].removeprefix(f"{PUBLIC}:" if "/" in text else ":")
        package, _, version = text.partition(":")
        repository, _, name = package.rpartition("/")
        return cls(repository.lower() or None, name, version or None)

    @property
    def is_valid(self) -> bool:
        """Whether a package can have this name."""
        return _NAME.fullmatch(self.name) is not None

    @property
    def label(self) -> str:
        """The name to display."""
        return self.name if self.repository in (None, PUBLIC) else f"{self.repository}/{self.name}"


@dataclass(frozen=True, slots=True)
class Scope:
    """A list of distinct packages."""

    packages: tuple[ScopedPackage, ...]

    @classmethod
    def parse(cls, text: str) -> Scope | None:
        """Parse a list such as `ecto:3.12.0,acme/core`; None if it is empty. Raises BadRequest."""
        entries = text.replace(",", " ").split(maxsplit=PACKAGES_MAX)
        return cls._build(list(map(ScopedPackage.parse, entries))) if entries else None

    @classmethod
    def from_lock(cls, releases: Iterable[LockedRelease]) -> Scope:
        """Return the scope of a project's dependencies. Raises BadRequest."""

        def repository(release: LockedRelease) -> str:
            # `vendor:hexpm` is not the public repository.
            return release.repository if release.organization == PUBLIC else release.organization

        return cls._build([ScopedPackage(repository(r), r.name, r.version) for r in releases])

    @classmethod
    def _build(cls, packages: list[ScopedPackage]) -> Scope:
        if len(packages) > PACKAGES_MAX:
            raise BadRequest(
                f"A search can be limited to at most {PACKAGES_MAX:,} packages. "
                "List fewer packages, or search all of them."
            )
        return cls(tuple({(each.repository, each.name): each for each in packages}.values()))
