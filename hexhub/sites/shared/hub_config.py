"""Applies and exports the declarative hub configuration (hub.yaml)."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from datetime import datetime

import structlog

from cluster import ClusterError, TooLarge, Transaction
from hexhub.derived import table_scans
from hexhub.domain.core import encryption
from hexhub.domain.core.audit import Origin
from hexhub.domain.hub_config import batches, config_items, hub_config
from hexhub.domain.hub_config.config_items import Parts
from hexhub.domain.hub_config.hub_config import Change, PlanRollback, TooManyChanges
from hexhub.errors import HubError, Invalid
from hexhub.formats.hub_config_file import HubFile
from hexhub.hub import Hub
from hexhub.schema import AppliedPart, SetUpChange
from hexhub.sites.shared.webhooks import WebhookCipher
from hexhub.task_runner import Task
from hexhub.tasks import sso_group_roles

Precondition = Callable[[Transaction], object]
POLL_INTERVAL_S = 1.0


async def apply(
    hub: Hub,
    origin: Origin,
    files: Iterable[HubFile],
    now: datetime,
    *,
    prune: bool = False,
    plan: bool = False,
    first: Precondition = lambda tx: None,
) -> tuple[list[Change], str]:
    """Apply the files (a dry run with `plan`). Returns the changes and configuration version.

    `first` runs in the same transaction and can abort it. Raises Invalid, StateConflict.
    """
    wanted, box = (
        await asyncio.to_thread(hub_config.collect_items, files, now, prune=prune),
        WebhookCipher(hub),
    )

    def work(tx: Transaction) -> list[Change]:
        encryption.require_current(tx, hub.keys.root)
        first(tx)
        if not plan:
            batches.require_none(tx)
        return hub_config.apply(tx, origin, wanted, box, now, prune=prune, plan=plan)

    try:
        changes = await hub.store.transact_in_thread(work)
        await hub.store.wait_for_revocation()
        if any(each.kind == config_items.GROUP for each in changes):
            await sso_group_roles.apply_to_all(hub.store, now)
    except PlanRollback as planned:
        changes = planned.changes
    except (TooManyChanges, TooLarge):
        changes = await _dry_run(hub, origin, wanted, now, prune=prune)
        if not plan:
            await _apply_large(hub, origin, wanted, now, len(changes), prune=prune, first=first)
    return changes, hub_config.version(await export_config(hub))


async def export_config(hub: Hub) -> HubFile:
    """Export the current configuration, off the event loop because it can be large."""
    return await table_scans.read_in_thread(hub.store, hub_config.export_config)


async def _dry_run(
    hub: Hub, origin: Origin, wanted: dict[str, Parts], now: datetime, *, prune: bool
) -> list[Change]:
    """Dry-run a large configuration in full, so that it does not fail validation halfway."""
    most = batches.CHANGES_MAX
    try:
        return await hub.store.transact_in_thread(
            hub_config.apply,
            origin,
            wanted,
            WebhookCipher(hub),
            now,
            prune=prune,
            plan=True,
            most=most,
        )
    except PlanRollback as planned:
        return planned.changes


async def _apply_large(
    hub: Hub,
    origin: Origin,
    wanted: dict[str, Parts],
    now: datetime,
    count: int,
    *,
    prune: bool,
    first: Precondition,
) -> None:
    id, box = hub.new_token(), WebhookCipher(hub)
    for n, data in enumerate(batches.encode_parts(wanted)):
        await hub.store.transact(
            encryption.guarded(hub.keys.root, batches.stage_part), id, n, box.seal(data), now
        )
    user = origin.actor.user
    row = SetUpChange(
        id=id,
        changes=count,
        prune=prune,
        username=user.username if user else None,
        node=hub.node.settings.name,
        moved_at=hub.now(),
    )

    def switch_on(tx: Transaction) -> None:
        first(tx)
        batches.activate(tx, row)

    await hub.store.transact_in_thread(encryption.guarded(hub.keys.root, switch_on))
    await _apply_batches(hub, row, origin, wanted)


async def _apply_batches(
    hub: Hub, row: SetUpChange, origin: Origin, wanted: dict[str, Parts]
) -> None:
    """Apply an activated change in batches. On Invalid, completed batches stay applied."""
    node, box = hub.node.settings.name, WebhookCipher(hub)
    with hub.store.view() as view:  # Bookkeeping takes steps too.
        writes = view.count(AppliedPart) + sum(map(len, wanted.values()))
    try:
        for _ in range(writes // batches.STEP + 2):
            made = await hub.store.transact_in_thread(
                encryption.guarded(hub.keys.root, batches.apply_batch),
                row.id,
                node,
                origin,
                wanted,
                box,
                hub.now(),
            )
            if len(made) < batches.STEP:
                break
    except Invalid as error:
        structlog.get_logger().error("configuration partially applied", reason=str(error))
        await hub.store.transact(batches.delete_staged, row.id)
        raise
    await hub.store.revoke(batches.delete_staged, row.id)
    await sso_group_roles.apply_to_all(hub.store, hub.now())


async def resume(hub: Hub, *, at_start: bool = False) -> None:
    """Resume a large configuration change after the node applying it has stopped."""
    with hub.store.view() as view:
        row = batches.in_progress(view)
        if row is None:
            return
        own = at_start and row.node == hub.node.settings.name
        if not own and hub.now() - row.moved_at < batches.IDLE:
            return
        wanted = batches.read(view, row, WebhookCipher(hub))
        origin = batches.origin_of(view, row)
    try:
        await _apply_batches(hub, row, origin, wanted)
    except (HubError, ClusterError) as error:
        if not at_start:
            raise
        structlog.get_logger().warning("failed to resume configuration change", reason=str(error))


def task(hub: Hub) -> Task:
    """Build the leader's background task that resumes interrupted configuration changes."""
    return Task("hub_config_resume", lambda: resume(hub), POLL_INTERVAL_S, leader_only=True)
