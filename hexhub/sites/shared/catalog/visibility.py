"""Looks up a hosted or mirrored package for a caller. `visible_lists` has the searches.

Public sites read packages only through these two modules, `visible_releases` and `domain/catalog/packages.py`.
"""

from __future__ import annotations

from collections.abc import Set
from dataclasses import dataclass
from typing import TYPE_CHECKING

from hexhub.derived import time_slices
from hexhub.derived.release_lists import ReleaseList
from hexhub.domain.accounts import viewers
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.catalog import packages
from hexhub.domain.rules.known_package import KnownPackage
from hexhub.errors import NotFound
from hexhub.formats.repository import registry as wire
from hexhub.http.call import Call
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, Package, Release
from hexhub.services.repositories import SignedResource
from hexhub.services.repositories.lock_check import LockCheck
from hexhub.sites.shared.catalog import upstream_packages
from hexhub.storage.unpacked import MAX_WAIT_S, Pack

if TYPE_CHECKING:
    from cluster import View


def releases_of(hub: Hub, view: View, package: Package) -> ReleaseList:
    """Return the releases of a package that a lookup has returned. Raises NotLoaded."""
    return hub.releases.get_in_slice(view, package.repository, package.name)


async def registry_resource(hub: Hub, viewer: Viewer, repository: str, path: str) -> SignedResource:
    """Return a hosted repository's `names`, `versions` or `packages/NAME`. Raises NotFound."""
    with hub.store.view() as view:
        if not viewers.may_see(view, viewer, repository, path.partition("/")[2] or None):
            raise NotFound
    return await hub.registry.filtered.get(repository, path)


def lock_check(call: Call, *, is_cache_only: bool = False) -> LockCheck:
    """Return a lock file check that treats the packages hidden from the caller as missing."""
    return call.hub.lock_check.for_viewer(call.viewer, is_cache_only=is_cache_only)


@dataclass(frozen=True, slots=True)
class VisiblePackage:
    """A package and its releases. `known` is set for an upstream package."""

    package: Package
    listed: ReleaseList
    known: KnownPackage | None = None

    @property
    def signed(self) -> wire.RegistryPackage | None:
        """The upstream's registry entry."""
        return self.known.entry if self.known else None

    @property
    def removed(self) -> Set[str]:
        """The versions that the upstream removed, which are not listed."""
        return self.known.removed.keys() if self.known else frozenset()

    @property
    def releases(self) -> list[Release]:
        """The releases, newest first."""
        return self.listed.all

    @property
    def ours(self) -> bool:
        """Whether the package is hosted on this hub rather than mirrored from the upstream."""
        return self.signed is None

    def release(self, version: str | None) -> Release:
        """Return the given version's release, or the latest for None. Raises NotFound."""
        found = self.listed.find(version)
        if found is None and (version in self.removed if version else self.removed):
            subject = f"{self.package.name} {version}" if version else self.package.name
            raise NotFound(f"The upstream removed {subject}. It cannot be installed.")
        if found is None:
            raise NotFound(f"{self.package.name} has no version {(version or '')[:60]}.")
        return found


async def find(call: Call, repository: str, name: str) -> VisiblePackage:
    """Find a hosted or upstream package that the caller may see. Raises NotFound."""

    def hosted(view: View) -> VisiblePackage:
        found = packages.find(view, call.viewer, repository, name)
        return VisiblePackage(found, releases_of(call.hub, view, found))

    try:
        return await time_slices.read_one(call.hub.store, hosted)
    except NotFound:
        closed = not call.hub.anonymous.reads_mirror and call.actor.anonymous
        if repository != PUBLIC or closed:
            raise
    found, releases, known = await upstream_packages.find(call, name)
    return VisiblePackage(found, ReleaseList(releases), known)


async def contents(
    call: Call, shown: VisiblePackage, release: Release, *, max_wait_s: float = MAX_WAIT_S
) -> Pack:
    """Return a release's files. Raises NotFound, or Unavailable while unpacking."""
    checksum = release.outer_checksum
    if not shown.ours:
        checksum = await upstream_packages.cache_tarball(call, release)
    return await call.hub.files.unpacked.get("package", checksum, max_wait_s=max_wait_s)


def quota_account(release: Release) -> str:
    """Return the account whose rendering quota is charged for a release."""
    return release.publisher or f"{release.repository}/{release.package}"
