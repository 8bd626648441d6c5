"""The upstream mirror: controls which files are requested and which are served.

Every upstream file, cached or not, is served through this module. It withholds private names,
applies release rules and verifies content for both mirror URLs.
"""

from __future__ import annotations

import random
import re
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING, TypeVar

from hexhub.clock import Clock
from hexhub.derived.active_rules import ActiveRules
from hexhub.domain.operations import cached_files
from hexhub.domain.rules.package_sources import PackageSource
from hexhub.domain.rules.release_rules import RuleSet
from hexhub.errors import BadUpstreamResponse, HubError, NotFound, Unavailable
from hexhub.formats import registry as wire, resource_path
from hexhub.mirror import builds, installs
from hexhub.mirror.cache_import import CacheImport
from hexhub.mirror.cache_index import CacheIndex
from hexhub.mirror.fetch_coordinator import ValidatedFile
from hexhub.mirror.file_cache import CachePolicy, CacheResult, FileCache
from hexhub.mirror.list_entries import ListEntries
from hexhub.mirror.list_poller import ListPoller
from hexhub.mirror.offline import OfflineRegistry
from hexhub.mirror.package_refresher import PackageRefresher
from hexhub.mirror.private_names import PrivateNames
from hexhub.mirror.release_status import ReleaseStatuses
from hexhub.mirror.search import UpstreamSearch
from hexhub.mirror.upstream import Upstream
from hexhub.mirror.upstream_licenses import UpstreamLicenses
from hexhub.mirror.verified_files import REFETCH_INTERVAL, VerifiedFiles, checksum_of
from hexhub.schema import PUBLIC, CachedFile
from hexhub.storage import open_referenced
from hexhub.storage.damage import Damaged
from hexhub.task_runner import Task

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

    from cluster import Store
    from hexhub.storage import Storage
    from hexhub.storage.memory import SmallBlobs

T = TypeVar("T")

UPKEEP_EVERY_S = 60.0
PROBE_EVERY_S = 3.0
PACKAGE_NAME = re.compile(rf"[A-Za-z][A-Za-z0-9_]{{0,{resource_path.NAME_MAX - 1}}}")
"""Valid upstream package names. hex.pm used to allow uppercase letters."""


class Mirror:
    def __init__(
        self,
        upstream: Upstream,
        store: Store,
        storage: Storage,
        small: SmallBlobs,
        public_key: RSAPublicKey,
        clock: Clock,
        *,
        active_rules: ActiveRules,
    ) -> None:
        self.upstream = upstream
        self.is_public = upstream.name == PUBLIC
        self.copies = CacheIndex(store, clock, upstream.name)
        self.mirrored = FileCache(upstream, self.copies, storage, small, clock)
        self.verified = VerifiedFiles(self.copies, self.mirrored, storage, small, public_key)
        self.licenses = UpstreamLicenses(upstream, self.verified, active_rules, self.document)
        self.poller = ListPoller(upstream, self.verified)
        self.refresher = PackageRefresher(self.verified, self.poller, self.require_public_name)
        self.now = clock.now
        self.active_rules = active_rules
        self.quota = 0
        """Bytes of cached tarballs and documentation; 0 for no limit."""
        self.can_download: Callable[[str], Awaitable[bool]] | None = None
        """Tests whether a vendor's license still covers a package, before the quota evicts it."""
        self._storage = storage
        self.names = PrivateNames(self, store)
        self.search = UpstreamSearch(self)
        self.releases = ReleaseStatuses(self)
        self.offline = OfflineRegistry(self)
        self.imports = CacheImport(self)

    @property
    def rules(self) -> RuleSet:
        """The rules for upstream releases."""
        return self.active_rules.for_repository(self.upstream.name)

    # Access checks

    def require_public_name(self, name: str) -> None:
        """Raise NotFound for an invalid or withheld name, exactly as for an unknown package."""
        if (
            not PACKAGE_NAME.fullmatch(name)
            or self.names.source(name) is not PackageSource.UPSTREAM
        ):
            raise NotFound

    def require_unblocked(
        self, name: str, version: str, package: wire.RegistryPackage | None
    ) -> None:
        """Raise RefusedByRule for a release of the upstream that a rule blocks."""
        self.active_rules.require_unblocked(self.upstream.name, name, version, package)

    # The registry

    async def listing(self, path: str) -> CacheResult:
        """Return the upstream's signed `names` or `versions`, fetching and caching it if needed."""
        return await self.mirrored.get(path, self.verified.listing)

    async def entries(self, path: str) -> tuple[CacheResult, ListEntries]:
        """`names` or `versions` and its encoded entries by package."""
        return await self.verified.entries(path)

    async def package(
        self, name: str, *, newer_than: datetime | None = None, trust_lists: bool = False
    ) -> tuple[CacheResult, wire.RegistryPackage]:
        """Return a package as the upstream signed it, and its content with any retained flags.

        Downloads pass `trust_lists`: a copy that the polled lists confirm is not revalidated, and a
        slow upstream is not awaited. The lists do not show every change, so checks must not use it.
        """
        await self.names.require_requestable(name)
        path = f"packages/{name}"

        async def find() -> CacheResult:
            return await self.mirrored.get(
                path,
                self.verified.package,
                newer_than=newer_than,
                patient=not trust_lists,
                listed=await self.poller.confirmation(path) if trust_lists else None,
            )

        return await self.mirrored.read(find, lambda copy: self.verified.read_flagged(copy.row))

    def count_hits(self, key: str, state: str, times: int) -> None:
        """Count the responses that the response cache sent for a file, if it is this upstream's."""
        if (path := self.copies.path_of(key)) is not None:
            self.mirrored.answers[state] += times
            self.poller.note_use(path)

    async def tarball(self, name: str, version: str) -> CacheResult:
        """Return a tarball verified against the signed registry. Raises RefusedByRule."""
        self.require_public_name(name)
        path = f"tarballs/{name}-{version}.tar"
        package = None
        kept = self.copies.get(path)
        if kept is None or (self.rules.needs_facts and kept.removed_at is None):
            package = await self._package_with(name, version)
            if self.rules.asks_for_licenses:
                package = await self.licenses.require(package, version)
        self.require_unblocked(name, version, package)
        try:
            return await self.mirrored.get(path, self.verified.tarball)
        except BadUpstreamResponse:
            # The release may have been republished since its registry entry was cached.
            before = checksum_of(package, version)
            _, package = await self.package(name, newer_than=self.now())
            if checksum_of(package, version) == before:
                raise
        self.mirrored.clear_failure(path)
        return await self.mirrored.get(path, self.verified.tarball)

    async def _package_with(self, name: str, version: str) -> wire.RegistryPackage:
        """The package, fetched again when it lacks this release. Raises NotFound."""
        package = (await self.package(name, trust_lists=True))[1]
        if not _has(package, version):
            again = self.now() - REFETCH_INTERVAL
            package = (await self.package(name, newer_than=again))[1]
        # A cached tarball is served even after its removal, since lock files refer to it.
        if not _has(package, version) and self.copies.get(f"tarballs/{name}-{version}.tar") is None:
            raise NotFound
        return package

    async def docs(self, name: str, version: str) -> CacheResult:
        """Return a release's docs archive, fetching and caching it if needed."""
        await self.names.require_requestable(name)
        return await self.mirrored.get(f"docs/{name}-{version}.tar.gz", self.verified.docs)

    async def document(self, name: str, path: str) -> CacheResult:
        """Return an upstream API response about a package. `path` is relative to the API URL."""
        await self.names.require_requestable(name)
        return await self.mirrored.get(f"api/{path}", self.verified.document, at=path)

    async def installer_file(self, file: str) -> CacheResult:
        """A file below `installs/`: a list of builds, its signature, or a build."""
        return await installs.get(self.verified, file)

    async def cache_policy(self, path: str) -> CachePolicy:
        """Return the cache policy of a path. Raises NotFound if the path is not mirrored."""
        if self.is_public and path.startswith("installs/"):
            return await installs.cache_policy(self.verified, path.removeprefix("installs/"))
        if self.is_public and path.startswith("builds/"):
            return await builds.cache_policy(self.verified, path.removeprefix("builds/"))
        resource = resource_path.parse(path)
        if resource is None:
            raise NotFound(f"{path} is not a repository path")
        kinds = {
            "names": self.verified.listing,
            "versions": self.verified.listing,
            "packages": self.verified.package,
            "tarballs": self.verified.tarball,
            "docs": self.verified.docs,
        }
        if resource.kind not in kinds:
            raise NotFound(f"{path} is not mirrored")
        if resource.name:
            self.require_public_name(resource.name)
        return kinds[resource.kind]

    async def fetch_for_peer(self, path: str, newer_than: datetime | None) -> ValidatedFile:
        """Get a file for another member of the cluster."""
        kind = await self.cache_policy(path)
        if kind is self.verified.tarball:
            name, _, rest = path.removeprefix("tarballs/").partition("-")
            await self._package_with(name, rest.removesuffix(".tar"))
        return await self.mirrored.fetch_for_peer(path, kind, newer_than)

    async def repair(self, key: str) -> None:
        """Download a cached file whose object is missing or corrupt. Raises NotFound."""
        path = self.copies.path_of(key)
        if path is None:
            raise NotFound
        if path.startswith("api/"):
            self.require_public_name(path.removeprefix("api/packages/").partition("/")[0])
            kind = self.verified.document
        else:
            kind = await self.cache_policy(path)
        await self.mirrored.repair(path, kind, path.removeprefix("api/"))
        await self.copies.flush()

    async def require_stored(self, served: CachedFile) -> None:
        """Wait until a served file is in storage, and replace a lost object. Raises Unavailable.

        A small file is served from memory even if its write fails.
        """
        path = served.path
        await self.copies.wait_until_stored(path)
        row = self.copies.get(path)
        if row is None or (row.checksum != served.checksum and row.fetched_at < served.fetched_at):
            raise Unavailable(f"{path} could not be stored; check the hub's storage and log")
        try:
            await open_referenced(self._storage, row.checksum)
        except Damaged:
            try:
                await self.repair(self.copies.key(path))
            except HubError as error:
                raise Damaged(
                    f"{path} is missing or damaged, and downloading it again failed ({error}): "
                    "check the upstream, or evict the file"
                ) from None

    # Maintenance

    async def files_to_evict(self, quota: int) -> list[CachedFile]:
        """Return the files to evict to meet a quota, least recently used first."""
        copies = []
        async for rows in self.copies.batches():
            copies += [(row, self.copies.last_used(row)) for row in rows]
        return cached_files.to_evict(copies, quota)

    def evict(self, rows: Iterable[CachedFile]) -> None:
        """Evict files. Garbage collection deletes their objects."""
        for row in rows:
            self.mirrored.evict(row.path)

    def tasks(self) -> Iterable[Task]:
        """Return the tasks that follow the upstream, check name collisions and enforce the quota."""
        interval_s = UPKEEP_EVERY_S * random.uniform(0.8, 1.2)  # members do not run in step
        tasks = [
            Task("mirror_survey", self._survey, interval_s, initial_delay_s=0),
            Task("upstream_probe", self.upstream.probe, PROBE_EVERY_S),
            self.poller.task(),
            self.refresher.task(),
            Task("mirror_quota", self._enforce_quota, interval_s),
        ]
        if not self.is_public:
            tasks.append(Task("mirror_names", self._fetch_names, None, initial_delay_s=0))
            return [replace(task, name=f"{task.name}/{self.upstream.name}") for task in tasks]
        return [*tasks, Task("mirror_names", self.names.check_names, interval_s)]

    async def _fetch_names(self) -> None:
        """Learn a named upstream's package names, so that they are not sent to another one."""
        with suppress(HubError):
            await self.mirrored.look_up("names", self.verified.listing)

    async def _survey(self) -> None:
        await self.copies.load_removed()
        await self.verified.removals.flush()
        if self.is_public:  # hosted names collide only with the public upstream's
            await self.names.backfill()

    async def _enforce_quota(self) -> None:
        # An offline mirror could not fetch an evicted file again.
        if not self.quota or self.upstream.settings.offline:
            return
        rows = await self.files_to_evict(self.quota)
        if self.can_download is not None:
            names = {row.path: row.path.partition("/")[2].partition("-")[0] for row in rows}
            covered = {name for name in set(names.values()) if await self.can_download(name)}
            rows = [row for row in rows if names[row.path] in covered]
        self.evict(rows)

    async def close(self) -> None:
        """Cancel downloads, flush the cache index and close the upstream connections."""
        self.names.close()
        await self.mirrored.close()
        await self.copies.close()
        await self.upstream.close()
        self.verified.close()


def _has(package: wire.RegistryPackage, version: str) -> bool:
    return any(release.version == version for release in package.releases)
