"""Applies and exports the declarative hub configuration (hub.yaml)."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial

import structlog

from cluster import ClusterError, TooLarge, Transaction
from hexhub.actions.hub_config import apply_warnings
from hexhub.actions.hub_config.webhook_cipher import WebhookCipher
from hexhub.actions.rules import name_changes
from hexhub.derived import table_scans
from hexhub.domain.core import change_notices, encryption, validation
from hexhub.domain.core.audit import Origin
from hexhub.domain.core.change_notices import ChangeNotice, Lookup, NoticeKind
from hexhub.domain.hub_config import (
    batches,
    config_items,
    earlier_applies,
    hub_config,
    publisher_items,
    unmanaged_items,
)
from hexhub.domain.hub_config.config_items import ALLOWED_NAME, Name, Parts
from hexhub.domain.hub_config.hub_config import PlanRollback, TooManyChanges
from hexhub.domain.hub_config.steps import Change, Step
from hexhub.domain.operations.batches import Started
from hexhub.domain.rules import upstream_names
from hexhub.errors import HubError, Invalid, Malformed, StateConflict
from hexhub.formats.configuration.hub_config_file import HubFile
from hexhub.hub import Hub
from hexhub.runtime.task_runner import Task
from hexhub.schema import AllowedName, ApplyStep, ReservedName, SetUpPart
from hexhub.services.sso import sso_group_roles

Precondition = Callable[[Transaction], object]
RESERVED_NAME = "reserved name"
POLL_INTERVAL_S = 1.0
PRECONDITION_SIZE_MAX = 64 * 1024


async def apply(
    hub: Hub,
    origin: Origin,
    files: Iterable[HubFile],
    now: datetime,
    *,
    prune: bool = False,
    plan: bool = False,
    first: Precondition = lambda tx: None,
    digest: str | None = None,
) -> tuple[list[Change], str]:
    """Apply the files (a dry run with `plan`). Returns the changes and configuration version.

    `first` runs in the same transaction and can abort it. `digest` is the `AppliedFile` that
    `first` records, if any. Raises Invalid, StateConflict.
    """
    wanted = await asyncio.to_thread(hub_config.collect_items, files, now, prune=prune)
    request = _Request(hub, origin, wanted, now, prune, first, digest)
    withheld = await _withheld(hub, wanted, prune)
    with change_notices.collecting(asyncio.current_task) as collected:
        if plan:
            planned = await request.dry_run()
            found = planned.changes
            collected.entries += planned.lockouts
        else:
            found = await request.apply()
    changes = [
        replace(each, withholds=tuple(withheld.get((each.kind, each.name), ()))) for each in found
    ]
    # The file's own changes are not manual ones.
    entries = [each for each in collected.entries if each.kind is not NoticeKind.MANAGED_ITEM]
    if plan or prune or changes:  # a cron job with a partial file must stay quiet
        # The files no longer name a package whose last entry is pruned.
        pruned = {
            e.name[:2] for e in changes if (e.sign, e.kind) == ("-", publisher_items.PUBLISHER)
        }
        unmanaged = partial(unmanaged_items.find_notices, files=files, wanted=wanted, pruned=pruned)
        entries.append(Lookup(NoticeKind.UNMANAGED_ITEM, unmanaged))
    if wanted[publisher_items.PUBLISHER]:
        entries += await table_scans.read_in_thread(
            hub.store, publisher_items.list_notices, wanted[publisher_items.PUBLISHER], now
        )
    await _report(hub, entries)
    await apply_warnings.add_warnings(hub, changes, wanted["member"], now)
    return changes, await asyncio.to_thread(hub_config.version, await export_config(hub))


async def _report(hub: Hub, entries: list[ChangeNotice | Lookup]) -> None:
    """Pass an apply's notices to its request. An automatic apply has none, and logs them."""
    if (collector := change_notices.current()) is not None:
        collector.entries += entries
        return
    log = structlog.get_logger()
    notices = await table_scans.read_in_thread(hub.store, change_notices.resolve, entries)
    for notice in change_notices.limit_report(notices):
        if notice.level == "warning":
            log.warning("hub configuration warning", reason=notice.message)
        else:
            log.info("hub configuration note", reason=notice.message)


async def _withheld(
    hub: Hub, wanted: dict[str, Parts], prune: bool
) -> dict[tuple[str, Name], list[str]]:
    """Return the cached upstream packages that each item withholds if it is applied or pruned."""
    reserved = await name_changes.withheld_by_reservations(hub, _new_patterns(hub, wanted))
    found: dict[tuple[str, Name], list[str]] = {
        (RESERVED_NAME, (pattern,)): names for pattern, names in reserved.items()
    }
    with hub.store.view() as view:
        stored: Parts = {(row.repository, row.name): row.wins for row in view.scan(AllowedName)}
    for name in stored.keys() - wanted[ALLOWED_NAME].keys() if prune else ():
        found[ALLOWED_NAME, name] = name_changes.withheld_by_removal(hub, name[0], name[1])
        await asyncio.sleep(0)
    for name, wins in wanted[ALLOWED_NAME].items() - stored.items():
        if validation.package_name(name[1]) is None:  # The apply reports an invalid name.
            found[ALLOWED_NAME, name] = name_changes.withheld_by_exception(
                hub, name[0], name[1], wins
            )
            await asyncio.sleep(0)
    return found


def _new_patterns(hub: Hub, wanted: dict[str, Parts]) -> list[str]:
    """Return the valid patterns that are not reserved yet. The apply reports invalid ones."""
    with hub.store.view() as view:
        reserved = {row.pattern for row in view.scan(ReservedName)}
    patterns = (name[0] for name in wanted[RESERVED_NAME] if name[0] not in reserved)
    return [each for each in patterns if upstream_names.PATTERN.fullmatch(each)]


async def export_config(hub: Hub) -> HubFile:
    """Export the current configuration, off the event loop because it can be large."""
    return await table_scans.read_in_thread(hub.store, hub_config.export_config)


@dataclass(frozen=True, slots=True)
class _Request:
    hub: Hub
    origin: Origin
    wanted: dict[str, Parts]
    now: datetime
    prune: bool
    first: Precondition
    digest: str | None = None

    async def apply(self) -> list[Change]:
        store = self.hub.store
        try:
            changes = await store.transact_in_thread(self._apply_whole)
        except TooManyChanges:
            revision = await table_scans.read_in_thread(store, batches.revision)
            planned = await self.dry_run()
            changes = planned.changes
            await self._apply_in_batches(planned.steps, revision)
        await store.wait_for_revocation()
        if any(each.kind == config_items.GROUP for each in changes):
            await sso_group_roles.apply_to_all(store, self.hub.now())
        return changes

    async def dry_run(self) -> PlanRollback:
        """Run the whole apply, so that a large one does not fail validation halfway."""
        try:
            await self.hub.store.transact_in_thread(self._plan)
        except PlanRollback as planned:
            return planned
        raise AssertionError("a dry run always rolls back")

    def _check(self, tx: Transaction) -> None:
        encryption.require_current(tx, self.hub.keys.root)
        self.first(tx)
        if tx.size > PRECONDITION_SIZE_MAX:  # If-Match reads the whole configuration
            tx.widen_reads()

    def _apply_whole(self, tx: Transaction) -> list[Change]:
        self._check(tx)
        batches.require_none(tx)
        box = WebhookCipher(self.hub)
        return hub_config.apply(tx, self.origin, self.wanted, box, self.now, prune=self.prune)

    def _plan(self, tx: Transaction) -> None:
        self._check(tx)
        box, most = WebhookCipher(self.hub), batches.CHANGES_MAX
        hub_config.dry_run(tx, self.origin, self.wanted, box, self.now, prune=self.prune, most=most)

    async def _apply_in_batches(self, steps: list[Step], revision: tuple[int, int]) -> None:
        hub = self.hub
        id, staged = batches.new_id(hub.new_token(), hub.now()), 0
        while staged < len(steps):
            staged = await hub.store.transact_in_thread(batches.stage, id, steps, staged)

        def activate(tx: Transaction, now: datetime) -> Started:
            self._check(tx)
            return batches.activate(
                tx, self.origin, id, len(steps), now, planned_at=revision, file=self.digest
            )

        # Not `operations.run`: it would wait for another apply, which outdates these steps.
        started = await hub.store.transact_in_thread(activate, hub.now())
        if started.job is not None:
            await hub.jobs.operations.finish(started.job)


async def resume(hub: Hub, *, at_start: bool = False) -> None:
    """Take over a stalled apply of an earlier release. At startup, also finish one of this release.

    At other times, `services/jobs/operations.py` does the latter.
    """
    try:
        await _take_over(hub, at_start=at_start)
        with hub.store.view() as view:
            job = batches.running_job(view)
        if at_start and job is not None:
            await hub.jobs.operations.finish(job)
            await sso_group_roles.apply_to_all(hub.store, hub.now())
    except (HubError, ClusterError) as error:
        if not at_start:
            raise
        structlog.get_logger().warning("failed to resume configuration change", reason=str(error))


async def _take_over(hub: Hub, *, at_start: bool) -> None:
    with hub.store.view() as view:
        row = earlier_applies.in_progress(view)
        if row is None:
            return
        own = at_start and row.node == hub.node.settings.name
        if not own and hub.now() - row.moved_at < earlier_applies.IDLE:
            return
        encryption.require_current(view, hub.keys.root)
        origin = earlier_applies.origin_of(view, row)
    delete = partial(earlier_applies.delete, row=row)
    try:
        box = WebhookCipher(hub)
        wanted = await table_scans.read_in_thread(hub.store, earlier_applies.read, row, box)
        await _Request(hub, origin, wanted, hub.now(), row.prune, delete).apply()
    except (Invalid, Malformed, TooLarge) as error:
        structlog.get_logger().error("configuration partially applied", reason=str(error))
        with suppress(StateConflict):  # it failed in a batch, and is already deleted
            await hub.store.transact_in_thread(earlier_applies.delete, row)
    await sso_group_roles.apply_to_all(hub.store, hub.now())


def task(hub: Hub) -> Task:
    """Build the leader's background task that cleans up after interrupted applies."""
    was_running = False

    async def step() -> None:
        nonlocal was_running
        await resume(hub)
        store, now = hub.store, hub.now()
        with store.view() as view:
            is_running = batches.running_job(view) is not None
            has_staged = any(view.scan(ApplyStep)) or any(view.scan(SetUpPart))
        if was_running and not is_running:  # its caller may have stopped before this step
            await sso_group_roles.apply_to_all(store, now)
        was_running = is_running
        while has_staged:
            has_staged = await store.transact(batches.delete_abandoned, now)

    return Task("hub_config_resume", step, POLL_INTERVAL_S, leader_only=True)
