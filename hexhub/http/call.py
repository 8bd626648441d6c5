"""Call: one request and its state."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING

from aiohttp.web import BaseRequest, StreamResponse

from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.core.actors import NOBODY, Actor
from hexhub.domain.core.audit import Origin
from hexhub.domain.rules.release_rules import Blocked
from hexhub.formats.network import ip_addresses
from hexhub.schema import Session

if TYPE_CHECKING:
    from hexhub.formats.repository.download_events import DownloadedRelease
    from hexhub.http.response_cache.cache import Grant
    from hexhub.http.response_cache.terms import CacheTerms
    from hexhub.http.routes import Route
    from hexhub.hub import Hub
    from hexhub.monitoring.metrics.page import Metrics


@dataclass(slots=True)
class Call:
    """A request and the state collected while handling it.

    `path` has the parameters of the route, `query` the last value of each name in the query, `body`
    the fields of a parsed body. Parameters are taken from the path, then the body, then the query.
    """

    request: BaseRequest
    hub: Hub
    metrics: Metrics
    now: datetime
    route: Route
    path: Mapping[str, str]
    query: Mapping[str, str]
    body: Mapping[str, object]
    format: str = "json"
    actor: Actor = NOBODY
    unconfirmed: bool = False
    """Whether permissions may be stale because no leader is reachable."""
    headers: dict[str, str] = field(default_factory=dict)
    """Headers to add to the response, including an error response."""
    session: Session | None = None
    """The browser's session, on pages."""
    is_link_only: bool = False
    """Whether the SSO requirement blocks the browser's account, which may only sign in or link."""
    visitor: str | None = None
    """The per-browser secret to which CSRF tokens are bound."""
    cache_terms: CacheTerms | None = None
    """Set by a handler whose response may be cached."""
    cache_grant: Grant | None = None
    """Set after a permission check whose result may be cached for this credential."""
    ignores_credential: bool = False
    """Whether the response is the same for every `Authorization` header, valid or not."""
    sender: Actor = NOBODY
    """The owner of a valid key or token, even if the route ignores or refuses it.

    It is for the request log and the download history, and authorizes nothing.
    """
    rejected_key: str | None = None
    """`OWNER/NAME` of a known key that is not valid, for the request log only."""
    download: DownloadedRelease | None = None
    """The release that cache hits of this response add to the download history."""
    mirrored_package: str | None = None
    """The package whose upstream tarball the response has, for the daily totals."""
    was_read_ahead: bool = False
    """Whether this is the first request for that tarball, which therefore saves no traffic."""
    rate_limited: bool = False
    """Whether the route counts against rate limits."""
    _ip: str | None = None
    fault_page: StreamResponse | None = None
    """The page to show when this request fails with an unexpected error."""
    message: str | None = None
    """A text for Hex to print, sent as `x-hex-message`."""
    blocked_releases: Blocked | None = None
    """The upstream releases that rules omit from the response's registry entry."""
    refusal: str | None = None
    """Why an entry or a tarball was not served. Some clients receive a refusal with status 200."""

    def parameter(self, name: str) -> object:
        """A value from path, body or query, in this order; None when absent."""
        for source in (self.path, self.body, self.query):
            if name in source:
                return source[name]
        return None

    @property
    def viewer(self) -> Viewer:
        """The actor with the hub's read mode, as package lookups require."""
        return Viewer(self.actor, self.hub.anonymous)

    @property
    def origin(self) -> Origin:
        """The actor, IP address and user agent to record in the audit log."""
        return Origin(self.actor, self.ip, self.user_agent)

    @property
    def user_agent(self) -> str:
        """The User-Agent header. Invalid UTF-8 cannot be stored, and is replaced with `?`."""
        value = self.request.headers.get("User-Agent", "")
        return value.encode("utf-8", "replace").decode()

    @property
    def raw_path(self) -> str:
        """The path as the client encoded it, without the query."""
        return self.request.raw_path.partition("?")[0]

    @property
    def holds_nul(self) -> bool:
        """Whether the path or query contains a NUL byte, which no valid name does."""
        values = (*self.path.values(), *self.query, *self.query.values())
        return "\0" in "".join(values)

    @property
    def ip(self) -> str:
        """The client's IP address: the peer's, or the one that a trusted proxy reports."""
        if self._ip is None:
            self._ip = self.request.remote or ""
            if proxies := self.hub.limits.proxies:
                forwarded = self.request.headers.getall("X-Forwarded-For", [])
                self._ip = ip_addresses.client_ip_memoized(self._ip, ",".join(forwarded), proxies)
        return self._ip
