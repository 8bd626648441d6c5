"""The values that a snippet is rendered with."""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import StrEnum

from hexhub.schema import PUBLIC

KEY_PLACEHOLDER = "KEY"


class Secret(StrEnum):
    """The CI secret of each purpose. A repository has one value per name, which every job can use."""

    FETCH = "HUB_KEY"
    PUBLISH = "HUB_PUBLISH_KEY"
    LOCK = "HUB_LOCK_KEY"
    DOCS = "HUB_DOCS_KEY"


@dataclass(frozen=True, slots=True)
class Vendor:
    """A mirrored repository: a vendor's, or a hex.pm organization."""

    name: str
    organization: str
    """The organization whose members and keys can fetch from it."""
    is_organization: bool = False
    """Whether it is a hex.pm organization, which projects name with `organization:`."""


@dataclass(frozen=True, slots=True)
class Repository:
    """A repository's URL on the hub."""

    name: str
    url: str


@dataclass(frozen=True, slots=True)
class Target:
    """A repository of a hub. The defaults are placeholders for the reader to replace."""

    url: str
    repository: str
    fingerprint: str = "FINGERPRINT"
    public_key: str = "PUBLIC_KEY"
    anonymous_read: bool = True
    read_key: str = KEY_PLACEHOLDER
    """An API key that fetches packages, or a shell expression that expands to one."""
    package: str = "my_package"
    version: str = "1.0.0"
    project: str = "my_app"
    policy: str = "POLICY"
    retired_fingerprints: tuple[str, ...] = ("OLD_FINGERPRINT",)
    publish_key: str = KEY_PLACEHOLDER
    other_organizations: tuple[str, ...] = ()
    """The organizations that a setup covers in addition to `repository`."""
    vendors: tuple[Vendor, ...] = ()
    has_upstream: bool = True
    has_sources: bool = False
    """Whether the hub mirrors Git dependencies, NIFs and tools."""
    anonymous_mirror: bool = True
    prefers_plain: bool = False
    """Whether the reader chose the plain setup for mix instead of the profile."""
    merged_needs_key: bool = False
    """In the plain setup, whether the merged repository refuses anonymous requests."""

    def with_plain_setup(self) -> Target:
        """Return the target for the plain setup, which sends no key for public packages."""
        needs_key = self.merged_needs_key or not self.anonymous_read
        return replace(self, prefers_plain=True, anonymous_read=True, merged_needs_key=needs_key)

    @property
    def has_open_mirror(self) -> bool:
        """Whether the transparent mirror is usable. Clients send no key to a mirror."""
        return self.has_upstream and self.anonymous_mirror

    @property
    def organizations(self) -> tuple[str, ...]:
        """Every organization that a setup covers."""
        return (self.repository, *self.other_organizations) if self.private else ()

    @property
    def hexpm_organizations(self) -> tuple[str, ...]:
        """The names that a dependency can have in `organization:`."""
        return (*self.organizations, *(each.name for each in self.vendors if each.is_organization))

    @property
    def mirrored_repositories(self) -> tuple[Repository, ...]:
        """The client's entry for each of `vendors`."""
        return tuple(Repository(each.name, self.vendor_url(each.name)) for each in self.vendors)

    def vendor_url(self, name: str) -> str:
        """Return the URL at which the hub signs a vendor's registry, without blocked releases."""
        return f"{self.url}/repo/repos/{name}"

    @property
    def private(self) -> bool:
        """Whether the target is an organization's repository rather than the public one."""
        return self.repository != PUBLIC

    @property
    def needs_key(self) -> bool:
        """Whether fetching requires an API key."""
        return self.private or not self.anonymous_read
