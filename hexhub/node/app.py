"""Builds a node from a Config: its hub and the public site."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass
from functools import cache, partial

import structlog

from cluster import ClusterError, Node, NodeSettings, Store, Transaction
from cluster.discovery import Discovery
from hexhub import __version__
from hexhub.actions.hub_config import hub_config
from hexhub.backup import copied_tables, scratch
from hexhub.backup.restoring.restore import is_interrupted
from hexhub.clock import SYSTEM_CLOCK, Clock
from hexhub.config import Config
from hexhub.derived.active_rules import ActiveRules
from hexhub.derived.cluster_settings import ClusterSettings
from hexhub.derived.invalidation import Memo, TopicCounters
from hexhub.derived.member_summaries import MemberSummaries
from hexhub.derived.node_state import NodeState
from hexhub.derived.release_lists import ReleaseLists
from hexhub.domain.accounts import first_run_tokens, stopped_publishers, users
from hexhub.domain.auth import form_submissions, revocations
from hexhub.domain.catalog import public_packages
from hexhub.domain.core import audit, settings
from hexhub.domain.core.audit import OPERATOR
from hexhub.domain.operations import secret_rotation
from hexhub.errors import CannotStart, Invalid, NotFound
from hexhub.formats.crypto import sealed
from hexhub.formats.crypto.access_token import TokenKey
from hexhub.health import membership
from hexhub.health.clock_skew import ClockSkew
from hexhub.health.member_health import MemberHealth
from hexhub.health.reports import EMAIL, SSO
from hexhub.http import disk_failures, forwarding, stale_permissions
from hexhub.http.dispatch import Dispatcher, Log
from hexhub.http.request_log import RequestLog
from hexhub.http.response_cache import hit_counts
from hexhub.http.response_cache.address_rules import CurrentAddressFilter
from hexhub.http.response_cache.cache import ResponseCache
from hexhub.http.response_cache.lookup import CacheLookup
from hexhub.http.routes import HostRouter, Router
from hexhub.http.server import HttpServer
from hexhub.hub import (
    Authentication,
    FileServices,
    Hub,
    HubConfigFile,
    HubKeys,
    Registry,
    Sandbox,
    Search,
)
from hexhub.mirror.sources.sources import Sources
from hexhub.monitoring.findings.results import Findings
from hexhub.monitoring.findings.runner import CheckRunner
from hexhub.monitoring.metrics.page import Metrics
from hexhub.node import earlier_departure
from hexhub.node.peer_discovery import PeerDiscovery, advertised_address, bind_address
from hexhub.node.reloading import SettingsReloader, follow_cluster
from hexhub.node.state_watcher import StateWatcher
from hexhub.node.wiring import branding, keyring, storage_ownership, storage_sharing
from hexhub.node.wiring.check_inputs import CheckInputs
from hexhub.node.wiring.components import (
    backup_schedule,
    create_backfill,
    create_image_proxy,
    open_issuers,
    open_member_storage,
    open_pack_cache,
    open_provider,
)
from hexhub.node.wiring.local_settings import LocalSettings
from hexhub.node.wiring.mirrors import MirrorServices, open_mirrors, refetch
from hexhub.runtime.burst import Burst
from hexhub.runtime.passwords import Passwords
from hexhub.runtime.retry_after import RetryAfter
from hexhub.runtime.telemetry import tracing
from hexhub.sandbox.inspection.inspector import TarballInspector
from hexhub.sandbox.rendering.renderer import Renderer
from hexhub.sandbox.secret_scan.scanner import SecretScanner
from hexhub.schema import FormerUser, User, schema
from hexhub.schema.public_packages import ALLOW
from hexhub.services.garbage_collection.garbage_collection import GarbageCollector
from hexhub.services.integrity.storage_integrity import StorageIntegrity
from hexhub.services.jobs.jobs import Jobs
from hexhub.services.limits.failed_attempts import FailedAttempts
from hexhub.services.limits.rate_limits import Limits
from hexhub.services.mail import Sender
from hexhub.services.repositories.filtered import FilteredRepositories
from hexhub.services.repositories.git_remotes import GitRemotes
from hexhub.services.repositories.hosted import HostedRegistry
from hexhub.services.repositories.merged import MergedRepository, ResignedRepositories
from hexhub.services.repositories.registry_key import RegistryKey
from hexhub.services.search import DocsSearch, PackageCatalog
from hexhub.services.usage.download_history import DownloadRecorder
from hexhub.services.usage.usage_counters import UsageCounters
from hexhub.sites import (
    api,
    client_setup,
    git,
    hexdocs,
    mcp,
    operator,
    ops,
    repo,
    scim,
    sources as source_site,
    web,
)
from hexhub.storage import Storage
from hexhub.storage.backends import backfill_target_of, layers_of
from hexhub.storage.caches.memory import SmallBlobs
from hexhub.storage.copying.backfill import Backfill
from hexhub.storage.copying.backlog import Backlogs
from hexhub.storage.spool import Spool
from hexhub.storage.unpacked import PackCache

FORMED_EVERY_S = 0.2
UNPACKING_THREADS = 2


@cache
def router(docs_host: str | None = None) -> Router:
    """The public router, which holds no state. With `docs_host`, documentation is served on that host."""
    site = Router(
        [
            *ops.routes.under(""),
            *web.routes(),
            *hexdocs.routes(web.authenticate_session),
            *mcp.routes(),
            *api.routes(),
            *operator.remote_routes(),
            *repo.all_routes(),
            *client_setup.routes.under(""),
            *git.routes.under(""),
            *source_site.routes.under(""),
            *scim.routes.under(""),
        ]
    )
    if docs_host is None:
        return site
    return HostRouter(site, {docs_host.lower(): hexdocs.host_router(web.authenticate_session)})


@dataclass(frozen=True, slots=True)
class _Tables:
    """A node's database, root secret and signing key."""

    node: Node
    store: Store
    root: bytes
    key: RegistryKey


@dataclass(frozen=True, slots=True)
class _Files:
    """Object storage and the caches built on it."""

    storage: Storage
    spool: Spool
    small_blobs: SmallBlobs
    unpacking: ThreadPoolExecutor
    unpacked: PackCache


@asynccontextmanager
async def open_hub(
    config: Config,
    *,
    clock: Clock = SYSTEM_CLOCK,
    wait: Callable[[Node], Awaitable[None]] | None = None,
    linked: bool = False,
    reloading: SettingsReloader | None = None,
) -> AsyncIterator[Hub]:
    """Open a node's services, except the HTTP listeners, and close them in reverse order.

    With `linked`, the node accepts connections from other members. If the database is not
    initialized, `wait` is called and must return once the cluster has formed.
    """
    now = clock.now
    async with AsyncExitStack() as stack:
        if is_interrupted(config.data_dir):
            raise CannotStart(
                f"a restore into {config.data_dir} was interrupted: run `hexhub backup restore` again"
            )
        root = keyring.root_secret(config)
        peers = await stack.enter_async_context(PeerDiscovery.open(config))
        discovery = peers.discovery if linked else None
        tables = await _open_tables(
            stack, config, root, discovery, wait or wait_until_formed, clock
        )
        node, store, key = tables.node, tables.store, tables.key
        topics = TopicCounters(store)
        releases = ReleaseLists(store)
        own = HostedRegistry(store, releases, key, config.url)
        stack.callback(own.close)
        passwords = Passwords()
        stack.callback(passwords.close)
        earlier_departure.record(node)
        await copied_tables.replicate(node, now())
        files = await _open_files(stack, config, node, clock)
        state = NodeState(node)
        ownership = storage_ownership.enforce(config, state, files.storage, clock)
        migration = await stack.enter_async_context(
            storage_sharing.enforce(config, state, files.storage, files.spool, clock)
        )
        docs_search = _open_docs_search(stack, config, store, releases, files.unpacked)
        rendering = Renderer(clock.timings)
        stack.push_async_callback(rendering.close)
        secrets = SecretScanner()
        stack.push_async_callback(secrets.close)
        inspection = TarballInspector(clock)
        stack.push_async_callback(inspection.close)
        issuers = open_issuers(config, now)
        stack.push_async_callback(issuers.close)
        provider = open_provider(config, issuers)
        stack.push_async_callback(provider.close)
        pictures = create_image_proxy(config, now)
        stack.push_async_callback(pictures.close)
        active_rules = ActiveRules(store, now)
        sealing_key = sealed.derive_key(root, "second factors")
        health = MemberHealth(node, clock)
        burst = Burst(clock)
        services = MirrorServices(
            node=node,
            health=health,
            storage=files.storage,
            small_blobs=files.small_blobs,
            spool=files.spool,
            active_rules=active_rules,
            topics=topics,
            clock=clock,
            burst=burst,
            folder=config.data_dir / "mirror",
        )
        mirror_settings, mirror, upstreams = open_mirrors(stack, config, services, sealing_key)
        hashing_key = await keyring.open_hashing_key(store, root)
        sources = Sources(
            node,
            files.storage,
            files.spool,
            mirror_settings,
            folder=config.data_dir / "sources",
            marker=sealed.derive_key(hashing_key, "source requests").hex()[:16],
            clock=clock,
        )
        stack.push_async_callback(sources.close)
        findings = Findings(health, clock)
        hub = Hub(
            node=node,
            state=state,
            health=health,
            findings=findings,
            checks=CheckRunner(findings, health, clock),
            settings=ClusterSettings(
                node, LocalSettings(config, node.member_name, hashing_key), clock
            ),
            store=store,
            storage=files.storage,
            keys=HubKeys(
                token_key=TokenKey(root),
                sealing_key=sealing_key,
                hashing_key=hashing_key,
                root=root,
                registry=key,
            ),
            sandbox=Sandbox(rendering=rendering, secret_scan=secrets, inspection=inspection),
            registry=Registry(
                hosted=own,
                filtered=FilteredRepositories(own, active_rules, store, key),
                merged=MergedRepository(own, mirror, key) if mirror else None,
                resigned=ResignedRepositories(key),
                package_objects=Memo(topics),
                settings_override=mirror_settings,
            ),
            files=FileServices(
                spool=files.spool,
                small_blobs=files.small_blobs,
                unpacked=files.unpacked,
                git=GitRemotes(files.unpacked),
                unpacking=files.unpacking,
                collector=GarbageCollector(node, files.storage, ownership, clock.timings),
                integrity=StorageIntegrity(
                    node,
                    files.storage,
                    partial(refetch, upstreams, sources),
                    now,
                    is_offline=config.offline,
                ),
                migration=migration,
            ),
            search=Search(packages=PackageCatalog(store, releases), docs=docs_search),
            auth=Authentication(
                passwords=passwords,
                attempts=FailedAttempts(enabled=not config.hex_test_mode),
                issuers=issuers,
                sso=provider,
            ),
            topics=topics,
            members=MemberSummaries(store),
            releases=releases,
            mirror=mirror,
            upstreams=upstreams,
            sources=sources,
            jobs=Jobs(store, config.node_name, clock),
            backups=backup_schedule(config, clock),
            backlogs=Backlogs(
                node, _backfill(config, files.storage, store, clock, burst), clock.timings
            ),
            burst=burst,
            clocks=ClockSkew(node.streams, config.node_name, node.members, now)
            if node.clustered
            else None,
            counters=UsageCounters(store),
            download_history=DownloadRecorder(store, now),
            sender=Sender(
                node,
                config.smtp_url.reveal() if config.smtp_url else None,
                config.url,
                now,
                config.smtp_from,
                hashing_key,
            ),
            pictures=pictures,
            retry_after=RetryAfter(),
            limits=Limits(store, config.rate_limits, proxies=config.behind_proxy),
            url=config.url,
            alternate_urls=config.alternate_urls,
            docs_host=config.docs_host,
            offline=config.offline,
            replica_max_stale_s=config.replica_max_stale,
            webhook_hosts=frozenset(host.lower() for host in config.hook_hosts),
            branding=branding.read(config),
            config_file=HubConfigFile(path=config.apply, prune=config.apply_prune),
            reload=None if reloading is None else reloading.reload,
            test_mode=config.hex_test_mode,
            first_run_token=first_run_tokens.issue(hashing_key, node.status().cluster, now()),
            find_peer=peers.resolve,
            reopen=node.reopen_requested,
            clock=clock,
        )
        hub.sender.watch = partial(health.watch, EMAIL)
        hub.sender.on_login = partial(health.record_login, EMAIL)
        provider.endpoints.on_login = partial(health.record_login, SSO)
        follow_cluster(config, hub)
        state.fences.append(ownership.rule.fence)
        if hub.backups is not None:
            hub.backups.health = health
            state.fences.append(hub.backups.ownership(hub.backup_source()).rule.fence)
        if linked:
            watcher = StateWatcher(hub, config)
            if not state.is_unmigrated:
                await hub.settings.exchange_at_startup()
                await watcher.check_at_startup()
        await _start_services(stack, config, hub)
        if reloading is not None:
            reloading.hub = hub
            stack.callback(setattr, reloading, "hub", None)
        yield hub


async def _open_tables(
    stack: AsyncExitStack,
    config: Config,
    root: bytes,
    discovery: Discovery | None,
    wait: Callable[[Node], Awaitable[None]],
    clock: Clock,
) -> _Tables:
    """Open the database, catch up with the cluster, and load the registry signing key."""
    node = await _open_node(config, root, discovery)
    stack.push_async_callback(node.close)
    keyring.require_same_secret_to_join(node, root)
    node.store.around = tracing.span
    node.store.on_proposal = lambda name, size: disk_failures.record_write()
    node.store.revocation_rules = revocations.RULES
    node.store.check_writes = partial(_check_writes, root, clock)
    node.store.on_revoked = partial(stale_permissions.record_revocation, node)
    if not _has_tables(node.store):
        await wait(node)
    await _caught_up(node)
    key = await keyring.open_signing_key(config, node.store, root)
    return _Tables(node, node.store, root, RegistryKey(node.store, root, key))


async def _open_files(stack: AsyncExitStack, config: Config, node: Node, clock: Clock) -> _Files:
    await asyncio.to_thread(scratch.delete_abandoned, config.data_dir)
    spool = Spool(config.data_dir / "spool")
    storage = await open_member_storage(config, node, spool, clock)
    stack.push_async_callback(storage.close)
    unpacking = ThreadPoolExecutor(UNPACKING_THREADS, "unpacking")
    stack.callback(unpacking.shutdown)
    small_blobs = SmallBlobs()
    unpacked = open_pack_cache(config, storage, small_blobs, spool, unpacking)
    stack.callback(unpacked.close)
    return _Files(storage, spool, small_blobs, unpacking, unpacked)


def _open_docs_search(
    stack: AsyncExitStack, config: Config, store: Store, releases: ReleaseLists, unpacked: PackCache
) -> DocsSearch:
    index = config.data_dir / "search" / "docs.sqlite3"
    docs_search = DocsSearch(store, releases, unpacked, index, upstream=config.upstream_enabled)
    stack.push_async_callback(docs_search.close)
    return docs_search


def _backfill(
    config: Config, storage: Storage, store: Store, clock: Clock, burst: Burst
) -> Backfill | None:
    target = backfill_target_of(storage, all_on_replica=config.replica_objects == "all")
    return create_backfill(target, store, clock, burst) if target else None


async def _start_services(stack: AsyncExitStack, config: Config, hub: Hub) -> None:
    """Start indexing and backfill, create the first administrator, and resume a hub.yaml apply."""
    stack.push_async_callback(_last_flush, hub)
    stack.push_async_callback(hub.jobs.close)
    hub.checks.inputs = CheckInputs(hub)
    hub.findings.replicates_objects = lambda: layers_of(hub.storage).peers is not None
    stack.push_async_callback(hub.checks.close)
    tasks = [] if hub.state.is_unmigrated else [hub.search.docs.task()]
    if hub.backlogs.backfill is not None:
        tasks.append(hub.backlogs.backfill.task())
    await stack.enter_async_context(hub.tasks.running(tasks))
    if not hub.state.is_active:
        return  # its tables stay blank, so that it can join a cluster without --force
    await _first_administrator(config, hub)
    if config.hex_test_mode:  # Hex's suite publishes public packages
        await hub.store.transact(public_packages.put, audit.OPERATOR, ALLOW, hub.now())
    if hub.node.leading:
        await hub_config.resume(hub, at_start=True)


def _check_writes(root: bytes, clock: Clock, tx: Transaction) -> None:
    secret_rotation.reject_stale_values(root, tx)
    form_submissions.spend(tx)
    stopped_publishers.report_changes(tx, clock.now())


async def _open_node(config: Config, root: bytes, discovery: Discovery | None) -> Node:
    """Open the cluster node, listening for peers if `discovery` is given. Raises CannotStart."""
    about = NodeSettings(
        name=config.node_name,
        directory=config.data_dir / "cluster",
        version=__version__,
        secret=keyring.cluster_secret(config, root) if discovery else None,
        bind=bind_address(config) if discovery else None,
        advertise=advertised_address(config)[0],
        expect=config.cluster_expect,
        clustering=config.clustering_enabled,
        discovery=discovery,
        discovers_other_clusters=config.cluster_discovery_type == "mdns",
        believe_seconds=config.stale_rights,
        replica=config.cluster_role == "replica"
        and config.clustering_enabled
        and discovery is not None,
        replica_expiry_seconds=config.replica_expiry,
        # Until `check_at_startup`, other empty nodes would take its empty tables for the hub.
        provisional=config.cluster_join is not None,
    )
    try:
        return await Node.open(about, schema)
    except ClusterError as error:
        raise CannotStart(str(error)) from error
    except OSError as error:
        if error.filename is not None:
            raise CannotStart(f"{error.filename}: {error.strerror}") from error
        host, port = bind_address(config)
        raise CannotStart(
            f"cannot listen for other nodes on {host}, port {port} ({error.strerror or error}): "
            "set another CLUSTER_PORT or CLUSTER_ADVERTISE"
        ) from error


def _has_tables(store: Store) -> bool:
    """Whether the hub's keys are stored locally, so that reads can be served without a leader."""
    with store.view() as view:
        return settings.get(view, settings.HASHING_KEY) is not None


async def cancel_and_wait(task: asyncio.Task[object]) -> None:
    """Cancel a task and wait for it to finish, ignoring its exception."""
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def _first_administrator(config: Config, hub: Hub) -> None:
    """Create the administrator from HEXHUB_ADMIN_* if the hub has none."""
    if config.admin_user is None or config.admin_password is None:
        return
    with hub.store.view() as view:
        if users.administrators(view):
            return
        has_accounts = any(next(view.scan(table), None) for table in (User, FormerUser))
    hashed = await hub.auth.passwords.hash(config.admin_password.reveal())
    try:
        await hub.store.transact(
            users.create_first_administrator,
            OPERATOR,
            config.admin_user,
            config.admin_email,
            hashed,
            hub.now(),
        )
    except NotFound:
        return  # another member created one first
    except (Invalid, ClusterError) as error:
        if not has_accounts:
            raise CannotStart(f"HEXHUB_ADMIN_*: {error}") from None
        # The directory can suspend the last administrator, and recovery needs a running node.
        structlog.get_logger().warning(
            "HEXHUB_ADMIN_USER was not created, and the hub has no active administrator; "
            "run hexhub user resume NAME or hexhub user admin NAME",
            reason=str(error),
        )


async def _last_flush(hub: Hub) -> None:
    """Flush the usage buffers with a timeout: the last node to stop has no quorum."""
    with suppress(TimeoutError, ClusterError):
        async with asyncio.timeout(hub.timings.last_flush_s):
            await hub.counters.flush()
            await hub.download_history.flush()


async def _caught_up(node: Node) -> None:
    """Catch up before serving requests. Without a quorum, continue with the local state."""
    if membership.was_removed(node):
        return
    with suppress(ClusterError):
        await node.wait_until_caught_up()


async def wait_until_formed(node: Node) -> None:
    """Wait until the cluster has formed and this node has caught up."""
    while True:
        try:
            return await node.store.barrier()
        except ClusterError:
            await asyncio.sleep(FORMED_EVERY_S)


def public_site(
    config: Config, hub: Hub, metrics: Metrics, log: Log, *, use_cache: bool = True
) -> HttpServer:
    """Build the public HTTP server. `use_cache` enables the response cache."""
    routes = router(config.docs_host)
    if use_cache:
        hub.download_history.sources.append(metrics.tallies.take_downloads)
        lookup = CacheLookup(
            ResponseCache(hub.topics.counters),
            CurrentAddressFilter(hub.limits, hub.topics.counters),
            metrics.tallies,
            hit_counts.create_counter(hub, metrics.tallies),
            RequestLog(log),
            config.docs_host,
            lease_valid=hub.node.lease_valid,
            is_tracing=tracing.is_recording,
            now=hub.clock.timestamp,
        )
        server = HttpServer(Dispatcher(hub, routes, metrics, log, lookup), lookup)
    else:
        server = HttpServer(Dispatcher(hub, routes, metrics, log))
    metrics.node.listening = server
    if hub.node.clustered:
        forwarding.accept(hub.node, server.forwarded_connection)
    return server
