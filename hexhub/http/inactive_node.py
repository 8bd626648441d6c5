"""Keeps a node that is not part of the live hub from serving clients.

Its tables are empty or stale, so it would return false 404 and 401 responses and ignore the
cluster's rules. Failing the health checks is not enough: load balancers react with a delay.
"""

from __future__ import annotations

from hexhub.errors import Unavailable
from hexhub.http.call import Call
from hexhub.http.routes import ADMIN_API

MONITORING = ("/health", "/metrics", "/api/cluster/")


def refuse_clients(call: Call) -> None:
    """Raise Unavailable unless the request is for monitoring or uses the control socket."""
    is_local = call.route.allow.operator and not call.route.pattern.startswith(ADMIN_API)
    if not (is_local or call.route.pattern.startswith(MONITORING)):
        state = call.hub.state.current
        raise Unavailable(
            f"This node does not serve clients. Use another node. Cause: {state.summary}. "
            "For the next step, run `hexhub cluster status` on it."
        )
