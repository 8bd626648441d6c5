"""Operator routes for the complete mirror: its setting, its state and its exceptions."""

from __future__ import annotations

from hexhub.domain.operations import mirror_settings
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.mirror.complete.gaps import Cause, Gap
from hexhub.mirror.complete.status import State, Status
from hexhub.schema import PUBLIC
from hexhub.sites.operator.framework.paging import items_needed, list_page
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Query, Scope, Spec
from hexhub.sites.operator.mirroring.mirror import COMPLETE_STATUS, require_mirror

routes = Routes(operator_pipeline)


@routes.get("/mirror/complete", allow=READ)
@Spec(scope=Scope.NODE_STATE, returns=COMPLETE_STATUS)
async def show_status(hub: Hub) -> object:
    """Return the state of the complete mirror."""
    return (hub.mirror.statistics().complete if hub.mirror else Status(state=State.OFF)).as_json()


@routes.post("/mirror/complete", allow=WRITE)
@Spec(idempotent=True, returns=COMPLETE_STATUS)
async def set_enabled(call: Call, *, enabled: bool) -> object:
    """Turn the complete mirror on or off for all nodes. Off deletes the files that only it needs."""
    mirror = require_mirror(call, PUBLIC)
    await call.hub.store.transact(
        mirror_settings.set_complete,
        operator_origin(call),
        call.now,
        enabled=enabled,
        configured=bool(call.hub.registry.settings_override.configured.complete),
    )
    return mirror.statistics().complete.as_json()


@routes.get("/mirror/complete/exceptions", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    returns="[{path: str, cause: str, reason: str, since: time|null, retry_at: time|null}]",
    paginated=True,
)
async def list_exceptions(call: Call, *, after: Query[str | None]) -> object:
    """List the upstream's files that the complete mirror has failed to cache, or must not request.

    An offline or paused hub lists every file that it lacks. A transfer's gap has the cause `failed`.
    """
    gaps, limit, mirror = list[Gap](), items_needed(call), require_mirror(call, PUBLIC)
    coverage = (mirror.imported if await mirror.imported.update() else mirror.complete).coverage
    is_offline = mirror.upstream.settings.offline
    causes = [each for each in Cause if each is not Cause.PENDING or is_offline]
    async for gap in coverage.exceptions(after or "", causes):
        gaps.append(gap)
        if len(gaps) == limit:
            break
    return list_page(call, gaps, _serialize, key=lambda gap: gap.path)


def _serialize(gap: Gap) -> dict[str, object]:
    return {
        "path": gap.path,
        "cause": gap.cause,
        "reason": gap.reason or "it is not cached, and the hub is offline or paused",
        "since": gap.failure and gap.failure.since,
        "retry_at": gap.failure and gap.failure.retry_at,
    }
