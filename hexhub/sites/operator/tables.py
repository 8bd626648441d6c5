"""Operator route for database compaction."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.pipeline import (
    WRITE,
    json_response,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec

routes = Routes(operator_pipeline)


@routes.post("/compact", allow=WRITE)
@Spec(audit=True)
async def compact(call: Call) -> StreamResponse:
    """Take a snapshot, truncate the log and rewrite the database files while serving requests."""
    before, after = await call.hub.node.compact()
    return json_response({"bytes_before": before, "bytes_after": after})
