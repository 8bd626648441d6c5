"""Operator routes for jobs: listing, progress, results and cancellation."""

from __future__ import annotations

import asyncio
from contextlib import suppress

import msgspec
from aiohttp.web import StreamResponse

from hexhub.domain.accounts import permissions
from hexhub.domain.operations import jobs
from hexhub.errors import Forbidden, NodeRequired, Unauthenticated
from hexhub.formats.network.admin_requests import NODE_HEADER
from hexhub.http import forwarding
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import Job
from hexhub.sites.operator.framework.paging import list_page
from hexhub.sites.operator.framework.pipeline import (
    READ,
    WRITE,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.framework.specs import Spec

routes = Routes(operator_pipeline)

JOB = """{id: str, kind: str, subject: str, state: str, done: int, total: int|null,
    failed: int, result: str, command: bool, node: str, started_by: str, started_at: time,
    ended_at: time|null}"""


@routes.get("/jobs", allow=READ)
@Spec(returns=[JOB], paginated=True)
async def list_jobs(call: Call) -> object:
    """List the recent jobs of all nodes, newest first."""
    with call.hub.store.view() as view:
        found = jobs.newest(view, jobs.ROWS_MAX)
    return list_page(call, found, lambda job: describe_job(call, job))


@routes.get("/jobs/{id}", allow=READ)
@Spec(returns=JOB)
async def show_job(call: Call) -> object:
    """Return a job's progress."""
    return describe_job(call, await _find(call))


@routes.get("/jobs/{id}/result", allow=READ)
@Spec(returns=(JOB, "{response: object|null}"))
async def show_result(call: Call) -> object:
    """Wait up to a second for a job, and return it with its command's `response`.

    Requires the permission that starts the job. `response` is null until the command finishes,
    and after its node restarts.
    """
    job = await _find(call)
    if not _may_run(call, job):
        raise Forbidden(f"the result of {job.kind} requires the admin permission")
    if job.command and job.node != call.hub.node.settings.name:
        if not call.route.is_admin_api or NODE_HEADER in call.request.headers:
            raise NodeRequired(f"the result is on node {job.node}: use --hub, or run this there")
        return await forwarding.forward(call, job.node)
    progress = call.hub.jobs.progress_of(job.id)
    if progress is not None:
        with suppress(TimeoutError):
            await asyncio.wait_for(progress.ended.wait(), call.hub.timings.job_result_wait_s)
    output = msgspec.Raw(progress.output) if progress and progress.output else None
    return describe_job(call, job) | {"response": output}


@routes.post("/jobs/{id}/stop", allow=WRITE)
@Spec(idempotent=True, returns=JOB)
async def stop_job(call: Call) -> StreamResponse:
    """Request that a job stops. Completed work is not undone."""
    await call.hub.store.transact(jobs.stop, operator_origin(call), call.path["id"], call.now)
    return await show_job(call)


async def _find(call: Call) -> Job:
    store, id = call.hub.store, call.path["id"]
    with store.view() as view:
        if (job := view.get(Job, id)) is not None:
            return job
    await store.barrier()  # Another node may have started it a moment ago.
    with store.view() as view:
        return jobs.find(view, id)


def _may_run(call: Call, job: Job) -> bool:
    try:
        if call.route.is_admin_api:
            permissions.require_admin(call.actor, write=not job.read_only)
    except (Forbidden, Unauthenticated):
        return False
    return True


def describe_job(call: Call, job: Job) -> dict[str, object]:
    """Serialize a job. Its own node has the exact state, and other nodes use its heartbeat."""
    if (progress := call.hub.jobs.progress_of(job.id)) is not None:
        job, alive = progress.job, True
    else:
        is_lost = job.node == call.hub.node.settings.name and not job.resumable
        alive = not is_lost and jobs.is_running(job, call.now)
    return {
        "id": job.id,
        "kind": job.kind,
        "subject": job.about,
        "state": job.state if alive or job.ended_at else "interrupted",
        "done": job.done,
        "total": job.total,
        "failed": job.failed,
        "result": job.said if _may_run(call, job) else "",
        "command": job.command,
        "node": job.node,
        "started_by": job.by,
        "started_at": job.started_at,
        "ended_at": job.ended_at,
    }
