"""Reports which releases clients can install, for pages and MCP tools.

Dependency policies are not considered: a project opts into one, and its client enforces it.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from functools import cached_property
from itertools import takewhile

from msgspec.structs import replace

from hexhub.derived.release_lists import ReleaseList
from hexhub.domain.catalog import packages
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.domain.rules.release_rules import Blocked, Verdict
from hexhub.formats.packages.version import Version, is_stable
from hexhub.hub import Hub
from hexhub.schema import PUBLIC, Release
from hexhub.services.repositories.blocked_releases import (
    DEPENDENCY_NOT_CACHED,
    UPSTREAM_PREFERRED,
)
from hexhub.services.search import PackageSummary
from hexhub.sites.shared.catalog.visibility import VisiblePackage


@dataclass(frozen=True)
class Availability:
    """A package's releases, and those among them that the registry omits."""

    listed: ReleaseList
    blocked: Blocked
    mirrored: bool = False
    has_transparent_clients: bool = False

    @cached_property
    def installable(self) -> list[Release]:
        """The releases that clients can install, newest first."""
        if not self.blocked:
            return self.listed.all
        return [each for each in self.listed.all if each.version not in self.blocked]

    @cached_property
    def latest(self) -> Release | None:
        """The newest installable stable release, else the newest installable one."""
        return packages.latest(self.installable) if self.blocked else self.listed.latest

    @property
    def next_unblocked(self) -> str | None:
        """The version whose cooldown ends first."""
        ends = {version: each.until for version, each in self.blocked.items() if each.until}
        return min(ends, key=ends.__getitem__, default=None)

    def has_files(self, version: str) -> bool:
        """Whether pages can read a release's files. The mirror refuses a blocked tarball."""
        verdict = self.blocked.get(version)
        return not self.mirrored or verdict is None or verdict is DEPENDENCY_NOT_CACHED

    def upper_bound(self, release: Release) -> str | None:
        """Return the blocked version that a requirement for `release` must exclude, if any.

        The transparent mirror lists blocked releases. A client would select the highest
        compatible one, and then fail to download it.
        """
        if not self.has_transparent_clients or not self.blocked:
            return None
        series, stable = _series(release.version), is_stable(release.version)
        newer = takewhile(lambda each: each.version != release.version, self.listed.all)
        same_series = [each.version for each in newer if each.version.startswith(series)]
        # Build tools differ in the pre-releases that they select, so those always get a bound.
        if stable and next(filter(is_stable, same_series), None) not in self.blocked:
            return None
        blocked = (version for version in reversed(same_series) if version in self.blocked)
        return next((version for version in blocked if not stable or is_stable(version)), None)


def _series(text: str) -> str:
    """Return the prefix that compatible versions share. Comparing it is cheaper than parsing."""
    version = Version.parse(text)
    return f"{version.major}." if version.major else f"0.{version.minor}."


async def of_package(hub: Hub, found: VisiblePackage) -> Availability:
    """Return the availability of a package that the caller may see."""
    if found.known is None:
        return await _of_hosted(hub, found.package.repository, found.package.name, found.listed)
    assert hub.registry.merged is not None
    assert hub.mirror is not None
    blocked = await hub.registry.merged.blocked(found.known)
    return Availability(found.listed, blocked, True, hub.mirror.transparent_use.is_recent)


async def _of_hosted(hub: Hub, repository: str, name: str, listed: ReleaseList) -> Availability:
    if hub.source_of(repository, name) is not PackageSource.HOSTED:
        return Availability(listed, {each.version: UPSTREAM_PREFERRED for each in listed.all})
    return Availability(listed, await hub.registry.filtered.blocked(repository, name))


@dataclass(frozen=True, slots=True)
class BlockedEntry:
    """A list entry's blocked version, and the latest installable one."""

    version: str
    verdict: Verdict
    release: Release | None

    @property
    def installable(self) -> str | None:
        """The version of `release`."""
        return self.release.version if self.release else None

    def as_installable(self, listed: PackageSummary) -> PackageSummary:
        """Return a summary that describes the installable release, as the package's page does."""
        if (release := self.release) is None:
            return listed
        description = (release.meta.description or "") if release.meta else listed.description
        retired = release.retirement is not None
        return replace(listed, latest=release.version, description=description, retired=retired)


async def blocked_latest(
    hub: Hub, summaries: Iterable[PackageSummary]
) -> dict[tuple[str, str], BlockedEntry]:
    """Check the latest versions of a page of packages that the caller may see."""
    entries = ((*each.key, each.stable or each.latest) for each in summaries)
    return await blocked_in_list(hub, entries)


async def blocked_in_list(
    hub: Hub, entries: Iterable[tuple[str, str, str | None]]
) -> dict[tuple[str, str], BlockedEntry]:
    """Check a page of hosted (repository, name, version) entries that the caller may see.

    Only a package whose listed version is blocked has all of its releases evaluated.
    """
    found = {}
    for repository, name, version in entries:
        if not version or not (
            hub.source_of(repository, name) is not PackageSource.HOSTED
            if repository == PUBLIC
            else hub.registry.filtered.is_blocked(repository, name, version)
        ):
            continue
        listed = await hub.releases.get(repository, name)
        available = await _of_hosted(hub, repository, name, listed)
        if (verdict := available.blocked.get(version)) is not None:
            found[repository, name] = BlockedEntry(version, verdict, available.latest)
    return found


async def blocked_in_cache(hub: Hub, entries: Iterable[tuple[str, str]]) -> dict[str, Verdict]:
    """Check a page of cached upstream (name, version) entries, without contacting the upstream."""
    mirror = hub.mirror
    if mirror is None or not mirror.rules.rules:
        return {}
    found = {}
    for name, version in entries:
        known = await mirror.releases.cached_package(name)
        if known.entry is None and not known.removed and mirror.rules.needs_facts:
            continue  # a download would fetch the entry first, so the result is unknown
        verdict = (await mirror.verdicts.of_release(known, version, download=False)).verdict
        if verdict.refused:
            found[name] = verdict
    return found
