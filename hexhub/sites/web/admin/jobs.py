"""The administration pages for background jobs: progress and results."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from datetime import datetime

import msgspec
from aiohttp.web import StreamResponse

from hexhub.actions.node_status import task_status
from hexhub.domain.operations import jobs
from hexhub.errors import NotFound
from hexhub.formats.text.plurals import pluralize
from hexhub.http.blobs import Streamed
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Job
from hexhub.sites.web.admin import pipeline
from hexhub.sites.web.common import pages
from hexhub.sites.web.common.formatting import size

routes = Routes(pipeline.administration)

TICKS, TICK_S = 20, 0.5
"""Streams are short so that the browser reconnects and its session is validated again."""

KINDS = {
    "mirror.refresh": "Refresh cached packages",
    "mirror.evict": "Remove packages from cache",
    "backup.create": "Create a backup",
    "backup.verify": "Verify a backup",
    "release.scan": "Scan releases for secrets",
    "storage.count": "Count stored objects",
}


@routes.get("/jobs", allow=pipeline.READ_ACCESS)
async def list_jobs(call: Call) -> StreamResponse:
    """List recent jobs on all nodes and the background tasks of this node."""
    with call.hub.store.view() as view:
        found = jobs.newest(view)
    return pipeline.page(
        "jobs.html",
        found=[describe_job(job, call.now) for job in found],
        tasks=task_status.report(call.hub.tasks),
        node_name=call.hub.node.settings.name,
    )


@routes.get("/jobs/{id}", allow=pipeline.READ_ACCESS)
async def show(call: Call) -> StreamResponse:
    """Show the progress of a job."""
    with call.hub.store.view() as view:
        job = jobs.find(view, call.path["id"])
    return pipeline.page("job.html", shown=describe_job(job, call.now))


@routes.get("/jobs/{id}/live", allow=pipeline.READ_ACCESS)
async def stream_progress(call: Call) -> StreamResponse:
    """Stream job progress as server-sent events. The final event sets `ended`."""
    id, hub = call.path["id"], call.hub
    with hub.store.view() as view:
        jobs.find(view, id)

    async def ticks() -> AsyncIterator[bytes]:
        yield b"retry: 1000\n\n"
        for _ in range(TICKS):
            with hub.store.view() as view:
                try:
                    job = jobs.find(view, id)
                except NotFound:
                    return
            values = describe_job(job, hub.now())
            update = {name: values[name] for name in ("progress", "failed", "share", "ended")}
            yield b"data: " + msgspec.json.encode(update) + b"\n\n"
            if values["ended"]:
                return
            await asyncio.sleep(TICK_S)

    return Streamed(200, pipeline.EVENT_STREAM_HEADERS, ticks())


@routes.post("/jobs/{id}/stop", allow=pipeline.WRITE_ACCESS)
@pipeline.form("Stop job", "Stop requested.")
async def stop(call: Call) -> StreamResponse:
    """Ask the node that runs the job to stop it."""
    await call.hub.store.transact(jobs.stop, call.origin, call.path["id"], call.now)
    return pages.redirect(f"/admin/jobs/{call.path['id']}")


def redirect_to_job(id: str) -> StreamResponse:
    """Redirect to the page of a job."""
    return pages.redirect(f"/admin/jobs/{id}", message="")


def describe_job(job: Job, now: datetime) -> dict[str, object]:
    """Return the template values for a job."""
    alive = jobs.is_running(job, now)
    state = job.state if alive or job.state != "running" else "interrupted"
    return {
        "job": job,
        "what": KINDS.get(job.kind, job.kind),
        "state": "stopping" if alive and job.stop else state,
        "mark": {"done": "good", "failed": "bad", "interrupted": "bad", "running": "accent"}.get(
            state, "warn"
        ),
        "progress": _progress(job),
        "failed": pluralize(job.failed, "failure") if job.failed else "",
        "share": min(1.0, job.done / job.total) if job.total else None,
        "ended": not alive,
    }


def _progress(job: Job) -> str:
    if job.unit == "bytes":
        of = f" of about {size(job.total)}" if job.total and job.state == "running" else ""
        return size(job.done) + of
    if job.total is None:
        return pluralize(job.done, job.unit) if job.unit else f"{job.done:,}"
    return f"{job.done:,} of {pluralize(max(job.total, job.done), job.unit or 'step')}"
