"""Operator routes for object storage: ownership, garbage collection, verification, migration."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Literal

import msgspec
from aiohttp.web import StreamResponse

from cluster import ClusterError
from hexhub.actions.cluster_membership import storage_sharing
from hexhub.actions.node_status import takeovers
from hexhub.derived import table_scans
from hexhub.errors import BadRequest, HubError, StateConflict, Unavailable
from hexhub.health import membership
from hexhub.http.blobs import Streamed
from hexhub.http.call import Call
from hexhub.http.routes import Handler, Routes
from hexhub.hub import Hub
from hexhub.runtime.local import file_limit
from hexhub.services.garbage_collection.garbage_collection import GRACE_S
from hexhub.services.integrity.storage_integrity import IntegrityReport
from hexhub.services.object_copying.storage_migration import Status, StorageMigration
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Scope, Spec
from hexhub.storage.backends import (
    fetches_on_demand,
    is_caching_paused,
    layers_of,
    replica_cache_of,
)
from hexhub.storage.disk import data_directory
from hexhub.storage.disk.disk_reserve import caching_on_request
from hexhub.storage.ownership import location_state
from hexhub.storage.ownership.rule import require_claimable

GRACE_MIN_S = 3600
GRACE_MAX_S = 50 * 365 * 24 * 3600
LISTED_MAX = 1000
PROGRESS_EVERY_S = 0.25


async def _pipeline(call: Call, handler: Handler) -> StreamResponse:
    """Report a file system error as 503 with its cause."""

    async def handle(call: Call) -> StreamResponse:
        try:
            return await handler(call)
        except OSError as error:
            raise Unavailable(f"the storage cannot be accessed: {error}") from error

    return await operator_pipeline(call, handle)


routes = Routes(_pipeline)

MIGRATION = """{state: str, target: str|null, started_at: time|null, total: int|null,
    pending: int|null, waiting_for: str|null, missing: int, members: {'*': str|null}}"""
STORAGE = """{cluster: str, ownership: str, owner: object|null, other_writers: [object],
    problem: str|null, needs_restore: bool, diverged: bool, detached: bool, halted: str|null,
    damaged: int, missing: int, unreadable: int,
    unreadable_replaced: int, caching_paused: bool, space_warning: str|null,
    open_files: {limit: int|null, exhausted: bool}, state: str, reason: str, command: str|null}"""


@routes.get("/storage", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    job="storage stats",
    returns="""{objects: int, bytes: int, referenced: int, unreferenced: int,
    unreferenced_bytes: int, damaged: int, missing: int, pending_objects: int,
    data_directory: {'*': int}}""",
)
async def stats(call: Call) -> object:
    """Number and size of all stored objects, of the unused ones, and of the data directory."""
    hub = call.hub
    keep = await table_scans.referenced_objects(hub.store, settle_s=0)
    count = size = stray = stray_size = 0
    async for checksum, each, _ in hub.storage.names():
        count, size = count + 1, size + each
        if checksum not in keep:
            stray, stray_size = stray + 1, stray_size + each
    return {
        "objects": count,
        "bytes": size,
        "referenced": len(keep),
        "unreferenced": stray,
        "unreferenced_bytes": stray_size,
        "damaged": hub.storage.damaged,
        "missing": hub.storage.damage.missing,
        "pending_objects": hub.storage.behind,
        "data_directory": await asyncio.to_thread(
            data_directory.measure, hub.node.settings.directory.parent
        ),
    }


@routes.post("/storage/sweep", allow=WRITE)
@Spec(
    scope=Scope.NODE,
    job="storage sweep",
    stoppable=True,
    returns="""{deleted~: int, would_delete~: int, objects~: [{object: str, bytes: int,
    at: time}], skipped: str|null}""",
    audit=True,
)
async def sweep(call: Call, *, older_than_s: int | None, dry_run: bool) -> object:
    """Delete unused objects older than `older_than_s`; `dry_run` only lists them."""
    hub = call.hub
    older = GRACE_S if older_than_s is None else older_than_s
    if older < GRACE_MIN_S:
        raise BadRequest(f"older_than_s: must be at least {GRACE_MIN_S} seconds (one hour)")
    older, collector = min(older, GRACE_MAX_S), hub.files.collector
    if not dry_run:
        deleted = await collector.sweep(older)
        return {"deleted": deleted, "skipped": None if deleted else collector.skip_reason()}
    problem = (await collector.ownership.refresh()).problem
    garbage = [] if problem else (await collector.plan(older)).garbage
    listed = [
        {"object": checksum.hex(), "bytes": size, "at": modified.isoformat()}
        for checksum, size, modified in garbage[:LISTED_MAX]
    ]
    return {"would_delete": len(garbage), "objects": listed, "skipped": problem}


@routes.get("/storage/status", allow=READ)
@Spec(scope=Scope.NODE_STATE, returns=STORAGE)
async def status(hub: Hub) -> object:
    """The owner of the storage, other writers, known damage, and the open file limit."""
    await hub.files.collector.ownership.refresh()
    return await describe_status(hub)


@routes.post("/storage/claim", allow=WRITE)
@Spec(scope=Scope.STORAGE, returns=(STORAGE, "{claimed: bool, displaced: [object]}"))
async def claim(call: Call, *, dry_run: bool, force: bool) -> object:
    """Make this cluster the owner of the object storage, and report the displaced clusters.

    `dry_run` only reports the effect. A hub without releases needs `force` for existing objects.
    """
    hub = call.hub
    ownership = hub.files.collector.ownership
    await hub.store.barrier()  # a partitioned node may have been removed from its cluster
    before = await ownership.refresh()
    displaced = before.displaced(ownership.cluster)
    if not dry_run:
        if not hub.state.is_superseded:
            ownership.require_member()
        require_claimable(before, "the storage", force=force)
        # Recorded first: a claim allows deletion, so it must never take effect without a record.
        names = ", ".join(sorted(each.cluster for each in displaced))
        details = {"node": hub.node.settings.name, "displaced": names}
        await takeovers.record_claim(hub, operator_origin(call), "storage.claim", details)
        await ownership.claim(force=force)
    return await describe_status(hub) | {"claimed": not dry_run, "displaced": displaced}


async def describe_status(hub: Hub) -> dict[str, object]:
    """Describe the storage from its last check."""
    ownership = hub.files.collector.ownership
    return {
        "cluster": ownership.cluster,
        "ownership": ownership.status.state,
        **location_state.present(ownership.status, "storage")._asdict(),
        "owner": ownership.status.owner,
        "other_writers": ownership.status.other_writers,
        "problem": ownership.status.problem,
        "needs_restore": ownership.status.needs_restore,
        "diverged": ownership.status.diverged,
        "detached": ownership.status.detached,
        "halted": hub.files.collector.halted,
        "damaged": len(hub.storage.damage),
        "missing": hub.storage.damage.missing,
        "unreadable": len(hub.storage.damage.unreadable),
        "unreadable_replaced": hub.storage.damage.unreadable_replaced,
        "caching_paused": await is_caching_paused(hub.storage),
        "space_warning": await _space_warning(hub),
        "open_files": {"limit": file_limit.current_limit(), "exhausted": file_limit.was_short()},
    }


async def _space_warning(hub: Hub) -> str | None:
    data, cache = hub.files.spool.reserve, replica_cache_of(hub.storage)
    is_evicting = hub.backlogs.backfill is None or fetches_on_demand(hub.storage)
    evictable = cache.size if cache and is_evicting else 0
    warning = await data.space_warning(evictable)
    if not warning and (directory := layers_of(hub.storage).directory):
        with suppress(FileNotFoundError):  # which is reported as a detached storage
            if (volume := data.for_folder(directory.folder)) is not data:
                return await volume.space_warning()
    return warning


@routes.get("/storage/sharing", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    returns="{sharing: str, problem: str|null, migration: str, members: [object]}",
)
async def sharing(hub: Hub) -> object:
    """Test whether each member shares this node's storage."""
    return await storage_sharing.verify(hub)


@routes.get("/storage/migration", allow=READ)
@Spec(returns=MIGRATION)
async def migration_status(call: Call) -> object:
    """The state of the migration between local and S3 storage, and each member's storage."""
    migration = call.hub.files.migration
    if migration is None:
        return Status(members={call.hub.node.settings.name: None})
    return await migration.status()


@routes.post("/storage/migration/start", allow=WRITE)
@Spec(idempotent=True, returns=MIGRATION)
async def start_migration(call: Call, *, to: Literal["local", "s3"]) -> StreamResponse:
    """Write to both local and S3 storage, and copy the existing objects in the background."""
    await _migration(call.hub).start(operator_origin(call), to, call.now)
    return await migration_status(call)


@routes.post("/storage/migration/finish", allow=WRITE)
@Spec(returns=MIGRATION)
async def finish_migration(call: Call, *, force: bool) -> StreamResponse:
    """Verify the new storage in the background, then stop writing to the old one."""
    await _migration(call.hub).end(operator_origin(call), call.now, cancel=False, force=force)
    return await migration_status(call)


@routes.post("/storage/migration/cancel", allow=WRITE)
@Spec(returns=MIGRATION)
async def cancel_migration(call: Call, *, force: bool) -> StreamResponse:
    """Verify the old storage in the background, then stop writing to the new one."""
    await _migration(call.hub).end(operator_origin(call), call.now, cancel=True, force=force)
    return await migration_status(call)


def _migration(hub: Hub) -> StorageMigration:
    if hub.files.migration is None or membership.has_departed(hub.node):
        raise StateConflict("this node is not a cluster member: use `hexhub storage migrate`")
    if not hub.state.is_active:
        raise StateConflict(f"{hub.state.current.reason}: {hub.state.current.next_step}")
    return hub.files.migration


@routes.post("/storage/verify", allow=WRITE)
@Spec(
    scope=Scope.STORAGE,
    job="storage verify",
    stoppable=True,
    audit=True,
    produces="application/x-ndjson",
)
async def verify(call: Call, *, deep: bool, repair: bool) -> StreamResponse:
    """Verify every referenced object. Streams JSON lines: progress, then `result` or `error`."""
    await call.hub.store.barrier()  # stale tables would leave the newest objects unchecked
    lines = _verification(call.hub, deep=deep, repair=repair)
    return Streamed(200, {"Content-Type": "application/x-ndjson"}, lines)


async def _verification(hub: Hub, *, deep: bool, repair: bool) -> AsyncIterator[bytes]:
    report = IntegrityReport()
    with caching_on_request():  # the task inherits it
        task = asyncio.create_task(hub.files.integrity.verify(report, deep=deep, repair=repair))
    try:
        while not task.done():
            yield _line(checked=report.checked, total=report.total, repaired=len(report.repaired))
            await asyncio.wait([task], timeout=PROGRESS_EVERY_S)
        task.result()
    except (HubError, ClusterError, OSError) as error:
        yield _line(error=str(error))
    else:
        yield _line(result=report)
    finally:
        task.cancel()


def _line(**fields: object) -> bytes:
    return msgspec.json.encode(fields) + b"\n"
