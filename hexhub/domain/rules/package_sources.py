"""Resolves a name in the public repository to the source of its package. Nothing else decides this.

A name that is reserved, or was ever published in a local repository, is never requested upstream.
The request would disclose the name, and the response could be an attacker's package.
docs/reference/mirror.md has the resulting table.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Set
from dataclasses import dataclass
from enum import Enum
from fnmatch import fnmatchcase, translate

from cluster import View
from hexhub.schema import PUBLIC, AllowedName, FormerName, Package, ReservedName


class PackageSource(Enum):
    HOSTED = "hosted"
    UPSTREAM = "upstream"
    WITHHELD = "withheld"
    """The public repository serves no package of this name, and treats it as unknown."""


@dataclass(frozen=True, slots=True)
class Claims:
    """Everything that determines the source of a name. Replace a field to preview a change."""

    name: str
    packages: tuple[Package, ...]
    """The hosted packages of this name, in any repository."""
    exceptions: Mapping[str, str]
    """The `wins` of each repository's exception."""
    protected: bool
    """Whether the name is reserved, or was that of a deleted package."""

    @property
    def source(self) -> PackageSource:
        """The source for a hub with a mirror."""
        if "upstream" in self.exceptions.values():
            return PackageSource.UPSTREAM
        if not self.protected and all(map(self.yields, self.packages)):
            return PackageSource.UPSTREAM
        is_public = any(
            (each.repository, each.name) == (PUBLIC, self.name) for each in self.packages
        )
        return PackageSource.HOSTED if is_public else PackageSource.WITHHELD

    def yields(self, package: Package) -> bool:
        """Whether a package leaves the name to an older upstream package, pending a decision."""
        return package.yields and package.repository not in self.exceptions


def claims(view: View, name: str) -> Claims:
    """Read the claims on a name."""
    # Upstream names may contain capitals, which could be used to imitate a local name.
    lower = name.lower()
    former = view.get(FormerName, lower)
    return Claims(
        name,
        tuple(view.find(Package, "name", lower)),
        {row.repository: row.wins for row in view.scan(AllowedName, lower)},
        (former is not None and former.state == "withheld") or is_reserved(view, lower),
    )


def resolve(view: View, name: str) -> PackageSource:
    """Return the source of a name on a hub with a mirror."""
    return claims(view, name).source


def not_upstream(view: View, names: Iterable[str], hosted: Set[str]) -> set[str]:
    """Return the names with another source. `hosted` has at least all hosted packages' names."""
    former = {row.name for row in view.scan(FormerName)}
    patterns = [translate(row.pattern) for row in view.scan(ReservedName)]
    matches = re.compile("|".join(patterns)).match if patterns else lambda name: None
    return {
        name
        for name in names
        if (lower := name.lower()) in hosted or lower in former or matches(lower)
        if resolve(view, name) is not PackageSource.UPSTREAM
    }


def yielded(view: View) -> set[str]:
    """Return at least the hosted names whose source is the upstream, without reading all of them."""
    names = {row.name for row in view.scan(AllowedName)}
    names.update(each.name for each in view.find(Package, "clash", "exists"))
    return {name for name in names if resolve(view, name) is PackageSource.UPSTREAM}


def is_reserved(view: View, name: str) -> bool:
    """Whether a lower-case name matches a reserved pattern."""
    return any(fnmatchcase(name, row.pattern) for row in view.scan(ReservedName))
