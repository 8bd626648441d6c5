"""Runs an operator request as a job, and retains its response for the client to collect.

The transaction that creates the job's row checks the request's idempotency key, so a retry through
any node finds the same job. The response stays in the node's memory, outside the Raft log.
"""

from __future__ import annotations

import asyncio
from typing import Any

import msgspec
from aiohttp.web import Response, StreamResponse

from cluster import ClusterError
from hexhub.errors import HubError, StateConflict
from hexhub.formats.network.admin_requests import JOB_HEADER, KEY_HEADER, NODE_HEADER, Behavior
from hexhub.http import responses, stale_permissions
from hexhub.http.blobs import Streamed
from hexhub.http.call import Call
from hexhub.http.routes import ADMIN_API, Handler
from hexhub.schema import Job
from hexhub.services.jobs.jobs import Progress
from hexhub.sites.operator.framework.jobs import describe_job
from hexhub.sites.operator.framework.pipeline import READ, operator_origin
from hexhub.sites.operator.framework.specs import json_response


def request_key(call: Call) -> str:
    """Identify a request across retries, or return "" if it has no idempotency key.

    The hash covers the caller and the parameters, so a reused key never returns another job.
    """
    headers = call.request.headers
    if not headers.get(KEY_HEADER):
        return ""
    sender = (call.actor.name, headers[KEY_HEADER], headers.get(NODE_HEADER))
    return call.hub.secret_hash(
        ascii((sender, call.route.method, call.request.raw_path, call.body))
    )


async def run(call: Call, behavior: Behavior, handler: Handler) -> StreamResponse:
    """Start the job and return 202. A read becomes a job only if it is slow."""
    job = msgspec.structs.replace(
        call.hub.jobs.new_job(behavior.job, "/".join(call.path.values())),
        key=request_key(call),
        command=True,
        read_only=call.route.allow is READ,
        stoppable=behavior.stoppable or call.route.method == "GET",
    )
    if call.route.method != "GET":
        return await _accepted(call, await _start(call, job, handler))
    reading = asyncio.ensure_future(handler(call))
    started = None
    try:
        await asyncio.wait([reading], timeout=call.hub.timings.inline_read_s)
        if reading.done():
            return reading.result()
        try:
            started = await _start(call, job, lambda _: reading)
        except (StateConflict, ClusterError):
            return await reading  # A read must not fail because no job can be recorded.
        return await _accepted(call, started)
    finally:
        if started is None or started.id != job.id:
            reading.cancel()


async def _accepted(call: Call, job: Job) -> StreamResponse:
    response = json_response(describe_job(call, job), 202)
    response.headers[JOB_HEADER] = job.id
    response.headers["Location"] = f"{ADMIN_API}/jobs/{job.id}/result"
    return response


async def _start(call: Call, job: Job, handler: Handler) -> Job:
    async def work(progress: Progress) -> str:
        try:
            response = await handler(call)
        except (HubError, ClusterError) as error:
            response = responses.error_object(call, error, "json")
        body = await _read_body(response, progress)
        progress.set_output(_encode_output(call, response.status, body))
        if response.status >= 400 or isinstance(response, Streamed):
            _report_problems(msgspec.json.decode(body), progress)
        elif body.startswith(b"{") and msgspec.json.decode(body).get("complete") is False:
            raise HubError("The result is incomplete.")
        return "The command finished."

    return await call.hub.jobs.start(operator_origin(call), job, work)


async def _read_body(response: StreamResponse, progress: Progress) -> bytes:
    """Return a JSON body. Of streamed JSON lines, all but the last report progress."""
    if not isinstance(response, Streamed):
        assert isinstance(response, Response)
        assert isinstance(response.body, bytes)
        return response.body
    line = b""
    async for line in response.chunks:
        if "checked" in (report := msgspec.json.decode(line)):
            progress.set_total(report["total"])
            progress.step(report["checked"] - progress.job.done)
    return line


def _report_problems(value: dict[str, Any], progress: Progress) -> None:
    """Fail the job for an error or for damage, so that no job list shows it as a success."""
    if "result" not in value:
        raise HubError(value.get("error") or value.get("message") or "The command failed.")
    progress.set_total(value["result"]["checked"])
    progress.step(value["result"]["checked"] - progress.job.done)
    if damaged := value["result"]["damaged"]:
        raise HubError(f"Missing or corrupt objects: {len(damaged)}.")


def _encode_output(call: Call, status: int, body: bytes) -> bytes:
    headers = {name.lower(): value for name, value in call.headers.items()}
    if warning := stale_permissions.issue_warning(call):
        responses.prepend_message(call, warning)
    if call.message:
        headers["x-hex-message"] = call.message
    # Only names and flags: other parameters can be large or secret.
    arguments = {**{name: True for name, value in call.body.items() if value is True}, **call.path}
    return msgspec.json.encode(
        {"status": status, "headers": headers, "body": msgspec.Raw(body), "arguments": arguments}
    )
