"""Looks up the packages visible to the caller, and builds page paths."""

from __future__ import annotations

from collections.abc import Set
from dataclasses import dataclass
from typing import TYPE_CHECKING

from hexhub.derived import time_slices
from hexhub.derived.release_lists import ReleaseList
from hexhub.domain.accounts import permissions
from hexhub.domain.catalog import packages
from hexhub.domain.rules.known_package import KnownPackage
from hexhub.errors import Malformed, NotFound
from hexhub.formats import registry as wire
from hexhub.formats.version import Version
from hexhub.http.call import Call
from hexhub.schema import PUBLIC, Package, Release
from hexhub.search import Hit
from hexhub.sites.shared import upstream_packages
from hexhub.sites.shared.url_quoting import quote_segment
from hexhub.storage.unpacked import MAX_WAIT_S, Pack

if TYPE_CHECKING:
    from cluster import View


def repositories(view: View, call: Call) -> list[str]:
    """List visible repositories. Anonymous callers get none unless ANONYMOUS_READ is true."""
    if call.actor.anonymous and not call.hub.anonymous.reads_hosted:
        return []
    return packages.repositories(view, call.actor)


def may_see(view: View, call: Call, repository: str) -> bool:
    """Whether the caller may see a repository."""
    if call.actor.anonymous and not call.hub.anonymous.reads_hosted:
        return False
    return permissions.may_see(view, call.actor, repository)


def package(view: View, call: Call, repository: str, name: str) -> Package:
    """Return a hosted package that the caller may see. Raises NotFound."""
    if not may_see(view, call, repository):
        raise NotFound
    return packages.find(view, call.actor, repository, name)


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
        found = package(view, call, repository, name)  # only its readers may cause a load
        return VisiblePackage(found, call.hub.releases.get_in_slice(view, repository, name))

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


def is_version(text: str) -> bool:
    """Whether a segment of a path is a version; package names never look like one."""
    try:
        Version.parse(text)
    except Malformed:
        return False
    return True


def package_path(repository: str, name: str) -> str:
    """The path of a package's page."""
    return f"/packages/{name}" if repository == PUBLIC else f"/packages/{repository}/{name}"


def release_path(repository: str, name: str, version: str) -> str:
    """The path of a release's page."""
    return f"{package_path(repository, name)}/{quote_segment(version)}"


def docs_path(repository: str, name: str, version: str | None = None) -> str:
    """Return the URL path of a package's documentation, for `version` or else the latest."""
    base = f"/docs/{name}/" if repository == PUBLIC else f"/repos/{repository}/docs/{name}/"
    return f"{base}{quote_segment(version)}/" if version else base


def docs_result_path(hit: Hit) -> str:
    """Return the path of a docs search result."""
    return docs_path(hit.repository, hit.package, hit.version) + hit.ref


def diff_path(repository: str, name: str, old: str, new: str) -> str:
    """The path of the comparison of two versions."""
    base = f"/diff/{name}" if repository == PUBLIC else f"/diff/{repository}/{name}"
    return f"{base}/{quote_segment(old)}..{quote_segment(new)}"


def package_address(each: object) -> str:
    """Return the package page's URL path for a search result, list entry or recent release."""
    return package_path(_repository(each), _name(each))


def full_name(each: object) -> str:
    """The name of a package as lists show it: with its repository, if that is private."""
    repository = _repository(each)
    return _name(each) if repository == PUBLIC else f"{repository}/{_name(each)}"


def release_address(each: object) -> str:
    """Return the release page's URL path for a search result or recent release."""
    return release_path(_repository(each), _name(each), str(getattr(each, "version", "")))


def docs_address(each: object) -> str:
    """Return the latest documentation's URL path for a list entry or recent release."""
    return docs_path(_repository(each), _name(each))


def _repository(each: object) -> str:
    return str(getattr(each, "repository", PUBLIC))


def _name(each: object) -> str:
    return str(getattr(each, "package", None) or getattr(each, "name", ""))


FILTERS = {
    "full_name": full_name,
    "package_address": package_address,
    "release_address": release_address,
    "docs_address": docs_address,
}
