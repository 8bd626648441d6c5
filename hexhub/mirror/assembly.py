"""Builds the parts of one upstream's mirror, each from finished ones."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from pathlib import Path

from cluster import Store
from hexhub.clock import Clock
from hexhub.derived.active_rules import ActiveRules
from hexhub.mirror.background_downloads.expiry import Expiry
from hexhub.mirror.background_downloads.queue import DownloadQueue
from hexhub.mirror.background_downloads.space import Space
from hexhub.mirror.cache.cache_index import CacheIndex
from hexhub.mirror.cache.complete_mode import CompleteMode
from hexhub.mirror.cache.coordinator import Coordinator
from hexhub.mirror.cache.fetch_coordinator import PeerHandlers
from hexhub.mirror.cache.file_cache import FileCache
from hexhub.mirror.cache.inventory import Inventory
from hexhub.mirror.cache.offline_fill import OfflineFill
from hexhub.mirror.cache.quota import Quota
from hexhub.mirror.cache.totals import CacheTotals
from hexhub.mirror.cache.usage import Usage
from hexhub.mirror.client.hub_detection import HubDetection
from hexhub.mirror.client.upstream import Upstream
from hexhub.mirror.complete.complete_mirror import CompleteMirror
from hexhub.mirror.complete.coverage import Coverage
from hexhub.mirror.complete.fill import Fill
from hexhub.mirror.complete.gaps import GapFinder
from hexhub.mirror.complete.imported_gaps import ImportedGapFinder
from hexhub.mirror.complete.imported_mirror import ImportedMirror
from hexhub.mirror.complete.package_fill import PackageFill
from hexhub.mirror.eviction import Eviction
from hexhub.mirror.lag import Lag
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.path_policies import PathPolicies
from hexhub.mirror.read_ahead.locked_releases import LockedReleases
from hexhub.mirror.read_ahead.steps import Steps
from hexhub.mirror.read_ahead.suspension import Suspension
from hexhub.mirror.read_ahead.toolchains import ToolchainReadAhead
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
from hexhub.mirror.releases.tarball_downloads import TarballDownloads
from hexhub.mirror.releases.upstream_licenses import UpstreamLicenses
from hexhub.mirror.releases.verdicts import UpstreamVerdicts
from hexhub.mirror.signatures.trust import (
    Trust,
)
from hexhub.mirror.toolchains.builds import Builds
from hexhub.mirror.toolchains.elixir_docs import ElixirDocs
from hexhub.mirror.toolchains.installs import Installers
from hexhub.mirror.transfers.cache_import import CacheImport
from hexhub.mirror.transfers.deferred_lists import DeferredLists
from hexhub.mirror.transfers.prefetched_files import PrefetchedFiles
from hexhub.runtime.burst import Burst
from hexhub.storage import Storage
from hexhub.storage.caches.memory import SmallBlobs


def build_mirror(
    upstream: Upstream,
    trust: Trust,
    coordinator: Coordinator,
    *,
    store: Store,
    storage: Storage,
    small: SmallBlobs,
    rules: ActiveRules,
    clock: Clock,
    burst: Burst,
    folder: Path,
    on_change: Callable[[str], None],
    on_confirmed: Callable[[datetime], None],
) -> Mirror:
    """Send no request. The callbacks receive each changed file's key, and each poll's time."""
    trust.connect(upstream.fetch_key_list, clock, store)
    index = CacheIndex(
        store,
        clock,
        upstream.name,
        trust.accepts,
        lambda: upstream.settings.offline,
        hides_unrequested=lambda: upstream.settings.hides_unrequested,
        on_change=on_change,
    )
    totals = CacheTotals(index)
    usage, quota, facts = Usage(index, totals, clock.now), Quota(), FactStore(index, clock)
    cache = FileCache(upstream, index, storage, small, clock, trust, coordinator, folder)
    marker = folder / f"{upstream.name}.is-hub"
    detection = HubDetection(upstream, marker, has_own_key=not trust.has_hexpm_key)
    mode = CompleteMode(upstream, index, detection)
    transparent_use = TransparentUse(store, clock, upstream.name)

    files = VerifiedFiles(index, cache, storage, small, facts, detection)
    names = PrivateNames(upstream, index, cache, files)
    unconfirmed = UnconfirmedFiles(index, cache, files, names, totals)
    relay = HeaderRelay(upstream, index, cache, coordinator, files, unconfirmed, totals)
    poller = ListPoller(upstream, index, cache, files, mode, transparent_use, on_confirmed)
    releases = ReleaseStatuses(
        upstream, index, cache, files, poller, names, rules, detection, relay
    )
    licenses = UpstreamLicenses(index, cache, files, names)
    verdicts = UpstreamVerdicts(upstream, index, cache, files, licenses, rules, detection, poller)
    installers, builds = Installers(index, cache, files, usage), Builds(index, cache, files, usage)
    policies = PathPolicies(upstream.name, files, names, installers, builds)
    prefetched = PrefetchedFiles(index, releases, names)
    eviction = Eviction(upstream, index, cache, files.facts, prefetched, quota, totals, usage)

    space = Space(storage, index, quota, clock)
    queue = DownloadQueue(
        upstream, index, cache, names, poller, mode, detection, coordinator, space, clock
    )
    steps = Steps(index, cache, files, names, verdicts, queue, coordinator)
    toolchains = ToolchainReadAhead(index, installers, builds, queue, coordinator)
    expiry = Expiry(index, totals, mode, clock.now)
    suspension = Suspension(upstream, queue, clock.now)
    refresher = PackageRefresher(index, cache, files, poller, coordinator, mode, names, relay)
    read_ahead = ReadAhead(
        index,
        usage,
        poller,
        rules,
        queue,
        suspension,
        steps,
        LockedReleases(index, names, steps, clock.now, refresher.finished),
        toolchains,
        coordinator,
        expiry,
        eviction,
        burst,
    )
    lag = Lag(
        poller,
        refresher,
        read_ahead,
        usage,
        names,
        verdicts,
        detection,
        index.is_offline,
        clock.now,
    )
    finder = GapFinder(index, totals, files, names, verdicts, installers)
    coverage = Coverage(index, files, finder, names, rules, clock.now)
    packages = PackageFill(index, cache, files, poller, verdicts, installers, queue)
    fill = Fill(index, coverage, packages, installers, queue, clock)
    offline_fill = OfflineFill(upstream, index, totals)
    imported = ImportedGapFinder(index, totals, files, names, verdicts, installers)
    imported_coverage = Coverage(index, files, imported, names, rules, clock.now)

    mirror = Mirror(
        upstream=upstream,
        trust=trust,
        coordinator=coordinator,
        store=store,
        active_rules=rules,
        now=clock.now,
        index=index,
        cached=Inventory(index),
        totals=totals,
        quota=quota,
        cache=cache,
        verified=files,
        facts=facts,
        detection=detection,
        names=names,
        poller=poller,
        refresher=refresher,
        lag=lag,
        releases=releases,
        licenses=licenses,
        verdicts=verdicts,
        search=UpstreamSearch(upstream, cache, files, names),
        offline=OfflineRegistry(upstream, index, files, names, totals),
        offline_fill=offline_fill,
        installers=installers,
        builds=builds,
        elixir_docs=ElixirDocs(index, cache, files),
        policies=policies,
        imports=CacheImport(
            index, cache, files, releases, policies.of, DeferredLists(index, installers)
        ),
        imported=ImportedMirror(index, cache, totals, offline_fill, imported, imported_coverage),
        signature_retries=SignatureRetries(
            index, cache, policies.of, unconfirmed, totals, coordinator
        ),
        unconfirmed=unconfirmed,
        prefetched=prefetched,
        transparent_use=transparent_use,
        eviction=eviction,
        access_probe=AccessProbe(upstream, index),
        read_ahead=read_ahead,
        complete=CompleteMirror(
            index, totals, mode, poller, coverage, fill, queue, coordinator, clock
        ),
        _queue=queue,
        relay=relay,
        _storage=storage,
        _tarballs=TarballDownloads(
            upstream, index, cache, files, names, releases, verdicts, detection
        ),
    )
    if trust.updates is not None:
        trust.updates.watchers.append(mirror.apply_trust)
    coordinator.serve(
        PeerHandlers(
            mirror.fetch_for_peer,
            cache.running.progress_of,
            upstream.limits.record_members_archive,
            upstream.pause_read_ahead,
            steps.run_for_peer,
        )
    )
    return mirror
