"""The steps of `Mirror.tarball`: resolve the release, decide on it, fetch it and verify it."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from enum import StrEnum, auto

from hexhub.domain.rules.known_package import KnownPackage
from hexhub.domain.rules.precedence import RuleSet
from hexhub.domain.rules.release_rules import Verdict
from hexhub.errors import BadUpstreamResponse, HubError, NotFound, NotLicensed
from hexhub.formats.repository.resource_path import entry_path, tarball_path
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.policies import CacheResult
from hexhub.mirror.client.hub_detection import HubDetection
from hexhub.mirror.client.upstream import Upstream
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.mirror.registry.verified_files import REFETCH_INTERVAL, VerifiedFiles, checksum_of
from hexhub.mirror.releases import offline
from hexhub.mirror.releases.release_status import ReleaseStatuses
from hexhub.mirror.releases.verdicts import UpstreamVerdicts
from hexhub.schema import PUBLIC


class Lookup(StrEnum):
    """Whether a preview found its release. The values appear in JSON."""

    FOUND = auto()
    NOT_FOUND = auto()
    NOT_CACHED = auto()
    """The upstream was not queried."""
    UNAVAILABLE = auto()


@dataclass(frozen=True, slots=True)
class ResolvedRelease:
    """A requested release, with as much of its package as the rules and the verification need."""

    known: KnownPackage
    version: str
    entry: CacheResult | None = None
    is_deferred: bool = False
    """Whether only the member that downloads the tarball reads the entry."""

    @property
    def path(self) -> str:
        return tarball_path(self.known.name, self.version)


class TarballDownloads:
    def __init__(
        self,
        upstream: Upstream,
        index: CacheIndex,
        cache: FileCache,
        files: VerifiedFiles,
        names: PrivateNames,
        releases: ReleaseStatuses,
        verdicts: UpstreamVerdicts,
        detection: HubDetection,
    ) -> None:
        self._index = index
        self._cache = cache
        self._upstream = upstream
        self._detection = detection
        self._files = files
        self._names = names
        self._releases = releases
        self._verdicts = verdicts
        self._is_public = self._index.upstream == PUBLIC
        self._policy = files.tarball
        self._deferred_policy = replace(files.tarball, prepare=self.require_listed)

    async def resolve(self, name: str, version: str, rules: RuleSet) -> ResolvedRelease:
        """Find a release. Raises NotFound, also for a withheld name."""
        self._names.require_public(name)
        cached = self._index.get(tarball_path(name, version))
        if cached is None:
            # An uncached entry is fetched first, or the two downloads would share one deadline.
            if self._is_public and not rules.rules and self._index.get(entry_path(name)):
                await self._names.require_requestable(name)
                return ResolvedRelease(KnownPackage(name), version, is_deferred=True)
        elif cached.admission is None and await self._files.has_entry_of_other_key(name):
            pass  # an earlier release recorded no key, so the entry's key applies
        elif self._index.is_unrequested(cached):
            return await self._resolve_unrequested(name, version, is_fill=cached.is_fill)
        elif not rules.needs_facts:
            return ResolvedRelease(KnownPackage(name), version)
        elif cached.removed_at is not None:
            if self._detection.is_hub:
                # A hub's block can end, and a client with a lock file may request only tarballs.
                with suppress(HubError):
                    await self._releases.package(name)
            known = await self._releases.cached_package(name)  # its package may no longer exist
            if version not in known.releases:
                return ResolvedRelease(known, version)
        return await self.package_with(name, version)

    async def _resolve_unrequested(
        self, name: str, version: str, *, is_fill: bool
    ) -> ResolvedRelease:
        """Polls can miss a removal, as after a restore, and this request would retain the tarball."""
        release = await self.package_with(name, version)
        is_stale = release.entry is not None and release.entry.state == "stale"
        if is_fill and self._upstream.is_slow("repo"):
            is_stale = False  # its polls do not pause, and each new dependency would wait
        is_doubtful = is_stale or self._files.removals.is_disputed(release.known, version)
        if is_doubtful and await self._upstream.has_deleted(release.path):
            raise NotFound
        return release

    async def decide(self, release: ResolvedRelease) -> datetime | None:
        """Apply the rules, and return when their verdict ends. Raises RefusedByRule."""
        if not self._verdicts.rules.rules:
            return None
        return (await self._verdicts.require_allowed(release.known, release.version)).until

    async def preview(self, name: str, version: str, rules: RuleSet) -> tuple[Verdict, Lookup]:
        """Take a download's steps up to its verdict.

        A typed name may be private, so it is sent upstream only if the verdict depends on that.
        """
        known, lookup = None, Lookup.FOUND
        try:
            self._names.require_public(name)
            if rules.applicable(name, version).automatic:
                known = (await self.resolve(name, version, rules)).known
        except NotFound:  # a rule may precede its release
            lookup = Lookup.NOT_FOUND
        except HubError:
            lookup = Lookup.UNAVAILABLE
        is_resolved = known is not None
        known = known or await self._releases.cached_package(name)
        if lookup is Lookup.FOUND and not (
            version in known.releases or self._index.get(tarball_path(name, version))
        ):
            lookup = Lookup.NOT_CACHED
        found = await self._verdicts.of_release(known, version, rules=rules, download=is_resolved)
        return found.verdict, lookup

    async def fetch(self, release: ResolvedRelease, until: datetime | None) -> CacheResult:
        """Return the tarball, which is fresh for as long as its verdict holds.

        Raises BadUpstreamResponse if a download does not match the entry's checksum.
        """
        policy = self._deferred_policy if release.is_deferred else self._policy
        try:
            copy = await self._cache.get(release.path, policy)
        except NotFound:
            if self._is_public:
                raise
            raise NotLicensed(
                f"the upstream {self._index.upstream} lists {release.known.name} {release.version}, "
                "but refuses its tarball. If its license does not cover this release, use an older one"
            ) from None
        if not self._verdicts.rules.needs_facts or copy.state != "hit":
            return copy
        if (entry := release.entry) is None or entry.state != "hit":
            return offline.short_lived(copy)
        return replace(entry, row=copy.row, deadline=until)

    async def verify_again(
        self, release: ResolvedRelease, mismatch: BadUpstreamResponse
    ) -> CacheResult:
        """Retry if the release was republished since its entry was cached, or raise `mismatch`."""
        name, version = release.known.name, release.version
        before = await self._releases.cached_package(name) if release.is_deferred else release.known
        _, current = await self._releases.package(name, newer_than=self._cache.now())
        if checksum_of(current.entry, version) == checksum_of(before.entry, version):
            raise mismatch
        self._cache.failures.clear_error(release.path)
        republished = await self.package_with(name, version)  # it can have another license
        return await self.fetch(republished, await self.decide(republished))

    async def require_listed(self, path: str) -> None:
        """Load the registry entry that verifies a tarball. Raises NotFound."""
        name, _, rest = path.removeprefix("tarballs/").partition("-")
        await self.package_with(name, rest.removesuffix(".tar"))

    async def package_with(self, name: str, version: str) -> ResolvedRelease:
        """Read a package, and fetch it again if it lacks this release. Raises NotFound."""
        entry, known = await self._releases.package(name, trust_lists=True)
        if version not in known.releases:
            since = self._cache.now() - REFETCH_INTERVAL
            entry, known = await self._releases.package(name, newer_than=since)
        if version not in known.releases and not self._may_be_locked(name, version):
            failures = self._cache.signature_failures
            if failures.since(entry.row.path) is not None:
                raise failures.error(entry.row.path)  # the rejected entry may list the release
            raise NotFound
        return ResolvedRelease(known, version, entry)

    def _may_be_locked(self, name: str, version: str) -> bool:
        """A requested tarball is served even after its removal, since lock files refer to it."""
        cached = self._index.get(tarball_path(name, version))
        return cached is not None and not self._index.is_unrequested(cached)
