"""States what is known about an upstream release, for the gate, alerts, rules and pages."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import Enum
from typing import TYPE_CHECKING

from cluster import ClusterError
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.errors import HubError, NotFound
from hexhub.formats import registry as wire
from hexhub.mirror import verification
from hexhub.mirror.upstream import AccessDenied, Fetched

if TYPE_CHECKING:
    from hexhub.mirror.file_cache import CacheResult
    from hexhub.mirror.mirror import Mirror
    from hexhub.mirror.signed_lists import SignedLists

REFRESH_AFTER = timedelta(seconds=5)
"""The age from which a cached file that contradicts the caller is fetched again."""
PROBE_VALID = timedelta(seconds=30)
ERROR_SHOWN = timedelta(minutes=10)
BARRIER_WAIT_S = 1.0


class State(Enum):
    PRESENT = "present"
    ABSENT = "absent"
    """The release does not exist, and is not known to have existed."""
    REMOVED = "removed"
    WITHHELD = "withheld"
    """The upstream has the package, but this hub neither serves nor requests it."""
    UNDETERMINED = "undetermined"


@dataclass(frozen=True, slots=True)
class ReleaseStatus:
    """A release's state, and when the upstream last confirmed it."""

    state: State
    as_of: datetime | None = None
    package: wire.RegistryPackage | None = None
    release: wire.RegistryRelease | None = None
    """Set only if the release is present, or withheld and in the cached entry."""
    stale: bool = False
    """Whether the registry entry has expired and could not be revalidated."""


class ReleaseStatuses:
    def __init__(self, mirror: Mirror) -> None:
        self._mirror = mirror
        self._removals = mirror.verified.removals
        self._probed: tuple[datetime, bool] | None = None
        self._lists_failed_at: datetime | None = None

    def known(
        self, name: str, version: str, package: wire.RegistryPackage | None = None
    ) -> ReleaseStatus:
        """Return the status without a request, given the cached registry entry if it is loaded.

        Only `lookup` can establish absence, which needs current evidence.
        """
        row = self._mirror.copies.get(f"packages/{name}")
        as_of = self._removals.validated_at(row) if row else None
        releases = package.releases if package else ()
        release = next((each for each in releases if each.version == version), None)
        removal = self._removals.get(name, version)
        if removal is not None:
            restored = release is not None and as_of is not None and as_of >= removal.confirmed_at
            if not restored:
                return ReleaseStatus(State.REMOVED, removal.confirmed_at, package)
        if release is not None:
            return ReleaseStatus(State.PRESENT, as_of, package, release)
        return ReleaseStatus(State.UNDETERMINED, None, package)

    async def cached(self, name: str, version: str) -> ReleaseStatus:
        """Return the status from the cached registry entry, without a request."""
        return self.known(name, version, await self.cached_entry(name))

    async def cached_entry(self, name: str) -> wire.RegistryPackage | None:
        """Return a package's cached registry entry; None if it is missing or unreadable."""
        row = self._mirror.copies.get(f"packages/{name}")
        try:
            return await self._mirror.verified.read_flagged(row) if row else None
        except HubError:
            return None

    def without_removed(self, package: wire.RegistryPackage) -> tuple[wire.RegistryRelease, ...]:
        """Return the releases of a cached entry, except those known to be removed since."""
        recorded = self._removals.versions(package.name)
        return tuple(
            each
            for each in package.releases
            if each.version not in recorded
            or self.known(package.name, each.version, package).state is State.PRESENT
        )

    def removed_versions(self, name: str, package: wire.RegistryPackage | None) -> set[str]:
        """Return the versions known to be removed, given the cached registry entry if any."""
        return {
            version
            for version in self._removals.versions(name)
            if self.known(name, version, package).state is State.REMOVED
        }

    async def lookup(self, name: str, version: str, checksum: str | None = None) -> ReleaseStatus:
        """Return the current status. An upstream failure is a status, not an exception.

        An entry whose outer checksum differs from the hexadecimal `checksum` is fetched again.
        """
        mirror = self._mirror
        try:
            mirror.require_public_name(name)
        except NotFound:
            if mirror.names.source(name) is not PackageSource.UPSTREAM:
                return await self._lookup_withheld(name, version)
            return ReleaseStatus(State.ABSENT, mirror.now())
        package, absent_at, stale = None, None, False
        try:
            copy, package = await self._current_entry(name, version, checksum)
            stale = copy.state == "stale"
            absent_at = None if stale else self._removals.validated_at(copy.row)
        except NotFound:
            absent_at = await self._confirm_absence(name)
        except (HubError, TimeoutError):
            pass
        found = self.known(name, version, package)
        if found.state is State.PRESENT and (
            self._removals.is_disputed(name, version) or await self._lacks_listed_flag(name, found)
        ):
            return ReleaseStatus(State.UNDETERMINED, None, package)
        if found.state is State.UNDETERMINED and absent_at is not None:
            # Another member may have fetched the entry and recorded a removal just now.
            with suppress(ClusterError, TimeoutError):
                async with asyncio.timeout(BARRIER_WAIT_S):
                    await mirror.copies.store.barrier()
            found = self.known(name, version, package)
            if found.state is State.UNDETERMINED:
                return ReleaseStatus(State.ABSENT, absent_at, package)
        return ReleaseStatus(found.state, found.as_of, package, found.release, stale)

    async def _lookup_withheld(self, name: str, version: str) -> ReleaseStatus:
        """Use only the cache and the name list, so that the name is not sent.

        A name that the upstream lacks has the status of any unknown one, or callers could probe for
        private names.
        """
        found = await self.cached(name, version)
        if found.state is State.REMOVED:
            return found
        if found.package is None:
            if (absent_at := await self._confirm_absence(name)) is not None:
                return ReleaseStatus(State.ABSENT, absent_at)
            if name not in (await self._mirror.names.cached_names() or ()):
                return found
        return replace(found, state=State.WITHHELD)

    async def _lacks_listed_flag(self, name: str, cached: ReleaseStatus) -> bool:
        """Whether the lists show an advisory or retirement that the release's entry lacks.

        A revalidated entry can lack it too, if a proxy or CDN still serves the previous file.
        """
        files, release = self._mirror.verified, cached.release

        def is_flagged(lists: SignedLists | None) -> bool:
            with suppress(HubError):
                if lists is not None and release is not None:
                    return verification.lacks_listed_flag(release, lists.package(name))
            return False

        if not is_flagged(await files.cached_lists()):
            return False
        with suppress(HubError, TimeoutError):  # the flag may have been withdrawn since
            async with asyncio.timeout(self._mirror.upstream.settings.wait_s):
                return is_flagged(await files.lists(REFRESH_AFTER))
        row = self._mirror.copies.get("versions")
        if row is None or cached.as_of is None:
            return False
        # Offline, the copy that was validated later is the best evidence.
        offline = self._mirror.upstream.settings.offline
        return not offline or self._removals.validated_at(row) > cached.as_of

    async def _current_entry(
        self, name: str, version: str, checksum: str | None
    ) -> tuple[CacheResult, wire.RegistryPackage]:
        copy, package = await self._mirror.package(name)
        release = next((each for each in package.releases if each.version == version), None)
        listed = release.outer_checksum if release else None
        contradicts = release is None or bool(checksum and listed and listed.hex() != checksum)
        # Downloads may use an expired entry while it is refreshed. A gate would miss advisories.
        if contradicts or copy.state == "stale":
            return await self._mirror.package(name, newer_than=self._mirror.now() - REFRESH_AFTER)
        return copy, package

    async def _confirm_absence(self, name: str) -> datetime | None:
        """Return when the upstream confirmed that it has no such package, or None.

        A 403 or 404 for the package is no evidence: web filters and object stores send them too.
        """
        mirror = self._mirror
        try:
            copy, names = await mirror.verified.entries("names", mirror.now() - REFRESH_AFTER)
            if copy.state != "stale":
                return None if name in names else self._removals.validated_at(copy.row)
        except NotFound:
            if await self.has_no_lists():
                return mirror.now()
        except (HubError, TimeoutError):
            pass
        self._lists_failed_at = mirror.now()
        return None

    async def has_no_lists(self) -> bool:
        """Whether the upstream publishes no name list, as opposed to denying access to it."""
        mirror = self._mirror
        if mirror.verified.public_key == verification.hexpm_key() or mirror.copies.get("versions"):
            return False
        if self._probed is None or self._probed[0] <= mirror.now():
            missing = False
            try:
                # The cache of 404 responses does not retain the status.
                await mirror.upstream.fetch(
                    "repo", "names", _discard, size_max=verification.RESOURCE_SIZE_MAX
                )
            except HubError as error:
                missing = isinstance(error, NotFound) and not isinstance(error, AccessDenied)
            self._probed = (mirror.now() + PROBE_VALID, missing)
        return self._probed[1]

    @property
    def last_error(self) -> str | None:
        """Describe a recent failure to confirm an absence. The circuit breaker ignores a 403."""
        mirror, at = self._mirror, self._lists_failed_at
        if at is None or mirror.now() - at > ERROR_SHOWN:
            return None
        row = mirror.copies.get("names")
        if row is not None and mirror.mirrored.checked_at(row) > at:
            return None
        return "the upstream refused a package and its name list; check web filters and credentials"


async def _discard(_: Fetched) -> None:
    return None
