"""The background tasks of a serving node. `hexhub.runtime.task_runner` supervises them."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from functools import partial

from hexhub import __version__
from hexhub.actions.cluster_membership import cluster_join_audit
from hexhub.actions.hub_config import hub_config
from hexhub.backup.schedules import assignment
from hexhub.config import Config
from hexhub.derived.node_state import needs_migration
from hexhub.hub import Hub
from hexhub.node import startup_message
from hexhub.node.background import (
    daily_usage,
    empty_hub,
    hub_config_watcher,
    outbound_tasks,
    problem_alerts,
    saved_lists,
    storage_tasks,
)
from hexhub.node.background.health_monitor import HealthMonitor
from hexhub.node.background.outage_alerts import OutageAlerts
from hexhub.node.state_watcher import StateWatcher
from hexhub.runtime import allocator
from hexhub.runtime.task_runner import Task
from hexhub.services.accounts import (
    expiring_keys,
    key_backfill,
    missing_administrators,
    pending_revocations,
)
from hexhub.services.garbage_collection import cache_cleanup, replaced_archives
from hexhub.services.garbage_collection.removed_objects import Eraser
from hexhub.services.integrity import audit_chain, client_limits, table_integrity
from hexhub.services.limits.rate_limit_sync import LimitExchange
from hexhub.services.retention import expired_rows, retention
from hexhub.services.security_checks.advisory_feed import AdvisoryFeed
from hexhub.services.security_checks.projects_checks import ProjectChecks
from hexhub.services.sso import sso_blocks, sso_group_roles, sso_reminders
from hexhub.services.usage import download_history_cleanup, download_totals
from hexhub.services.webhook_delivery.webhooks_sender import WebhookSender

RELEASE_EVERY_S = 60.0
MIGRATION_POLL_S = 0.2


def configured(hub: Hub, config: Config) -> Iterator[Task]:
    """Every task that this node's configuration requires."""
    store, now = hub.store, hub.now
    yield StateWatcher(hub, config).task()
    yield hub.settings.task()
    yield HealthMonitor(hub).task()
    yield Task("cache_warmup", partial(_warm_caches, hub), None)
    yield Task("key_upgrade", partial(_upgrade_keys, hub), None)
    yield hub.counters.task()
    yield daily_usage.task(hub)
    yield hub.download_history.task()
    yield download_history_cleanup.task(
        store, now, lambda: hub.access_settings.download_history_days
    )
    yield download_totals.task(store, now)
    yield audit_chain.task(store)
    yield client_limits.task(store, hub.storage)
    yield from table_integrity.tasks(hub.node, hub.reopen)
    yield Eraser(
        store,
        hub.storage,
        hub.files.unpacked,
        clock=hub.clock,
        path=config.data_dir / saved_lists.FOLDER / "erased",
        cluster_id=lambda: hub.node.status().cluster,
    ).task()
    yield replaced_archives.task(store, hub.files.unpacked)
    yield cache_cleanup.task(store, hub.timings, hub.files.small_blobs, hub.files.git)
    yield Task(
        "memory_release", partial(asyncio.to_thread, allocator.release_free_memory), RELEASE_EVERY_S
    )
    yield expired_rows.task(store, now)
    yield pending_revocations.task(hub.node, now)
    yield expiring_keys.task(store, now)
    yield retention.task(hub.jobs.operations, now)
    yield hub.jobs.operations.task(hub.node)
    yield outbound_tasks.email_task(hub)
    yield hub.sender.cleanup_task()
    yield outbound_tasks.rechecks_task(hub)
    yield sso_group_roles.task(store, hub.auth.sso, now)
    yield sso_blocks.task(store, now)
    yield sso_reminders.task(store, now)
    yield hub.auth.sso.failures.task(hub.node)
    yield from ProjectChecks(
        hub.node,
        lambda: hub.lock_check,
        hub.clock,
        hub.upstreams.uncheckable_files,
        has_upstream=config.upstream_enabled,
    ).tasks()
    yield missing_administrators.task(store, config.admin_email, now)
    webhooks = _hook_sender(hub, config)
    yield outbound_tasks.assign_webhooks(hub, webhooks.task())
    yield webhooks.cleanup_task()
    yield hub_config_watcher.task(hub, shared=config.apply_shared)
    yield hub_config.task(hub)
    yield from cluster_join_audit.tasks(hub)
    yield from empty_hub.tasks(hub, config)
    yield from storage_tasks.configured(hub, config)
    if config.advisories_url is not None and not config.offline:
        feed = AdvisoryFeed(hub.node, config.advisories_url, now, config.upstream_ca_file, hub.url)
        yield outbound_tasks.assign_advisories(hub, feed.task())
    if hub.node.clustered:
        streams, members = hub.node.streams, hub.node.members
        yield LimitExchange(streams, config.node_name, members, hub.limits).task()
        yield assignment.task(hub.node, has_settings=hub.backups is not None)
    if hub.backups is not None:
        yield hub.backups.task(hub.backup_source)
        yield hub.backups.ownership_task(hub.backup_source)
    if hub.mirror is not None:
        yield from hub.mirror.tasks()
    yield hub.upstreams.task(hub.tasks)
    yield hub.sources.task()
    yield hub.checks.task()
    yield problem_alerts.task(hub)
    yield OutageAlerts(hub).task()


def await_migration(hub: Hub, is_command_running: Callable[[], bool]) -> Task:
    """The task that replaces all others on an unmigrated node, and then reopens the hub."""

    async def step() -> None:
        # Removing a lost voter starts the migration before that command has finished.
        if not (needs_migration(hub.node) or is_command_running()):
            hub.reopen.set()

    return Task("migration", step, MIGRATION_POLL_S, while_inactive=True)


def _hook_sender(hub: Hub, config: Config) -> WebhookSender:
    return WebhookSender(
        hub.node,
        hub.url,
        hub.keys.sealing_key,
        hub.clock,
        f"HexHub/{__version__} (webhooks)",
        hosts=config.hook_hosts,
        offline=config.offline,
        ca_file=config.upstream_ca_file,
    )


async def _warm_caches(hub: Hub) -> None:
    """Build the public registry lists and the catalog before the first request needs them."""
    await hub.registry.hosted.warm()
    await hub.search.packages.refresh(hub.now().date())


async def _upgrade_keys(hub: Hub) -> None:
    """After an upgrade, report the organization keys that lost permissions."""
    startup_message.print_restricted_keys(await key_backfill.backfill_history(hub.store, hub.now))
