"""The health checks as an operator route, which can address one node through a load balancer."""

from __future__ import annotations

from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.framework.pipeline import READ, operator_pipeline
from hexhub.sites.operator.framework.specs import Spec
from hexhub.sites.shared.operations import health_checks

routes = Routes(operator_pipeline)

CHECKS = {
    "all": health_checks.components,
    "live": health_checks.live,
    "read": health_checks.read,
    "ready": health_checks.ready,
}


@routes.get("/health/{check}", allow=READ)
@Spec(returns="{status: int, body: object}")
async def run_check(call: Call) -> object:
    """Return the `status` and `body` of the health check `all`, `live`, `read` or `ready`."""
    check = CHECKS.get(call.path["check"])
    if check is None:
        raise NotFound(f"the health checks are {', '.join(CHECKS)}")
    body, status = await check(call)
    # Always 200, because a load balancer would retry a 503 on a healthy node.
    return {"status": status, "body": body}
