"""The permissions of keys and tokens, and the levels of package owners."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal, TypeAlias

Domain: TypeAlias = Literal[
    "admin",
    "api",
    "badge",
    "docs",
    "feed",
    "fetch",
    "hub",
    "mcp",
    "organization",
    "package",
    "project",
    "publish",
    "releases",
    "repositories",
    "repository",
]
"""The name of a permission. Hex calls it a domain."""
Level: TypeAlias = Literal["maintainer", "full"]
LEVELS: tuple[Level, ...] = ("maintainer", "full")
"""In ascending order."""

# The type checker sees the names. At runtime, a row with a later release's name must still decode.
if TYPE_CHECKING:
    StoredDomain: TypeAlias = Domain
    StoredLevel: TypeAlias = Level
else:
    StoredDomain = StoredLevel = str


@dataclass(frozen=True, slots=True)
class PermissionType:
    """The form of one permission. `domain/accounts/permissions.py` decides what it grants."""

    resource: Literal["ORGANIZATION", "REPOSITORY/NAME"] | tuple[str, ...]
    """The form of a required resource, or the values of an optional one."""
    is_requestable: bool = True
    """False if only the hub adds it to a key."""

    def accepts(self, resource: object) -> bool:
        """Whether a resource, or its absence, is valid. The caller checks that it exists."""
        if isinstance(self.resource, tuple):
            return resource is None or resource in self.resource
        return resource is not None


PERMISSION_TYPES: Mapping[Domain, PermissionType] = {
    "api": PermissionType(("read", "write")),  # API access
    "package": PermissionType("REPOSITORY/NAME"),  # API writes to one package
    "releases": PermissionType(("hexpm",)),  # publish-only keys, optionally for public packages
    "repositories": PermissionType(()),  # fetching from all organizations
    "repository": PermissionType("ORGANIZATION"),  # fetching from one organization
    "fetch": PermissionType("REPOSITORY/NAME"),  # keys for named packages
    "docs": PermissionType("ORGANIZATION"),  # reading private documentation
    "mcp": PermissionType(()),  # reading through the MCP server only
    "project": PermissionType("REPOSITORY/NAME"),  # uploading a project's lock files
    "organization": PermissionType("ORGANIZATION"),  # administration by an organization's key
    "hub": PermissionType(()),  # reading and applying hub.yaml
    "admin": PermissionType(("read",)),  # remote administration
    "publish": PermissionType("REPOSITORY/NAME", is_requestable=False),  # publishing by a CI job
    "feed": PermissionType("REPOSITORY/NAME", is_requestable=False),  # a key in a feed's URL
    "badge": PermissionType("REPOSITORY/NAME", is_requestable=False),  # a key in a badge's URL
}
REQUESTABLE_DOMAINS: tuple[Domain, ...] = tuple(
    name for name, each in PERMISSION_TYPES.items() if each.is_requestable
)


def find_domain(name: object) -> Domain | None:
    """Return the permission with this name, if there is one."""
    return next((each for each in PERMISSION_TYPES if each == name), None)
