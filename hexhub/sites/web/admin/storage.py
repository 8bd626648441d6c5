"""The administration page for storage: usage, object count and a read/write test."""

from __future__ import annotations

from aiohttp.web import Response, StreamResponse

from hexhub.derived import table_scans
from hexhub.formats.text.plurals import pluralize
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.services.jobs.jobs import Progress, Work
from hexhub.sites.web.admin import jobs, pipeline, usage
from hexhub.sites.web.common.formatting import size
from hexhub.storage.backends import cache_usage, fetches_on_demand, is_caching_paused, layers_of
from hexhub.storage.ownership import location_state
from hexhub.storage.probe import Step, probe

PROGRESS_BATCH_SIZE = 500


routes = Routes(pipeline.administration)


@routes.get("/storage", allow=pipeline.READ_ACCESS)
async def show(call: Call) -> StreamResponse:
    """Show the storage backend and its usage."""
    return await _page(call)


@routes.post("/storage/test", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Test storage")
async def test(call: Call) -> StreamResponse:
    """Write an object, read it back, delete it."""
    steps = await probe(call.hub.storage, call.hub.files.spool)
    return await _page(call, steps)


@routes.post("/storage/count", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Count objects")
async def count(call: Call) -> StreamResponse:
    """Check all objects in the background."""
    begin = call.hub.jobs.begin
    node = call.hub.node.settings.name
    return jobs.redirect_to_job(
        await begin(call.origin, "storage.count", node, object_count_job(call.hub), unit="object")
    )


async def _page(call: Call, steps: list[Step] | None = None) -> Response:
    hub = call.hub
    status, ownership = hub.node.status(), hub.files.collector.ownership.status
    cached = cache_usage(hub.storage)
    return pipeline.page(
        "storage.html",
        kind=describe_backend(hub),
        node=status.node,
        several=len(status.members) > 1,
        sums=await usage.sums(hub),
        disk=await usage.measure_disk(hub),
        free=status.disk_free,
        damaged=hub.storage.damaged,
        behind=hub.storage.behind,
        detached=ownership.detached,
        ownership=location_state.present(ownership, "storage"),
        gc_halted=hub.files.collector.halted,
        caching_paused=await is_caching_paused(hub.storage),
        cached=cached,
        steps=steps,
        failed=next((step for step in steps or () if step.error), None),
    )


def describe_backend(hub: Hub) -> str:
    """Describe the storage backend, completing the sentence "Tarballs are stored ..."."""
    layers = layers_of(hub.storage)
    if layers.bucket:
        cached = " and cached on this node's disk" if layers.bucket_cache else ""
        return f"in the bucket {layers.bucket.bucket_name}{cached}"
    if fetches_on_demand(hub.storage):
        return "on the disk of every voter and cached on this read replica"
    if layers.peers and any(each.replica for each in hub.node.members()):
        return "on the disk of every voter" + (
            " and of this read replica" if hub.node.replica else ""
        )
    if layers.peers and len(hub.node.members()) > 1:
        return "on the disk of every cluster member"
    return "on the disk of this node"


def object_count_job(hub: Hub) -> Work:
    """Return a job that counts stored, unreferenced and missing objects."""

    async def work(progress: Progress) -> str:
        keep = await table_scans.referenced_objects(hub.store, settle_s=0)
        progress.set_total(len(keep))
        count = total = stray = stray_size = since = 0
        async for checksum, octets, _ in hub.storage.names():
            count, total, since = count + 1, total + octets, since + 1
            if checksum in keep:
                keep.discard(checksum)
            else:
                stray, stray_size = stray + 1, stray_size + octets
            if since == PROGRESS_BATCH_SIZE:
                progress.step(since)
                since = 0
        progress.step(since)
        summary = f"{pluralize(count, 'object')}, {size(total)}."
        if stray:
            collects = not (
                hub.files.collector.ownership.status.problem or hub.files.collector.halted
            )
            summary += f" {stray:,} of them are unused ({size(stray_size)})"
            summary += " and will be deleted." if collects else "."
        if keep and fetches_on_demand(hub.storage):
            summary += f" This read replica fetches {pluralize(len(keep), 'object')} on demand."
        elif keep:
            progress.step(0, failed=True, note=f"missing: {sorted(keep)[0].hex()}")
            summary += f" {pluralize(len(keep), 'object')} missing from this node's storage."
        return summary

    return work
