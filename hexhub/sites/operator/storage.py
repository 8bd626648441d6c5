"""Operator routes for object storage: ownership, garbage collection, verification, migration."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Literal

import msgspec
from aiohttp.web import StreamResponse

from cluster import ClusterError
from hexhub.derived import table_scans
from hexhub.errors import BadRequest, HubError, StateConflict, Unavailable
from hexhub.http import parameters
from hexhub.http.blobs import Streamed
from hexhub.http.call import Call
from hexhub.http.routes import Handler, Routes
from hexhub.hub import Hub
from hexhub.sites.operator.pipeline import (
    READ,
    WRITE,
    json_response,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec
from hexhub.sites.shared import storage_sharing, takeovers
from hexhub.storage.ownership import require_claimable
from hexhub.tasks.garbage_collection import GRACE_S
from hexhub.tasks.storage_integrity import Report
from hexhub.tasks.storage_migration import Status, StorageMigration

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


@routes.get("/storage", allow=READ)
async def stats(call: Call) -> StreamResponse:
    """Number and size of all stored objects, and of the unused ones."""
    hub = call.hub
    keep = await table_scans.referenced_objects(hub.store, settle_s=0)
    count = size = stray = stray_size = 0
    async for checksum, each, _ in hub.storage.names():
        count, size = count + 1, size + each
        if checksum not in keep:
            stray, stray_size = stray + 1, stray_size + each
    return json_response(
        {
            "objects": count,
            "bytes": size,
            "pointed_to": len(keep),
            "unreferenced": stray,
            "unreferenced_bytes": stray_size,
            "damaged": hub.storage.damaged,
            "missing": hub.storage.damage.missing,
            "behind": hub.storage.behind,
        }
    )


@routes.post("/storage/sweep", allow=WRITE)
@Spec(body={"older_than_s": int | None, "dry_run": bool}, audit=True)
async def sweep(call: Call) -> StreamResponse:
    """Delete unused objects older than `older_than_s`; `dry_run` only lists them."""
    hub = call.hub
    older = call.body.get("older_than_s", GRACE_S)
    if not isinstance(older, int) or older < GRACE_MIN_S:
        raise BadRequest(f"older_than_s: must be at least {GRACE_MIN_S} seconds (one hour)")
    older, collector = min(older, GRACE_MAX_S), hub.files.collector
    if not parameters.dry_run(call):
        deleted = await collector.sweep(older)
        return json_response(
            {"deleted": deleted, "skipped": None if deleted else collector.skip_reason()}
        )
    problem = (await collector.ownership.refresh()).problem
    garbage = [] if problem else (await collector.plan(older)).garbage
    listed = [
        {"object": checksum.hex(), "bytes": size, "at": modified.isoformat()}
        for checksum, size, modified in garbage[:LISTED_MAX]
    ]
    return json_response({"would_delete": len(garbage), "objects": listed, "skipped": problem})


@routes.get("/storage/status", allow=READ)
async def status(call: Call) -> StreamResponse:
    """The owner of the storage, other writers, and known damage."""
    await call.hub.files.collector.ownership.refresh()
    return json_response(_status(call.hub))


@routes.post("/storage/claim", allow=WRITE)
@Spec(body={"dry_run": bool, "force": bool})
async def claim(call: Call) -> StreamResponse:
    """Make this cluster the owner of the object storage, and report the displaced clusters.

    `dry_run` only reports the effect. A hub without releases needs `force` for existing objects.
    """
    hub, dry_run = call.hub, parameters.dry_run(call)
    ownership = hub.files.collector.ownership
    await hub.store.barrier()  # a partitioned node may have been removed from its cluster
    before = await ownership.refresh()
    displaced, force = before.displaced(ownership.cluster), parameters.flag(call, "force")
    if not dry_run:
        if not hub.node.superseded:
            ownership.require_member()
        require_claimable(before, "the storage", force=force)
        # Recorded first: a claim allows deletion, so it must never take effect without a record.
        names = ", ".join(sorted(each.cluster for each in displaced))
        details = {"node": hub.node.settings.name, "displaced": names}
        await takeovers.record_claim(hub, operator_origin(call), "storage.claim", details)
        await ownership.claim(force=force)
    return json_response(_status(hub) | {"claimed": not dry_run, "displaced": displaced})


def _status(hub: Hub) -> dict[str, object]:
    ownership = hub.files.collector.ownership
    return {
        "cluster": ownership.cluster,
        "ownership": ownership.status.state,
        "owner": ownership.status.owner,
        "other_writers": ownership.status.other_writers,
        "problem": ownership.status.problem,
        "needs_restore": ownership.status.needs_restore,
        "diverged": ownership.status.diverged,
        "detached": ownership.status.detached,
        "halted": hub.files.collector.halted,
        "damaged": len(hub.storage.damage),
        "missing": hub.storage.damage.missing,
    }


@routes.get("/storage/sharing", allow=READ)
async def sharing(call: Call) -> StreamResponse:
    """Test whether each member shares this node's storage."""
    return json_response(await storage_sharing.verify(call.hub))


@routes.get("/storage/migration", allow=READ)
async def migration_status(call: Call) -> StreamResponse:
    """The state of the migration between local and S3 storage, and each member's storage."""
    migration = call.hub.files.migration
    if migration is None:
        return json_response(Status(members={call.hub.node.settings.name: None}))
    return json_response(await migration.status())


@routes.post("/storage/migration/start", allow=WRITE)
@Spec(body={"to": Literal["local", "s3"]})
async def start_migration(call: Call) -> StreamResponse:
    """Write to both local and S3 storage, and copy the existing objects in the background."""
    target = call.body.get("to")
    if target != "local" and target != "s3":
        raise BadRequest("to: must be local or s3")
    await _migration(call.hub).start(operator_origin(call), target, call.now)
    return await migration_status(call)


@routes.post("/storage/migration/finish", allow=WRITE)
@Spec(body={"force": bool})
async def finish_migration(call: Call) -> StreamResponse:
    """Verify the new storage in the background, then stop writing to the old one."""
    return await _end_migration(call, cancel=False)


@routes.post("/storage/migration/cancel", allow=WRITE)
@Spec(body={"force": bool})
async def cancel_migration(call: Call) -> StreamResponse:
    """Verify the old storage in the background, then stop writing to the new one."""
    return await _end_migration(call, cancel=True)


async def _end_migration(call: Call, *, cancel: bool) -> StreamResponse:
    force = parameters.flag(call, "force")
    await _migration(call.hub).end(operator_origin(call), call.now, cancel=cancel, force=force)
    return await migration_status(call)


def _migration(hub: Hub) -> StorageMigration:
    if hub.files.migration is None or hub.node.former_member:
        raise StateConflict("this node is not a cluster member: use `hexhub storage migrate`")
    if not hub.state.is_active:
        raise StateConflict(f"{hub.state.current.reason}: {hub.state.current.next_step}")
    return hub.files.migration


@routes.post("/storage/verify", allow=WRITE)
@Spec(body={"deep": bool, "repair": bool}, audit=True, produces="application/x-ndjson")
async def verify(call: Call) -> StreamResponse:
    """Verify every referenced object. Streams JSON lines: progress, then `result` or `error`."""
    deep, repair = parameters.flag(call, "deep"), parameters.flag(call, "repair")
    await call.hub.store.barrier()  # stale tables would leave the newest objects unchecked
    lines = _verification(call.hub, deep=deep, repair=repair)
    return Streamed(200, {"Content-Type": "application/x-ndjson"}, lines)


async def _verification(hub: Hub, *, deep: bool, repair: bool) -> AsyncIterator[bytes]:
    report = Report()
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
