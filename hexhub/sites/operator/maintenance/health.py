"""The health checks and the findings, as routes that can address one node behind a load balancer."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from hexhub.actions.node_status import health_checks
from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.framework.pipeline import READ, operator_pipeline
from hexhub.sites.operator.framework.specs import Query, Scope, Spec

routes = Routes(operator_pipeline)

CHECKS: dict[str, Callable[[Call], Awaitable[health_checks.Result]]] = {
    "all": lambda call: health_checks.components(call.hub),
    "live": lambda call: health_checks.live(),
    "read": lambda call: health_checks.read(call.hub, call.query.get("max_stale")),
    "ready": lambda call: health_checks.ready(call.hub),
}


@routes.get("/health/{check}", allow=READ)
@Spec(scope=Scope.NODE_STATE, returns="{status: int, body: object}")
async def run_check(call: Call) -> object:
    """Return the `status` and `body` of the health check `all`, `live`, `read` or `ready`."""
    check = CHECKS.get(call.path["check"])
    if check is None:
        raise NotFound(f"the health checks are {', '.join(CHECKS)}")
    body, status = await check(call)
    # Always 200, because a load balancer would retry a 503 on a healthy node.
    return {"status": status, "body": body}


@routes.get("/findings", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    returns="""{node: str, renewing: bool, findings: [{check: str, level: str, members: [str],
    message: str, fix: str, upgrade_action: str|null, unchecked: bool, local: bool,
    checked_at: time|null, cause: str, summary: bool, outage_effect: str}]}""",
)
async def list_findings(call: Call, *, renew: Query[bool]) -> object:
    """List the stored results of this node's checks, and the other members' problems and notes.

    With `renew`, every member runs its checks again. Repeat the request without it, on the same
    node, until `renewing` is false.
    """
    hub = call.hub
    if renew:
        await hub.checks.renew(hub.timings.inline_read_s)
    else:
        await hub.checks.renew_transfer()
    return {
        "node": hub.node.settings.name,
        "renewing": hub.checks.is_renewing,
        "findings": [each.as_json() for each in hub.findings.current(hide_names=call.unconfirmed)],
    }
