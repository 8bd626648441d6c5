"""Requests that may use stale permissions, and warnings about members that missed a revocation."""

from __future__ import annotations

import math
import re
from contextvars import ContextVar
from datetime import UTC, datetime

from cluster import Node
from hexhub.domain.auth import oauth_clients, revocations
from hexhub.formats.text.times import format_time
from hexhub.http import stale_routes
from hexhub.http.call import Call

READ_ONLY_NOTICE = "This node cannot reach the cluster leader and is temporarily read-only."

COOKIE = "hexhub-late"
COOKIE_MAX_AGE_S = 60
NO_DEADLINE = 99_999_999_999
"""The largest time that the cookie holds."""
_LATE = re.compile(r"([a-zA-Z0-9_.-]{1,64})~([0-9]{1,11})")

_late: ContextVar[dict[str, float] | None] = ContextVar("late", default=None)


def may_read(pattern: str) -> bool:
    """Whether a route may be served with the last known permissions."""
    return pattern in stale_routes.PATTERNS


def is_key_exchange(call: Call) -> bool:
    """Whether this request exchanges an API key for a token, which Hex does before it fetches."""
    return (
        call.route.pattern == "/api/oauth/token"
        and call.parameter("grant_type") == oauth_clients.KEY
    )


def is_repository_check(call: Call) -> bool:
    """Whether this request checks a key for a repository, as `mix hex.organization auth` does."""
    return call.route.pattern == "/api/auth" and call.parameter("domain") == "repository"


def is_git_fetch(call: Call) -> bool:
    """Whether this request is a Git fetch, which is a POST but only reads."""
    pattern = call.route.pattern
    return pattern.endswith("/git-upload-pack") or pattern.startswith("/sources/")


def reset() -> None:
    """Clear the state left by an earlier request on this connection."""
    _late.set(None)
    revocations.has_blocked_public.set(False)


def record_revocation(node: Node, index: int) -> None:
    """Record the members that lack a revocation. An isolated one serves public packages forever."""
    is_public = revocations.has_blocked_public.get()
    late = node.stale_members(index, math.inf) if is_public else node.stale_members(index)
    record_lagging_members(late)


def record_lagging_members(late: dict[str, float]) -> None:
    """Record members that missed a revocation, with the seconds each may still grant access."""
    if late:
        _late.set((_late.get() or {}) | late)


def issue_warning(call: Call) -> str | None:
    """Return the warning about lagging members, and set a cookie to show it on the next page."""
    late = _late.get()
    if not late:
        return None
    until = {
        name: int(min(call.now.timestamp() + seconds, NO_DEADLINE))
        for name, seconds in late.items()
    }
    if call.session is not None:
        deadlines = "/".join(f"{name}~{end}" for name, end in until.items())
        call.headers["Set-Cookie"] = (
            f"{COOKIE}={deadlines}; Path=/; Max-Age={COOKIE_MAX_AGE_S}; HttpOnly; SameSite=Lax"
        )
    return _text(until)


def warning_from_cookie(call: Call) -> str | None:
    """Return the warning that the preceding form submission stored in its cookie."""
    found = _LATE.findall(call.request.cookies.get(COOKIE, ""))
    until = {name: int(end) for name, end in found if int(end) > call.now.timestamp()}
    return _text(until) if until else None


def _text(until: dict[str, int]) -> str:
    if NO_DEADLINE in until.values():
        return (
            "Saved, but these unreachable nodes may still serve the affected public packages "
            f"until they reconnect: {', '.join(until)}. Stop them, or remove them from the load balancer."
        )
    # Rounded up to the minute, because the time is an upper bound.
    members = ", ".join(
        f"{name} (until {format_time(datetime.fromtimestamp(end + 59, UTC))} at the latest)"
        for name, end in until.items()
    )
    return f"Saved, but these unreachable nodes may still apply the old permissions: {members}"
