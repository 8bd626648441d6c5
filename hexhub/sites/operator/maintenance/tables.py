"""Operator routes for checking and compacting the database."""

from __future__ import annotations

from contextlib import suppress

from cluster import Damaged, NotJoined
from hexhub.errors import StateConflict
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.services.integrity import table_integrity
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_pipeline
from hexhub.sites.operator.framework.specs import Scope, Spec

routes = Routes(operator_pipeline)

TABLE_STATUS = """{node: str, comparison: str, checked_at: time|null, index: int|null,
    digests: {'*': str}, differing: [str], majority: bool, not_compared: {'*': str},
    damage: str|null, snapshot_transfer_error: str|null, rebuild: object|null}"""


@routes.get("/tables", allow=READ)
@Spec(scope=Scope.NODE_STATE, returns=TABLE_STATUS)
async def show(hub: Hub) -> object:
    """The result of the last check of the tables that this node took part in."""
    return table_integrity.report(hub.node)


@routes.post("/tables/check", allow=WRITE)
@Spec(scope=Scope.NODE_STATE, job="tables check", stoppable=True, returns=TABLE_STATUS, audit=True)
async def check(call: Call) -> object:
    """Verify every member's tables, and compare their rows at one log index."""
    with suppress(Damaged):  # it is part of the report
        await table_integrity.check(call.hub.node)
    return table_integrity.report(call.hub.node)


@routes.post("/tables/rebuild", allow=WRITE)
@Spec(scope=Scope.NODE, returns="{node: str}", audit=True)
async def rebuild(call: Call) -> object:
    """Start to replace this member's tables with the leader's. It serves no requests meanwhile."""
    try:
        await call.hub.node.rebuild()
    except NotJoined as error:
        raise StateConflict(str(error)) from None
    return {"node": call.hub.node.settings.name}


@routes.post("/compact", allow=WRITE)
@Spec(scope=Scope.NODE, job="compact", returns="{bytes_before: int, bytes_after: int}", audit=True)
async def compact(call: Call) -> object:
    """Take a snapshot, truncate the log and rewrite the database files while serving requests."""
    before, after = await call.hub.node.compact()
    return {"bytes_before": before, "bytes_after": after}
