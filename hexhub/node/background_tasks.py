"""The background tasks of a serving node. `hexhub.task_runner` supervises them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from functools import partial

from cluster import ClusterError
from hexhub import __version__
from hexhub.config import Config
from hexhub.domain import backups
from hexhub.hub import Hub
from hexhub.limits.rate_limit_sync import LimitExchange
from hexhub.node import set_up_file, startup_message, storage_tasks
from hexhub.sites.shared import hub_setup
from hexhub.task_runner import Task
from hexhub.tasks import (
    audit_chain,
    expired_rows,
    expiring_keys,
    group_roles,
    older_keys,
    rechecks,
    retention,
    unattended,
)
from hexhub.tasks.advisory_feed import AdvisoryFeed
from hexhub.tasks.hook_sender import HookSender
from hexhub.tasks.project_checks import ProjectChecks
from hexhub.tasks.removed_objects import Eraser


def configured(hub: Hub, config: Config) -> Iterator[Task]:
    """Every task that this node's configuration requires."""
    store, now = hub.store, hub.now
    yield Task("cache_warmup", partial(_warm_caches, hub), None)
    yield Task("key_upgrade", partial(_upgrade_keys, hub), None)
    yield hub.counters.task()
    yield audit_chain.task(store)
    yield Eraser(store, hub.storage).task()
    yield expired_rows.task(store, now)
    yield expiring_keys.task(store, now)
    yield retention.task(store, now)
    yield hub.sender.task()
    yield hub.sender.cleanup_task()
    yield rechecks.task(store, hub.provider, hub.root, now)
    yield group_roles.task(store, now)
    yield hub.provider.failures.task(hub.node)
    yield from ProjectChecks(hub.node, lambda: hub.lock_check, now).tasks()
    yield unattended.task(store, config.admin_email, now)
    webhooks = _hook_sender(hub, config)
    yield webhooks.task()
    yield webhooks.cleanup_task()
    yield set_up_file.task(hub, shared=config.apply_shared)
    yield hub_setup.task(hub)
    yield from storage_tasks.configured(hub, config)
    if config.advisories_url is not None and not config.offline:
        yield AdvisoryFeed(hub.node, config.advisories_url, now, config.upstream_ca_file).task()
    if hub.node.clustered:
        streams, members = hub.node.streams, hub.node.members
        yield LimitExchange(streams, config.node_name, members, hub.limits).task()
    if hub.backups is not None:
        yield hub.backups.task(hub.backup_source(), partial(_record_backup, hub))
    if hub.mirror is not None:
        yield from hub.mirror.tasks()


def _hook_sender(hub: Hub, config: Config) -> HookSender:
    return HookSender(
        hub.node,
        hub.url,
        hub.sealing_key,
        hub.now,
        f"HexHub/{__version__} (webhooks)",
        hosts=config.hook_hosts,
        offline=config.offline,
        ca_file=config.upstream_ca_file,
    )


async def _warm_caches(hub: Hub) -> None:
    """Build the public registry lists and the catalog before the first request needs them."""
    await hub.own.warm()
    await hub.catalogue.ready(hub.now().date())


async def _upgrade_keys(hub: Hub) -> None:
    """After an upgrade, report the organization keys that lost permissions."""
    startup_message.tell_narrowed(await older_keys.settle(hub.store, hub.now))


async def _record_backup(hub: Hub, outcome: backups.Outcome) -> None:
    """Replicate the result of a backup. A backup is valid even if this fails."""
    with suppress(ClusterError):
        await hub.store.transact(backups.note, hub.node.settings.name, outcome)
