"""Applies and exports the declarative hub configuration (hub.yaml)."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from datetime import datetime

import structlog

from cluster import ClusterError, TooLarge, Transaction
from hexhub.domain import encryption, hub_parts, hub_setup, large_set_ups
from hexhub.domain.audit import Origin
from hexhub.domain.hub_parts import Parts
from hexhub.domain.hub_setup import Change, Planned, TooMany
from hexhub.errors import HubError, Invalid
from hexhub.formats.hub_file import HubFile
from hexhub.hub import Hub
from hexhub.schema import AppliedPart, SetUpChange
from hexhub.sites.shared.webhooks import Box
from hexhub.task_runner import Task
from hexhub.tasks import group_roles

First = Callable[[Transaction], object]
LOOK_EVERY_S = 1.0


async def apply(
    hub: Hub,
    origin: Origin,
    files: Iterable[HubFile],
    now: datetime,
    *,
    prune: bool = False,
    plan: bool = False,
    first: First = lambda tx: None,
) -> tuple[list[Change], str]:
    """Apply the files (a dry run with `plan`). Returns the changes and configuration version.

    `first` runs in the same transaction and can abort it. Raises Invalid, StateConflict.
    """
    wanted, box = await asyncio.to_thread(hub_setup.parts, files, now, prune=prune), Box(hub)

    def work(tx: Transaction) -> list[Change]:
        encryption.require_current(tx, hub.root)
        first(tx)
        if not plan:
            large_set_ups.require_none(tx)
        return hub_setup.apply(tx, origin, wanted, box, now, prune=prune, plan=plan)

    try:
        changes = await hub.store.transact_in_thread(work)
        await hub.store.wait_for_revocation()
        if any(each.kind == hub_parts.GROUP for each in changes):
            await group_roles.apply_to_all(hub.store, now)
    except Planned as planned:
        changes = planned.changes
    except (TooMany, TooLarge):
        changes = await _rehearsed(hub, origin, wanted, now, prune=prune)
        if not plan:
            await _apply_large(hub, origin, wanted, now, len(changes), prune=prune, first=first)
    return changes, hub_setup.version(await exported(hub))


async def exported(hub: Hub) -> HubFile:
    """Export the current configuration, off the event loop because it can be large."""

    def read() -> HubFile:
        with hub.store.view() as view:
            return hub_setup.exported(view)

    return await asyncio.to_thread(read)


async def _rehearsed(
    hub: Hub, origin: Origin, wanted: dict[str, Parts], now: datetime, *, prune: bool
) -> list[Change]:
    """Dry-run a large configuration in full, so that it does not fail validation halfway."""
    most = large_set_ups.CHANGES_MAX
    try:
        return await hub.store.transact_in_thread(
            hub_setup.apply, origin, wanted, Box(hub), now, prune=prune, plan=True, most=most
        )
    except Planned as planned:
        return planned.changes


async def _apply_large(
    hub: Hub,
    origin: Origin,
    wanted: dict[str, Parts],
    now: datetime,
    count: int,
    *,
    prune: bool,
    first: First,
) -> None:
    id, box = hub.new_token(), Box(hub)
    for n, data in enumerate(large_set_ups.pieces(wanted)):
        await hub.store.transact(
            encryption.guarded(hub.root, large_set_ups.put_down), id, n, box.seal(data), now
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
        large_set_ups.switch_on(tx, row)

    await hub.store.transact_in_thread(encryption.guarded(hub.root, switch_on))
    await _make(hub, row, origin, wanted)


async def _make(hub: Hub, row: SetUpChange, origin: Origin, wanted: dict[str, Parts]) -> None:
    """Apply an activated change in batches. On Invalid, completed batches stay applied."""
    node, box = hub.node.settings.name, Box(hub)
    with hub.store.view() as view:  # Bookkeeping takes steps too.
        writes = view.count(AppliedPart) + sum(map(len, wanted.values()))
    try:
        for _ in range(writes // large_set_ups.STEP + 2):
            made = await hub.store.transact_in_thread(
                encryption.guarded(hub.root, large_set_ups.step),
                row.id,
                node,
                origin,
                wanted,
                box,
                hub.now(),
            )
            if len(made) < large_set_ups.STEP:
                break
    except Invalid as error:
        structlog.get_logger().error("configuration partially applied", reason=str(error))
        await hub.store.transact(large_set_ups.forget, row.id)
        raise
    await hub.store.revoke(large_set_ups.forget, row.id)
    await group_roles.apply_to_all(hub.store, hub.now())


async def finish(hub: Hub, *, at_start: bool = False) -> None:
    """Resume a large configuration change after the node applying it has stopped."""
    with hub.store.view() as view:
        row = large_set_ups.under_way(view)
        if row is None:
            return
        own = at_start and row.node == hub.node.settings.name
        if not own and hub.now() - row.moved_at < large_set_ups.IDLE:
            return
        wanted = large_set_ups.read(view, row, Box(hub))
        origin = large_set_ups.origin_of(view, row)
    try:
        await _make(hub, row, origin, wanted)
    except (HubError, ClusterError) as error:
        if not at_start:
            raise
        structlog.get_logger().warning("failed to resume configuration change", reason=str(error))


def task(hub: Hub) -> Task:
    """Resume a large configuration change that was interrupted."""
    return Task("hub_config_resume", lambda: finish(hub), LOOK_EVERY_S, leader_only=True)
