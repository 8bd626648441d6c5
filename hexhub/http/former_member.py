"""Keeps a former or suspended cluster member from serving clients.

Its tables are empty or stale, so it would return false 404 and 401 responses and ignore the
cluster's rules. Failing the health checks is not enough: load balancers react with a delay.
"""

from __future__ import annotations

from hexhub.errors import Unavailable
from hexhub.http.call import Call
from hexhub.http.routes import ADMIN_API

MESSAGE = (
    "This node is no longer a member of its cluster. Use another node. To return it to service, "
    "run `hexhub cluster join`, or `hexhub cluster init` to start a new hub."
)
MONITORING = ("/health", "/metrics", "/api/cluster/")


def refuse_clients(call: Call) -> None:
    """Raise Unavailable unless the request is for monitoring or uses the control socket."""
    is_local = call.route.allow.operator and not call.route.pattern.startswith(ADMIN_API)
    if not (is_local or call.route.pattern.startswith(MONITORING)):
        if reason := call.hub.node.suspended:
            raise Unavailable(
                f"This node does not serve clients. Use another node. Cause: {reason}"
            )
        raise Unavailable(MESSAGE)
