"""Builds a node's mirrors: that of the public upstream, and one for each named upstream."""

from __future__ import annotations

from contextlib import AsyncExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import structlog

from cluster import Node, Record
from hexhub import __version__
from hexhub.clock import Clock
from hexhub.config import DEFAULT, Config
from hexhub.config.upstream_keys import load_keys
from hexhub.derived.active_rules import ActiveRules
from hexhub.derived.change_counters import UPSTREAM_LISTS
from hexhub.derived.invalidation import TopicCounters
from hexhub.health.member_health import MemberHealth
from hexhub.health.reports import upstream_work
from hexhub.mirror.assembly import build_mirror
from hexhub.mirror.cache.coordinator import Coordinator, SingleNode
from hexhub.mirror.cache.fetch_coordinator import FetchCoordinator
from hexhub.mirror.client.settings import UpstreamSettings
from hexhub.mirror.client.upstream import KEY_COMMAND, KEY_UNKNOWN, Upstream
from hexhub.mirror.mirror import Mirror
from hexhub.mirror.named_upstreams import NamedUpstreams
from hexhub.mirror.settings_override import SettingsOverride
from hexhub.mirror.signatures.trust import (
    Trust,
)
from hexhub.mirror.sources.sources import Sources
from hexhub.mirror.upstream_trust import UpstreamTrust
from hexhub.runtime.burst import Burst
from hexhub.schema import PUBLIC, CachedFile
from hexhub.storage import Storage
from hexhub.storage.backends import layers_of
from hexhub.storage.caches.memory import SmallBlobs
from hexhub.storage.spool import Spool


@dataclass(frozen=True, slots=True, kw_only=True)
class MirrorServices:
    """The services that all mirrors of a node share."""

    node: Node
    health: MemberHealth
    storage: Storage
    small_blobs: SmallBlobs
    spool: Spool
    active_rules: ActiveRules
    topics: TopicCounters
    clock: Clock
    burst: Burst
    folder: Path

    def open_upstream(self, settings: UpstreamSettings) -> Upstream:
        """Create an upstream's HTTP client."""
        return Upstream(settings, self.spool, self.clock)

    def open_mirror(self, settings: UpstreamSettings, trust: Trust) -> Mirror:
        """Create a mirror without sending a request, with fetch deduplication in a cluster."""
        node, name = self.node, settings.name
        coordinator: Coordinator = SingleNode()
        if node.clustered:
            peers = layers_of(self.storage).peers
            is_unreached = peers.reachability.is_pending if peers else bool
            coordinator = FetchCoordinator(
                node.streams,
                node.settings.name,
                node.members,
                self.clock,
                name,
                self.health,
                is_unreached,
            )
        upstream = Upstream(
            settings,
            self.spool,
            self.clock,
            watch=partial(self.health.watch, upstream_work(name)),
            on_rate_limit=coordinator.report_rate_limit,
            on_slow_progress=coordinator.report_busy_link,
        )
        renew_responses = partial(self.topics.counters.set_time, UPSTREAM_LISTS)
        return build_mirror(
            upstream,
            trust,
            coordinator,
            store=node.store,
            storage=self.storage,
            small=self.small_blobs,
            rules=self.active_rules,
            clock=self.clock,
            burst=self.burst,
            folder=self.folder,
            on_change=self.topics.file_changed,
            on_confirmed=renew_responses if name == PUBLIC else lambda as_of: None,
        )


def open_mirrors(
    stack: AsyncExitStack, config: Config, services: MirrorServices, sealing_key: bytes
) -> tuple[SettingsOverride, Mirror | None, NamedUpstreams]:
    """Return the shared settings, the public mirror unless it is disabled, and the others."""
    store, settings = services.node.store, upstream_settings(config)
    override, public = SettingsOverride(store, settings, config.mirror_quota), None
    keys = load_keys(config)
    trust = UpstreamTrust(lambda: override.effective, lambda: keys)
    if config.upstream_enabled:
        _warn_about_settings(config)
        public = services.open_mirror(settings, trust.of_public())
        stack.push_async_callback(public.close)
        override.attach(public)
    named = NamedUpstreams(store, sealing_key, override, services, public, trust)
    stack.push_async_callback(named.close)
    return override, public, named


async def refetch(upstreams: NamedUpstreams, sources: Sources, row: Record) -> None:
    """Download the object of a mirrored row again. Raises NotFound for any other row."""
    await (upstreams.repair(row.path) if isinstance(row, CachedFile) else sources.repair(row))


def upstream_settings(config: Config) -> UpstreamSettings:
    """Return the public upstream's settings. The other upstreams share its limits."""
    auth_key = config.upstream_auth_key
    return UpstreamSettings(
        urls={
            "repo": config.upstream_repo_url,
            "api": config.upstream_api_url,
            "builds": config.upstream_builds_url,
        },
        timeout_s=config.upstream_timeout / 1000,
        is_timeout_set=config.sources["upstream_timeout"] != DEFAULT,
        wait_s=config.upstream_wait / 1000,
        retry_attempts=config.upstream_retry_attempts,
        retry_delay_s=config.upstream_retry_delay / 1000,
        connections=config.upstream_connections,
        polling=config.upstream_polling,
        read_ahead=config.upstream_read_ahead,
        complete=config.mirror_complete,
        verify=config.verify_mode,
        ca_file=config.upstream_ca_file,
        offline=config.offline,
        key_unknown=config.upstream_key_unknown,
        auth_key=auth_key.reveal() if auth_key else None,
        user_agent=f"HexHub/{__version__} (caching mirror)",
    )


def _warn_about_settings(config: Config) -> None:
    if config.upstream_key_unknown:
        structlog.get_logger().warning(KEY_UNKNOWN, upstream=config.upstream_url, do=KEY_COMMAND)
    if config.upstream_auth_key and config.upstream_repo_url.startswith("http:"):
        structlog.get_logger().warning(
            "UPSTREAM_AUTH_KEY is sent unencrypted; use an HTTPS upstream",
            upstream=config.upstream_repo_url,
        )
