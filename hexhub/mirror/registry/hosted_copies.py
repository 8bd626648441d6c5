"""Finds the hosted releases that are unmodified copies of upstream releases, or forks of them.

The signed lists come first, so that a hosted name is sent only to an upstream that lists the same
versions, or for a fork an earlier one.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime, timedelta

from hexhub.domain.rules import release_facts
from hexhub.errors import HubError, NotFound, Unreachable
from hexhub.formats.repository import registry as wire
from hexhub.formats.repository.resource_path import entry_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.client.upstream import Upstream
from hexhub.mirror.registry.verified_files import VerifiedFiles, checksum_of
from hexhub.mirror.signatures.signed_lists import ListedPackage

LISTS_MAX_AGE = timedelta(seconds=60)
CHECKED_WITHIN = timedelta(hours=26)
"""The daily check of projects validates every locked entry within this time, unless it fails."""


class HostedCopies:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        cache: FileCache,
        files: VerifiedFiles,
        *,
        is_cache_only: bool = False,
    ) -> None:
        self._is_cache_only = is_cache_only
        self._index = index
        self._cache = cache
        self._upstream = upstream
        self._files = files

    def cache_only(self) -> HostedCopies:
        """Return a comparison that sends no request."""
        parts = self._upstream, self._index, self._cache, self._files
        return HostedCopies(*parts, is_cache_only=True)

    @property
    def is_offline(self) -> bool:
        """Whether the node is configured as offline. Unlike a pause, that never ends."""
        return self._upstream.settings.offline and not self._upstream.settings.paused

    async def are_copies(self, name: str, checksums: Mapping[str, bytes]) -> bool:
        """Whether the upstream has each of these versions, byte for byte. Raises HubError."""
        with suppress(NotFound):
            listed = (await self._files.lists(LISTS_MAX_AGE)).package(name)
            if listed is not None and checksums.keys() <= listed.versions:
                entry = await self._entry(name)
                return all(checksum_of(entry, key) == each for key, each in checksums.items())
        return False

    async def is_copy(self, name: str, release: wire.RegistryRelease) -> bool:
        """Like `are_copies` for one release, but a cached entry suffices. Raises HubError."""
        checksum = checksum_of(await self._cached_entry(name), release.version)
        if checksum or self.is_offline or self._is_cache_only:
            return checksum == release.outer_checksum
        return await self.are_copies(name, {release.version: release.outer_checksum or b""})

    async def has_other_tarball(self, name: str, version: str, checksum: bytes) -> bool:
        """Whether the upstream is known to have a version, and not provably with this tarball."""
        with suppress(HubError):
            if known := checksum_of(await self._cached_entry(name), version):
                return known != checksum
        listed = await self._listed(name, needs_lists=False)
        if listed is None or version not in listed.versions:
            return False
        with suppress(HubError, TimeoutError):
            async with asyncio.timeout(self._upstream.settings.wait_s):
                return checksum_of(await self._entry(name), version) != checksum
        return True

    async def is_newer(self, name: str, than: datetime) -> bool:
        """Whether the cached entry dates every upstream release after a time."""
        entry = await self._cached_entry(name)
        dates = [each.published_at for each in entry.releases] if entry else []
        return bool(dates) and all(each is not None and each > than for each in dates)

    async def stale_since(self, name: str, release: wire.RegistryRelease) -> datetime | None:
        """The time of the lists, if they are outdated and the release may be a copy.

        Without lists, it is the time of the entry. Call it after `add_upstream_flags`, which
        revalidates both. Raises HubError.
        """
        row = self._index.get("versions") or self._index.get(entry_path(name))
        freshness = self._cache.freshness
        max_age = CHECKED_WITHIN if self._is_cache_only else 2 * LISTS_MAX_AGE
        if row is None or freshness.age(row) < max_age:
            return None
        may_be_copy = await self._may_be_copy(name, release, await self.cached_listing(name))
        return freshness.validated_at(row) if may_be_copy else None

    async def add_upstream_flags(
        self, hosted: wire.RegistryPackage, *, needs_lists: bool
    ) -> wire.RegistryPackage:
        """Add the original's advisories to an entry with one release, if that is a copy.

        Raises HubError if the lists flag that version, and the upstream's entry is unavailable.
        With `needs_lists`, it also does so during an outage without cached lists.
        """
        (release,), name = hosted.releases, hosted.name
        listed = await self._listed(name, needs_lists)
        has_advisory = listed is not None and release.version in listed.with_advisories
        is_retired = listed is not None and release.version in listed.retired
        entry = None
        if has_advisory or (is_retired and not self.is_offline):
            entry = await self._entry(name)
        elif await self._may_be_copy(name, release, listed):
            # Once cached, the entry distinguishes a namesake from a copy during an outage.
            with suppress(HubError, TimeoutError):
                async with asyncio.timeout(self._upstream.settings.wait_s):
                    await self._entry(name)
            entry = await self._cached_entry(name)
        if entry is None:
            return hosted
        if has_advisory and not checksum_of(entry, release.version):
            raise Unreachable(f"the entry of {name} lacks a listed version")
        for original in entry.releases:
            if _is_original(original.version, original.outer_checksum, release):
                flags = release_facts.flags_of(entry, original, self._cache.now())
                if has_advisory and not flags:
                    raise Unreachable(f"the entry of {name} lacks a listed advisory")
                return release_facts.with_flags(hosted, [(release, flags)])
        return hosted

    async def _listed(self, name: str, needs_lists: bool) -> ListedPackage | None:
        settings = self._upstream.settings
        if self._is_cache_only:
            return await self.cached_listing(name)
        try:
            async with asyncio.timeout(settings.wait_s):
                await self._files.lists(LISTS_MAX_AGE)
        except NotFound:
            pass  # an upstream without lists would never complete the check
        except (HubError, TimeoutError):
            if needs_lists and not (self.is_offline or self._index.get("versions")):
                raise Unreachable("the upstream's lists are unavailable") from None
        return await self.cached_listing(name)

    async def cached_listing(self, name: str) -> ListedPackage | None:
        """Return a package's entries in the cached lists, if they have it."""
        with suppress(HubError):
            if (lists := await self._files.cached_lists()) is not None:
                return lists.package(name)
        return None

    async def _may_be_copy(
        self, name: str, release: wire.RegistryRelease, listed: ListedPackage | None
    ) -> bool:
        """Compare with the cached entry. Without one, any listed version may be a copy."""
        is_listed = listed is not None and release.version in listed.versions
        checksum = checksum_of(await self._cached_entry(name), release.version)
        return _is_original(release.version, checksum, release) if checksum else is_listed

    async def _cached_entry(self, name: str) -> wire.RegistryPackage | None:
        row = self._index.get(entry_path(name))
        return await self._files.read_package(row) if row else None

    async def _entry(self, name: str) -> wire.RegistryPackage:
        files = self._files
        if self._is_cache_only:
            if (entry := await self._cached_entry(name)) is None:
                raise Unreachable(f"the entry of {name} is not cached")
            return entry
        copy = await self._cache.refresh(entry_path(name), files.package, LISTS_MAX_AGE)
        return await files.read_package(copy.row)


def _is_original(version: str, checksum: bytes | None, release: wire.RegistryRelease) -> bool:
    """Compare an upstream release with a copy by checksum, and with a fork by version."""
    if release.outer_checksum is None:
        return version == release.version
    return checksum == release.outer_checksum
