"""The upstream mirror: controls which files are requested and which are served.

Every upstream file, cached or not, is served through this module. It withholds private names,
applies release rules and verifies content for both mirror URLs. `assembly.py` builds its parts.
"""

from __future__ import annotations

import asyncio
import random
from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING

import msgspec

from hexhub.derived.active_rules import ActiveRules
from hexhub.domain.rules.known_package import KnownPackage, State
from hexhub.domain.rules.precedence import RuleSet
from hexhub.domain.rules.release_rules import Verdict
from hexhub.errors import BadUpstreamResponse, HubError, NotFound, Unavailable
from hexhub.formats.repository import registry as wire, resource_path
from hexhub.formats.repository.resource_path import docs_path
from hexhub.mirror.background_downloads.queue import DownloadQueue
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.fetch_coordinator import FetchRequest, ValidatedFile
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.inventory import Inventory
from hexhub.mirror.cache.offline_fill import OfflineFill
from hexhub.mirror.cache.policies import CacheResult
from hexhub.mirror.cache.quota import Quota
from hexhub.mirror.cache.signature_failures import SignatureFailures
from hexhub.mirror.cache.totals import CacheTotals
from hexhub.mirror.client.hub_detection import HubDetection
from hexhub.mirror.client.settings import UpstreamSettings
from hexhub.mirror.client.upstream import Upstream
from hexhub.mirror.complete.complete_mirror import CompleteMirror
from hexhub.mirror.complete.imported_mirror import ImportedMirror
from hexhub.mirror.complete.status import Status
from hexhub.mirror.eviction import Eviction
from hexhub.mirror.lag import Lag, LaggingFile
from hexhub.mirror.path_policies import PathPolicies
from hexhub.mirror.read_ahead.triggers import ReadAhead
from hexhub.mirror.registry.access_probe import AccessProbe
from hexhub.mirror.registry.fact_store import FactStore
from hexhub.mirror.registry.header_relay import HeaderRelay
from hexhub.mirror.registry.list_poller import ListPoller
from hexhub.mirror.registry.package_refresher import PackageRefresher
from hexhub.mirror.registry.private_names import PrivateNames
from hexhub.mirror.registry.signature_retries import SignatureRetries
from hexhub.mirror.registry.transparent_use import TransparentUse
from hexhub.mirror.registry.unconfirmed_files import UnconfirmedFiles
from hexhub.mirror.registry.verified_files import VerifiedFiles
from hexhub.mirror.releases.offline import OfflineRegistry
from hexhub.mirror.releases.release_status import ReleaseStatuses
from hexhub.mirror.releases.search import UpstreamSearch
from hexhub.mirror.releases.tarball_downloads import Lookup, TarballDownloads
from hexhub.mirror.releases.upstream_licenses import UpstreamLicenses
from hexhub.mirror.releases.verdicts import UpstreamVerdicts
from hexhub.mirror.signatures.list_entries import ListEntries
from hexhub.mirror.signatures.trust import (
    Trust,
)
from hexhub.mirror.toolchains.builds import Builds
from hexhub.mirror.toolchains.elixir_docs import ElixirDocs
from hexhub.mirror.toolchains.installs import Installers
from hexhub.mirror.transfers.cache_import import CacheImport
from hexhub.mirror.transfers.prefetched_files import PrefetchedFiles
from hexhub.runtime.task_runner import Task
from hexhub.schema import PUBLIC, CachedFile
from hexhub.storage import open_referenced
from hexhub.storage.damage import Damaged

if TYPE_CHECKING:
    from cluster import Store
    from hexhub.storage import Storage

UPKEEP_EVERY_S = 60.0
PROBE_EVERY_S = 3.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Statistics:
    """This node's counters and conditions, for the metrics, the pages and the admin API."""

    answers: Counter[str]
    """Responses by state, and rejected downloads."""
    under_way: int
    are_lists_current: bool
    has_read_ahead: bool
    suspension: str | None
    """Why read-ahead is suspended."""
    lasting_suspension: tuple[datetime, str] | None
    lagging: list[LaggingFile]
    complete: Status


@dataclass(kw_only=True, eq=False, repr=False)
class Mirror:
    upstream: Upstream
    trust: Trust
    coordinator: Coordinator
    store: Store
    active_rules: ActiveRules
    now: Callable[[], datetime]
    index: CacheIndex
    cached: Inventory
    """The view of `index` for code outside this package."""
    totals: CacheTotals
    quota: Quota
    cache: FileCache
    verified: VerifiedFiles
    facts: FactStore
    detection: HubDetection
    names: PrivateNames
    poller: ListPoller
    refresher: PackageRefresher
    lag: Lag
    releases: ReleaseStatuses
    licenses: UpstreamLicenses
    verdicts: UpstreamVerdicts
    search: UpstreamSearch
    offline: OfflineRegistry
    offline_fill: OfflineFill
    installers: Installers
    builds: Builds
    elixir_docs: ElixirDocs
    policies: PathPolicies
    imports: CacheImport
    imported: ImportedMirror
    signature_retries: SignatureRetries
    unconfirmed: UnconfirmedFiles
    relay: HeaderRelay
    prefetched: PrefetchedFiles
    transparent_use: TransparentUse
    eviction: Eviction
    access_probe: AccessProbe
    read_ahead: ReadAhead
    complete: CompleteMirror
    _queue: DownloadQueue
    _storage: Storage
    _tarballs: TarballDownloads

    @property
    def is_public(self) -> bool:
        """Whether this mirrors the public upstream."""
        return self.upstream.name == PUBLIC

    @property
    def signature_failures(self) -> SignatureFailures:
        """The files whose signature is invalid now."""
        return self.cache.signature_failures

    @property
    def rules(self) -> RuleSet:
        """The rules for upstream releases."""
        return self.verdicts.rules

    def statistics(self) -> Statistics:
        """Return the current values. This scans nothing."""
        return Statistics(
            answers=self.cache.answers.copy(),
            under_way=self.cache.under_way,
            are_lists_current=self.poller.is_current,
            has_read_ahead=self._queue.has_read_ahead,
            suspension=self.read_ahead.suspension.reason,
            lasting_suspension=self.read_ahead.suspension.lasting,
            lagging=self.lag.lasting(),
            complete=self.complete.status(),
        )

    def adjust(self, settings: UpstreamSettings) -> None:
        """Apply new settings. The caller clears the response cache."""
        if settings.complete != self.upstream.settings.complete:
            self.complete.note_setting()
        if self.upstream.settings.paused and not settings.paused:
            self.cache.failures.clear_errors()
        self.upstream.adjust(settings)
        if settings.verify != self.trust.mode:
            self.trust.mode = settings.verify
            self.apply_trust()

    def apply_trust(self) -> None:
        """Reconsider the failures and the relayed responses, after new key lists or a new mode."""
        self.index.on_change(self.index.key(resource_path.SIGNING_KEYS))
        self.cache.failures.clear_errors()
        self.releases.clear_failure()
        self.signature_retries.wake.set()

    # The registry

    async def relayed(self, path: str) -> CacheResult:
        """Return a registry file as the upstream sent it, with its freshness header."""
        if path.startswith("packages/"):
            return await self.releases.signed_file(path.removeprefix("packages/"))

        async def verify(copy: CacheResult) -> None:
            if copy.row.admission is None:  # the key may have changed since it was cached
                await self.verified.read_list(copy.row)

        return (await self.cache.read(lambda: self.relay.get(path, self.verified.listing), verify))[
            0
        ]

    async def transparent_until(self) -> datetime | None:
        """In an outage, return when the transparent mirror's verifying clients begin to fail."""
        upstream = self.upstream
        is_down = upstream.settings.offline or upstream.circuit.state != "closed"
        if (is_down or self.poller.is_failing) and self.poller.renews_headers:
            return await self.relay.first_expiry()
        return None

    async def listing(self, path: str) -> CacheResult:
        """Return the upstream's signed `names` or `versions`, fetching and caching it if needed."""
        return await self.cache.get(path, self.verified.listing)

    async def entries(self, path: str) -> tuple[CacheResult, ListEntries]:
        """`names` or `versions` and its encoded entries by package."""
        return await self.verified.entries(path)

    async def package(
        self, name: str, *, newer_than: datetime | None = None
    ) -> tuple[CacheResult, wire.RegistryPackage]:
        """Like `ReleaseStatuses.package`, for callers that need only the entry."""
        copy, known = await self.releases.package(name, newer_than=newer_than)
        assert known.entry is not None
        return copy, known.entry

    def count_hits(self, key: str, state: str, times: int) -> None:
        """Count the responses that the response cache sent for a file, if it is this upstream's."""
        if (path := self.index.path_of(key)) is not None:
            self.cache.answers[state] += times
            self.poller.note_use(path)

    async def tarball(self, name: str, version: str) -> CacheResult:
        """Return a tarball verified against the signed registry. Raises RefusedByRule."""
        try:
            release = await self._tarballs.resolve(name, version, self.rules)
        except (Unavailable, BadUpstreamResponse):
            if self.verdicts.is_denied(name, version):
                await self.verdicts.require_allowed(KnownPackage(name), version)
            raise
        until = await self._tarballs.decide(release)
        try:
            copy = await self._tarballs.fetch(release, until)
        except BadUpstreamResponse as mismatch:
            copy = await self._tarballs.verify_again(release, mismatch)
        is_first = self.licenses.downloaded.pop(release.path, False)
        return replace(copy, state="miss") if is_first else copy

    async def preview_tarball(
        self, name: str, version: str, rules: RuleSet
    ) -> tuple[Verdict, Lookup]:
        """Return the verdict of `tarball` under these rules, and whether it finds the release."""
        return await self._tarballs.preview(name, version, rules)

    async def docs(self, name: str, version: str) -> CacheResult:
        """Return a release's docs archive, fetching and caching it if needed."""
        await self.names.require_requestable(name, docs_path(name, version))
        if version in self.facts.get(name).removals:  # a stale proxy may still have its docs
            await self._tarballs.package_with(name, version)
            if (await self.releases.cached(name, version)).state is State.REMOVED:
                raise NotFound
        return await self.cache.get(docs_path(name, version), self.verified.docs)

    async def document(self, name: str, path: str) -> CacheResult:
        """Return an upstream API response about a package. `path` is relative to the API URL."""
        await self.names.require_requestable(name, f"api/{path}")
        return await self.cache.get(f"api/{path}", self.verified.document)

    async def fetch_for_peer(self, request: FetchRequest) -> ValidatedFile:
        """Get a file for another member of the cluster."""
        path = request.path
        policy = await self.policies.of_download(path)
        if policy is self.verified.tarball:
            await self._tarballs.require_listed(path)
        found = await self.cache.fetch_for_peer(
            path, policy, request.newer_than, stores_body=request.stores_body
        )
        removals = self.facts.pending_removals(path.removeprefix("packages/"))
        return msgspec.structs.replace(found, removals=removals)

    async def repair(self, key: str) -> None:
        """Download a cached file whose object is missing or corrupt. Raises NotFound."""
        path = self.index.path_of(key)
        if path is None:
            raise NotFound
        policy = await self.policies.of_download(path)
        await self.cache.repair(path, policy)
        await self.index.flush()

    async def require_stored(self, served: CachedFile) -> None:
        """Wait until a served file is in storage, and replace a lost object. Raises Unavailable.

        A verified file is served even if its write fails.
        """
        path = served.path
        await self.index.wait_until_stored(path)
        row = self.index.get_any(path)
        if row is None or (row.checksum != served.checksum and row.fetched_at < served.fetched_at):
            self.cache.failures.get(path).unstored = None  # the next attempt stores it again
            raise Unavailable(
                f"{path} could not be stored; check the hub's free space, storage and log"
            )
        try:
            await open_referenced(self._storage, row.checksum)
        except Damaged:
            try:
                await self.repair(self.index.key(path))
            except HubError as error:
                raise Damaged(
                    f"{path} is missing or damaged, and downloading it again failed ({error}): "
                    "check the upstream, or evict the file"
                ) from None

    # Maintenance

    async def flush(self) -> bool:
        """Replicate the downloads and evictions so far. Returns False on a cluster error."""
        return await self.index.flush()

    def tasks(self) -> Iterable[Task]:
        """Return the tasks that follow the upstream, check name collisions and enforce the quota."""
        interval_s = UPKEEP_EVERY_S * random.uniform(0.8, 1.2)  # members do not run in step
        tasks = [
            Task("mirror_survey", self._survey, interval_s, initial_delay_s=0),
            Task("upstream_probe", self._probe, PROBE_EVERY_S),
            self.poller.task(),
            self.refresher.task(),
            self.signature_retries.task(),
            Task("mirror_quota", self.read_ahead.enforce_quota, interval_s, on_copy=False),
        ]
        if not self.is_public:
            tasks.append(
                Task("mirror_names", self._fetch_names, None, initial_delay_s=0, on_copy=False)
            )
            return [replace(task, name=f"{task.name}/{self.upstream.name}") for task in tasks]
        tasks += [self.read_ahead.task(), self.read_ahead.toolchains.task()]
        tasks += [*self.complete.tasks(), self.imported.task(), self.lag.task()]
        return [*tasks, Task("mirror_names", self.names.check_names, interval_s, on_copy=False)]

    async def _probe(self) -> None:
        await asyncio.gather(self.upstream.probe(), self._detect_hub())

    async def _detect_hub(self) -> None:
        was_hub = self.detection.is_hub
        await self.detection.update()
        if self.detection.is_hub != was_hub:  # only a hub's contradictions block releases
            async for rows in self.index.batches("packages/"):
                for row in rows:
                    if row.contradicted:
                        self.index.invalidate(row.path)

    async def _fetch_names(self) -> None:
        """Learn a named upstream's package names, so that they are not sent to another one."""
        with suppress(HubError):
            await self.cache.look_up("names", self.verified.listing)

    async def _survey(self) -> None:
        await self.cache.freshness.save(if_due=True)
        await self.totals.read()
        await self.facts.flush()
        await self.transparent_use.save()
        if self.is_public:  # hosted names collide only with the public upstream's
            await self.names.backfill()
            if self.coordinator.is_refresher():
                await self.offline_fill.update()

    async def close(self) -> None:
        """Cancel downloads, flush the cache index and close the upstream connections."""
        await self.read_ahead.close()
        self.complete.coverage.close()
        self.imported.close()
        self.names.close()
        self.search.close()
        await self.cache.close()
        await self.trust.close()
        await self.facts.close()
        await self.totals.close()
        await self.index.close()
        await self.upstream.close()
        self.verified.close()
