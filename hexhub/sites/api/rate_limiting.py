"""Decides which rate limit an API request counts against.

Every CI job checks or exchanges a credential before it fetches, and a fleet of jobs shares one IP
address. Such a request is therefore counted only once its credential has been validated: a valid one
against its owner's `exchange` limit, and a failed one against the address.
"""

from __future__ import annotations

from hexhub.domain.auth import oauth_clients
from hexhub.domain.core.actors import Actor
from hexhub.errors import TooManyRequests
from hexhub.formats.configuration.rate_limits import EXCHANGE, FAILED_EXCHANGE
from hexhub.http import stale_permissions
from hexhub.http.call import Call
from hexhub.services.limits.rate_limits import RateLimitStatus

UNLIMITED = frozenset({"/api", "/api/oidc/audience", "/api/trusted-publishing/audience"})
"""Routes with a constant response."""
EXCHANGE_GRANTS = (oauth_clients.KEY, oauth_clients.TOKEN_EXCHANGE, oauth_clients.JWT_BEARER)


def is_exchange(call: Call) -> bool:
    """Whether this is a repository check, or exchanges an API key or a CI job's token."""
    if call.route.pattern == "/api/oauth/token":
        return call.parameter("grant_type") in EXCHANGE_GRANTS
    is_job = (call.route.method, call.route.pattern) == ("POST", "/api/trusted-publishing/token")
    return is_job or stale_permissions.is_repository_check(call)


def count_request(call: Call) -> None:
    """Count an ordinary request against its caller. Raises TooManyRequests."""
    if call.route.pattern not in UNLIMITED and not is_exchange(call):
        _count(call, _username(call.actor), call.actor.organization, call.route.group)


def count_exchange(call: Call, owner: Actor) -> None:
    """Count a valid API key against its owner. Raises TooManyRequests."""
    _count(call, _username(owner), owner.organization, EXCHANGE)


def count_job_exchange(call: Call, source: str) -> None:
    """Count a CI job's verified token against its source repository. Raises TooManyRequests."""
    _count(call, None, source, EXCHANGE)


def count_failed_exchange(call: Call) -> None:
    """Count a rejected exchange against the IP address. Raises TooManyRequests."""
    call.hub.limits.count(call.ip, None, None, call.now, group=FAILED_EXCHANGE)
    _count(call, None, None, call.route.group)


def require_address_allowance(call: Call) -> None:
    """Raise TooManyRequests if too many exchanges of the IP address have failed."""
    status = call.hub.limits.count(call.ip, None, None, call.now, group=FAILED_EXCHANGE, cost=0)
    if status is not None and status.remaining == 0:
        _set_headers(call, status)
        raise TooManyRequests(status.message, status.retry_after_s)


def _count(call: Call, user: str | None, organization: str | None, group: str) -> None:
    call.rate_limited = True
    status = call.hub.limits.count(call.ip, user, organization, call.now, group=group)
    if status is not None:
        _set_headers(call, status)
        if status.exceeded:
            raise TooManyRequests(status.message, status.retry_after_s)


def _set_headers(call: Call, status: RateLimitStatus) -> None:
    call.headers["X-RateLimit-Limit"] = str(status.limit)
    call.headers["X-RateLimit-Remaining"] = str(status.remaining)
    call.headers["X-RateLimit-Reset"] = str(status.reset)


def _username(actor: Actor) -> str | None:
    return actor.user.username if actor.user else None
