"""Keeps a node that is not part of the live hub from serving clients.

Its tables are empty or stale, so it would return false 404 and 401 responses and ignore the
cluster's rules. Failing the health checks is not enough: load balancers react with a delay.
A copy serves reads, but a change that it acknowledged would be missing from the live hub.
"""

from __future__ import annotations

from hexhub.errors import Unavailable
from hexhub.http.call import Call
from hexhub.http.routes import ADMIN_API

MONITORING = ("/health", "/metrics", "/api/cluster/")
LOCAL_WHILE_UNMIGRATED = ("/whoami/", "/cluster/", "/health/", "/tasks/", "/jobs/", "/backup/")
"""The other commands depend on indexes that the migration fills."""
ALLOWED_ON_COPY = frozenset(
    {
        # Signing in, which is needed to check private data.
        "/login",
        "/login/code",
        "/login/confirm",
        "/login/confirm/code",
        "/logout",
        "/theme",
        "/oauth/authorize",
        "/oauth/device",
        "/oauth/device/authorize",
        "/api/oauth/device_authorization",
        "/api/oauth/token",
        "/oauth/device_authorization",
        "/oauth/token",
        # Reads that have a body.
        "/mcp",
        "/mcp/oauth",
        "/check",
        "/api/check",
        "/git/{repository}/{name}/git-upload-pack",
        "/sources/-/gitconfig",
        "/sources/{location*}",
        f"{ADMIN_API}/mirror/verify",
        f"{ADMIN_API}/storage/verify",
        f"{ADMIN_API}/tables/check",
        # The takeover.
        f"{ADMIN_API}/backups/claim",
        f"{ADMIN_API}/storage/claim",
    }
)


def refuse_clients(call: Call) -> None:
    """Raise Unavailable except for monitoring, the control socket, and reads on a copy."""
    is_local = call.route.allow.operator and not call.route.pattern.startswith(ADMIN_API)
    state = call.hub.state.current
    if call.hub.state.is_unmigrated:
        if is_local and f"{call.route.pattern}/".startswith(LOCAL_WHILE_UNMIGRATED):
            return
        if is_local:
            raise Unavailable(
                f"This command is unavailable: {state.reason}. Next step: {state.next_step}."
            )
        if call.route.method == "GET" and call.route.pattern.startswith(MONITORING):
            return
    elif is_local or call.route.pattern.startswith(MONITORING):
        return
    is_read = call.route.method == "GET" or call.route.pattern in ALLOWED_ON_COPY
    if state.name == "copy" and is_read:
        return
    refused = "accept changes" if state.name == "copy" else "serve clients"
    raise Unavailable(
        f"This node does not {refused}. Use another node. Cause: {state.summary}. "
        "For the next step, run `hexhub cluster status` on it."
    )
