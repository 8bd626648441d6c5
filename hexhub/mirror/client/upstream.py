"""HTTP client for the upstream, with a connection limit, timeouts, retries and circuit breakers.

Client and `.netrc` credentials are never sent. The configured upstream key is sent only to the
repository's origin. A response is buffered in memory or in a spool file until the caller's `take`
callback has verified it. The lists have their own circuit breaker.
"""

from __future__ import annotations

import asyncio
from collections import Counter, deque
from collections.abc import Awaitable, Callable
from contextlib import (
    AbstractAsyncContextManager,
    AbstractContextManager,
    AsyncExitStack,
    ExitStack,
    nullcontext,
    suppress,
)
from datetime import datetime
from functools import partial
from typing import Any, TypeVar, get_args

from aiohttp import ClientConnectorError, ClientError, ClientResponse
from yarl import URL

from hexhub.clock import Clock
from hexhub.errors import (
    BadUpstreamResponse,
    NotFound,
    ReportedSignatureFailure,
    TooLarge,
    Unavailable,
    Unreachable,
)
from hexhub.formats.repository.key_chain import ChainError, Check
from hexhub.formats.repository.resource_path import KEY_LISTS
from hexhub.health.member_health import Watch, unwatched
from hexhub.mirror.client import hub_wait, refusal_messages, response_info, retries
from hexhub.mirror.client.circuit import Circuit
from hexhub.mirror.client.connection_slots import ConnectionSlots, Lane, Slot
from hexhub.mirror.client.latency import Latency
from hexhub.mirror.client.progress import Progress
from hexhub.mirror.client.response_body import SMALL, Fetched, receive
from hexhub.mirror.client.response_info import HUB_HEADER, RELAY_HEADER, ResponseInfo
from hexhub.mirror.client.retries import Retryable
from hexhub.mirror.client.settings import Site, UpstreamSettings
from hexhub.mirror.client.site_circuit import SiteCircuit
from hexhub.mirror.client.time_limits import TimeLimits
from hexhub.runtime.outbound import http_client
from hexhub.runtime.telemetry import tracing
from hexhub.schema import PUBLIC
from hexhub.storage.spool import Spool

T = TypeVar("T")

PROBE_TIMEOUT_S = 4.0
PROBE_PATHS: dict[Site, str] = {"repo": "public_key", "api": "", "builds": "public_key"}
"""An upstream hub responds to these without its own upstream. A 404 is a response too."""
PROBED_FILES = 3
"""One refusal proves nothing: the upstream may have deleted that file."""
REDIRECTS_MAX = 3
READ_AHEAD_PAUSE_S = 3600.0
"""After a 429, the remaining rate limit belongs to clients."""
GONE = frozenset({403, 404, 410})
"""Object stores return 403 for a key that does not exist."""
DELETION_CHECK_S = 6.0
"""With the waits for an entry and the lists, it is below mix's timeout."""
_REQUEST_ERRORS = (
    ClientError,
    OSError,
    ValueError,
    http_client.NotAllowed,
    http_client.TooManyRedirects,
)

KEY_UNKNOWN = "the upstream's public key is not set, so its files cannot be verified"
KEY_COMMAND = "hexhub mirror key SHA256:…"
"""The command that fetches and pins the key, given the fingerprint from the upstream's operator."""


class AccessDenied(NotFound):
    """A 403: a missing file in an object store, or a refusal by the upstream or a web filter."""

    status = 403

    def __init__(self, *, upstream_message: str = "") -> None:
        super().__init__()
        self.upstream_message = upstream_message


class KeyRejected(BadUpstreamResponse):
    """A 401 or 402: the key is missing or wrong, or the license has expired."""

    def __init__(self, message: str, status: int, upstream_message: str = "") -> None:
        super().__init__(message)
        self.upstream_message = upstream_message
        self.status = status


class _TooManyLarge(Exception):
    """A large archive was abandoned, to leave its connection to the small ones."""


class Upstream:
    def __init__(
        self,
        settings: UpstreamSettings,
        spool: Spool,
        clock: Clock,
        *,
        watch: Watch = unwatched,
        on_rate_limit: Callable[[], None] = lambda: None,
        on_slow_progress: Callable[[bool], None] = lambda is_awaited: None,
    ) -> None:
        now, self._clock = clock.now, clock
        self.settings = settings
        self.circuits: dict[Site, SiteCircuit] = {
            site: SiteCircuit(now, partial(self._send_probe, site)) for site in get_args(Site)
        }
        """One per site, so that the API's rate limit cannot stop downloads."""
        self.circuit = self.circuits["repo"]
        """The breaker that health checks and metrics report."""
        self.list_circuit = SiteCircuit(now, partial(self._send_probe, "repo"))
        """For `names` and `versions`, so that failing polls cannot stop downloads either."""
        self.installer_circuit = SiteCircuit(now, partial(self._send_probe, "repo"))
        """For the repository's `installs/`, which hex.pm redirects to the host of its builds."""
        self._read_ahead_circuits = {
            name: Circuit(now, single_probe=False) for name in (*get_args(Site), "installers")
        }
        self._read_ahead_resumes_at = 0.0
        self._on_rate_limit = on_rate_limit
        self._latencies: dict[Site, Latency] = {site: Latency(now) for site in get_args(Site)}
        self.results: Counter[str] = Counter()
        """Requests by outcome: `ok`, `not_modified`, `missing`, `failed`, `wrong`."""
        self.valid_responses = 0
        """The repository files that passed verification or were unchanged."""
        self.valid_at: datetime | None = None
        """The time of the latest one."""
        self.valid_entries = 0
        """Those of them that are a package's registry entry."""
        self.failed_tarballs: deque[str] = deque(maxlen=PROBED_FILES)
        """The latest paths that failed since a tarball last arrived."""
        self.has_sent_hub_header = False
        self.has_sent_relay_header = False
        self.watch = watch
        self.spool = spool
        self._refusals = refusal_messages.RefusalLog(settings.name, clock)
        self._slots = ConnectionSlots(settings.connections)
        self.queue = self._slots.queue
        self.limits = TimeLimits(lambda: self.settings, clock.timings, on_slow_progress)
        self._client = http_client.Client(
            user_agent=settings.user_agent,
            time_s=settings.timeout_s,
            at_once=0,  # `_slots` is the limit; queueing must not count as connect time
            ca_file=settings.ca_file,
            allowed=settings.allowed,
        )

    async def __aenter__(self) -> Upstream:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    @property
    def name(self) -> str:
        """The name that identifies this upstream."""
        return self.settings.name

    @property
    def last_answer(self) -> datetime | None:
        """When the repository last responded to a client's request, a poll or a background download."""
        circuits = (self.circuit, self.list_circuit, self._read_ahead_circuits["repo"])
        return max(filter(None, (each.last_answer for each in circuits)), default=None)

    def adjust(self, settings: UpstreamSettings) -> None:
        """Apply new settings. Requests in progress finish with the old ones."""
        self._slots.resize(settings.connections)
        self.settings = settings

    def is_slow(self, site: Site) -> bool:
        """Whether a site's latest requests took more than half of `wait_s`."""
        return self._latencies[site].slow

    def background_obstacle(self, *, is_fill: bool = False) -> str | None:
        """Return why the upstream or the link cannot take requests that no client awaits."""
        if self.settings.offline:
            return "the mirror is offline or paused"
        if self._clock.monotonic() < self._read_ahead_resumes_at:
            return "the upstream returned 429 in the last hour"
        if self.circuit.state != "closed" or self._read_ahead_circuits["repo"].state == "open":
            return "requests to the upstream fail"
        # The fill may saturate the link, which must not suspend read-ahead either.
        is_busy = self.limits.is_client_slow if self.settings.complete else self.limits.is_link_busy
        # The fill's few connections protect clients, and a slow upstream can stay slow for good.
        if is_busy or (self.is_slow("repo") and not is_fill):
            return "the upstream or its link is slow"
        return None

    def spare_connection(self, lane: Lane, priority: int) -> AbstractAsyncContextManager[Slot]:
        """Hold a background connection. Its fetch starts afterwards, so no client joins a queue."""
        return self._slots.hold(lane, priority)

    def pause_read_ahead(self) -> None:
        """React to a 429 for this node or another member."""
        self._read_ahead_resumes_at = self._clock.monotonic() + READ_AHEAD_PAUSE_S

    def measure(self, site: Site, path: str) -> AbstractContextManager[Callable[[], None]]:
        """Time a request for `is_slow`. Call the yielded function when it has a response."""
        latency = self._latencies[_served_by(site, path)]
        threshold_s = max(self.settings.wait_s / 2, self._clock.timings.slow_upstream_min_s)
        return latency.measure(threshold_s, is_list=_is_list(site, path))

    async def fetch(
        self,
        site: Site,
        path: str,
        take: Callable[[Fetched], Awaitable[T]],
        *,
        size_max: int,
        etag: str | None = None,
        accept: str | None = None,
        urgent: bool = True,
        unchanged: Callable[[ResponseInfo], Awaitable[T | None]] | None = None,
        progress: Progress | None = None,
        is_read_ahead: bool = False,
    ) -> T | None:
        """Fetch a file and return `take(body)`, or `unchanged(info)` if it still matches `etag`.

        A request that is not `urgent` waits while urgent ones need the connections. An archive has
        a `progress`, and outlasts the default timeout for as long as it advances. Read-ahead
        holds a `spare_connection`, makes one attempt, has its own circuit breakers, and does not
        affect `is_slow`.
        Raises NotFound, Unreachable, BadUpstreamResponse, and any error from `take`.
        """
        if self.settings.offline:
            why = "an administrator paused it" if self.settings.paused else "OFFLINE=true"
            raise Unreachable(f"the mirror is in offline mode ({why})", 3600)
        if self.settings.key_unknown:
            raise Unreachable(f"{KEY_UNKNOWN}: {KEY_COMMAND}", 3600)
        headers = {"Accept": accept} if accept else {}
        if etag is not None:
            headers["If-None-Match"] = etag

        lane: Lane = "archive" if progress else "urgent" if urgent else "background"

        async def send() -> T | None:
            nonlocal lane
            if progress is not None and not is_read_ahead and self._slots.is_full(lane):
                progress.follow(self.limits.archives)
            async with AsyncExitStack() as stack:
                try:
                    async with nullcontext() if is_read_ahead else self._slots.hold(lane) as slot:
                        fetched = await self._tracked_request(
                            site, path, stack, size_max, headers, progress, slot
                        )
                except _TooManyLarge:
                    lane = "large archive"
                    return await send()
                if isinstance(fetched, ResponseInfo):
                    result = await unchanged(fetched) if unchanged else None
                else:
                    result = await self._consume(fetched, take)
            if site == "repo":
                self.valid_responses, self.valid_at = self.valid_responses + 1, self._clock.now()
                self.valid_entries += path.startswith("packages/")
            return result

        if is_read_ahead:
            return await self._send_once(site, path, send)
        try:
            return await retries.retry(send, self.settings, self._clock)
        except Retryable as failed:
            circuit = self._circuit(site, path)
            raise circuit.give_up_on(path, failed, self.settings.retry_delay_s) from None

    async def _send_once(self, site: Site, path: str, send: Callable[[], Awaitable[T]]) -> T:
        """A firewall may block only one site, so an error names its host."""
        circuit = self._read_ahead_circuits["installers" if _is_installer(site, path) else site]
        if circuit.state == "open":
            raise Unreachable(str(circuit.last_error))
        try:
            with circuit.guard():
                return await send()
        except Retryable as failed:
            host = URL(self.settings.urls[site], encoded=True).host_port_subcomponent
            error = circuit.give_up(failed.redirected_to or str(host), failed, 0)
            circuit.last_error = str(error)
            raise error from None

    def _count_large(self, slot: Slot, count: Callable[[int], None], size: int) -> None:
        """Slow archives can hold their connections for many minutes, so they must not take all."""
        count(size)
        if not self._slots.move(slot, "large archive") and self.limits.is_receiving:
            raise _TooManyLarge

    def _open(
        self, method: str, site: Site, path: str, etag: str | None = None
    ) -> AbstractAsyncContextManager[ClientResponse]:
        """Send one request, which is not retried and affects no circuit breaker."""
        url = URL(f"{self.settings.urls[site]}/{path}", encoded=True)
        headers = self.settings.credentials(site) | ({"If-None-Match": etag} if etag else {})
        return self._send(method, url, headers)

    def _send(
        self, method: str, url: URL, headers: dict[str, str], **options: Any
    ) -> AbstractAsyncContextManager[ClientResponse]:
        key = self.settings.organization_key if "Authorization" in headers else None
        send = partial(key.open, self._client) if key else self._client.open
        return send(method, url, headers=headers, redirects=REDIRECTS_MAX, **options)

    async def find_key_owner_type(self) -> str | None:
        """Return the type of the account that owns a hex.pm organization's key, if it is known."""
        key = self.settings.organization_key
        return await key.find_owner_type(self._client) if key else None

    def _credential_of(self, response: ClientResponse) -> str | None:
        """The key or the token that a refusal may quote."""
        return response.request_info.headers.get("Authorization", self.settings.auth_key)

    def _circuit(self, site: Site, path: str) -> SiteCircuit:
        if _is_installer(site, path):
            return self.installer_circuit
        return self.list_circuit if _is_list(site, path) else self.circuits[site]

    async def probe(self) -> None:
        """Close the circuit breaker of each site that responds again, without waiting for a client.

        After a slow list, this also tests whether the rest of the repository is slow.
        """
        await asyncio.gather(
            self._probe("repo", self.list_circuit),
            self._probe("repo", self.installer_circuit),
            *(self._probe(*each) for each in self.circuits.items()),
        )

    async def _probe(self, site: Site, circuit: SiteCircuit) -> None:
        latency = self._latencies[site]
        is_doubted = latency.needs_probe and circuit is self.circuit and circuit.state == "closed"
        if self.settings.offline or not (circuit.needs_probe or is_doubted):
            return
        latency.needs_probe = False
        failed = await self._send_probe(site)
        if failed is None:
            circuit.succeeded()
        elif failed.after_s is not None:
            circuit.open(str(failed), failed.after_s)

    async def _send_probe(self, site: Site) -> Retryable | None:
        """Return None if a site responds, or else its failure."""
        try:
            await self._request_probe(site)
        except TimeoutError as error:
            return self.limits.classify(error)
        except Retryable as failed:
            return failed
        return None

    async def _request_probe(self, site: Site) -> None:
        with suppress(NotFound, BadUpstreamResponse):  # the upstream responded
            async with asyncio.timeout(PROBE_TIMEOUT_S), AsyncExitStack() as stack:
                await self._request(site, PROBE_PATHS[site], stack, SMALL, {})

    async def probe_access(self, known_path: str | None, etag: str | None) -> str:
        """Request a file that needs the key, without downloading it. Return the problem, if any.

        Without a known file it requests `names`, which only hex.pm is known to have.
        """
        try:
            async with asyncio.timeout(PROBE_TIMEOUT_S if self.limits.is_receiving else None):
                return await self._request_known_file(known_path, etag)
        except TimeoutError:
            if not self.limits.is_receiving:
                raise
            return ""  # the archive that delays this request proves the access
        except ClientConnectorError as error:
            return str(Retryable.from_error(error))

    async def _request_known_file(self, known_path: str | None, etag: str | None) -> str:
        path = known_path or "names"
        if self.circuit.is_paused or self.list_circuit.is_paused:
            return "the upstream has requested a pause (Retry-After)"
        async with self._open("GET", "repo", path, etag) as reply:
            status = reply.status
            message = self._refusals.record(status, reply.headers, self._credential_of(reply))
            is_page = status == 200 and reply.content_type == "text/html"
            if is_page and (await reply.content.read(64)).lstrip().startswith(b"<"):
                return f"a web page was returned for /{path}, probably by a proxy or web filter"
        is_listless = status in GONE if self.name == PUBLIC else status < 500
        host = URL(self.settings.urls["repo"], encoded=True).host
        is_known = known_path or (self.name == PUBLIC and host == "repo.hex.pm")
        if status in (200, 304) or (is_listless and not is_known):
            return ""
        return f"the upstream returned {refusal_messages.describe(status, message)} for /{path}"

    async def has_deleted(self, path: str) -> bool:
        """Whether the repository refuses a file, unless it refuses everything, like a web filter."""

        async def refuses(file: str) -> bool:
            async with self._open("GET", "repo", file) as reply:
                return reply.status in GONE

        is_refused = False
        if not self.settings.offline and self.circuit.state == "closed":
            with suppress(*_REQUEST_ERRORS):
                async with asyncio.timeout(DELETION_CHECK_S), self._slots.hold("urgent"):
                    is_refused = await refuses(path)
                    return is_refused and not await refuses("names")
        return is_refused

    async def probe_public_key(self) -> Fetched:
        """Request the repository's public key once, with the timeout of a probe.

        No download needs this file, so its failure does not count toward a circuit breaker.
        Raises NotFound, Unreachable, BadUpstreamResponse.
        """
        if self.settings.offline or self.settings.key_unknown or self.circuit.state != "closed":
            raise Unreachable("upstream requests are suspended")
        try:
            async with asyncio.timeout(PROBE_TIMEOUT_S), AsyncExitStack() as stack:
                key = await self._request("repo", "public_key", stack, SMALL, {})
                assert isinstance(key, Fetched)  # the request has no ETag
                return Fetched.small(key.read(), key.etag, key.content_type)
        except (TimeoutError, Retryable):
            raise Unreachable("the upstream's public key is unavailable") from None

    async def fetch_key_list(self, path: str) -> bytes:
        """Download a key list. Raises Unreachable, or ChainError if the upstream refuses it.

        A response waits for this, so it needs no connection slot, and affects no circuit breaker.
        """
        is_failing = self.circuit.state == "open" or self.list_circuit.is_paused
        if self.settings.offline or self.settings.key_unknown or is_failing:
            raise Unreachable(f"{path}: upstream requests are suspended")

        async def send() -> bytes:
            async with asyncio.timeout(self.settings.timeout_s), AsyncExitStack() as stack:
                fetched = await self._request("repo", path, stack, SMALL, {}, is_timed=False)
                assert isinstance(fetched, Fetched)  # the request has no ETag
                return fetched.read()

        try:
            return await retries.retry(send, self.settings, self._clock)
        except (Retryable, TimeoutError, Unavailable) as error:
            raise Unreachable(f"{path} is unavailable: {str(error) or 'timeout'}") from None
        except (NotFound, KeyRejected) as error:
            problem = f"the upstream returned status {getattr(error, 'status', 404)} for {path}"
        except BadUpstreamResponse as error:
            problem = f"{path}: {error}"
        raise ChainError(Check.KEY_LIST_UNAVAILABLE, problem)

    async def _consume(self, fetched: Fetched, take: Callable[[Fetched], Awaitable[T]]) -> T:
        try:
            return await take(fetched)
        except BadUpstreamResponse:
            self.results["wrong"] += 1
            raise

    async def _tracked_request(
        self,
        site: Site,
        path: str,
        stack: AsyncExitStack,
        size_max: int,
        headers: dict[str, str],
        progress: Progress | None,
        slot: Slot | None,
    ) -> Fetched | ResponseInfo:
        """Send a request, count its result and report it to the circuit breaker.

        Returns the response body, valid until the stack closes, or the properties of a 304.
        Read-ahead has no `slot`.
        """
        is_read_ahead = slot is None

        async def request() -> Fetched | ResponseInfo:
            with (
                tracing.span(f"upstream {site}", tracing.CLIENT, {"url.path": path}),
                ExitStack() as watching,
            ):
                suspect = watching.enter_context(unwatched() if is_read_ahead else self.watch())
                traced = headers | tracing.external_context_headers()
                limits = self.limits.apply(_served_by(site, path), progress, watching.close)
                try:
                    # Once an archive advances, only its failure is suspicious.
                    async with limits as count:
                        reply = await self._request(
                            site,
                            path,
                            stack,
                            size_max,
                            traced,
                            count,
                            slot,
                            is_timed=not is_read_ahead,
                        )
                except (Retryable, BadUpstreamResponse):
                    suspect()
                    self._record_tarball(path, has_failed=True)
                    raise
                except NotFound as error:  # only a probe distinguishes a block from a missing file
                    is_refusal = isinstance(error, AccessDenied) or "If-None-Match" in headers
                    if is_refusal and site == "repo":
                        suspect()
                    if isinstance(error, AccessDenied) and not error.upstream_message:
                        self._record_tarball(path, has_failed=True)
                    raise
                if is_page := isinstance(reply, Fetched) and reply.content_type == "text/html":
                    suspect()  # a web filter's page
                self._record_tarball(path, has_failed=is_page)
                return reply

        try:
            circuit = self._circuit(site, path)
            result = await (request() if is_read_ahead else circuit.send(path, request))
        except Retryable:
            self.results["failed"] += 1
            raise
        except (NotFound, BadUpstreamResponse) as error:
            self.results["missing" if isinstance(error, NotFound) else "wrong"] += 1
            raise
        self.results["ok" if isinstance(result, Fetched) else "not_modified"] += 1
        return result

    def _record_tarball(self, path: str, *, has_failed: bool) -> None:
        if not path.startswith("tarballs/"):
            return
        if not has_failed:
            self.failed_tarballs.clear()
        elif path not in self.failed_tarballs:
            self.failed_tarballs.append(path)

    async def _request(
        self,
        site: Site,
        path: str,
        stack: AsyncExitStack,
        size_max: int,
        headers: dict[str, str],
        count: Callable[[int], None] | None = None,
        slot: Slot | None = None,
        *,
        is_timed: bool = True,
    ) -> Fetched | ResponseInfo:
        """The caller limits the total time. `count` receives the size of each piece of an archive."""
        base, credentials = self.settings.urls[site], self.settings.credentials(site)
        if path in KEY_LISTS and self.name != PUBLIC:  # an organization's key is not for its server
            base, credentials = self.settings.root_url, {}
        url, redirects = URL(f"{base}/{path}", encoded=True), list[URL]()
        request = self._send(
            "GET",
            url,
            headers | credentials,
            on_redirect=redirects.append,
            timeout=self.limits.socket_timeouts(is_archive=count is not None),
        )
        waiting = hub_wait.count_as_progress(
            count if self.has_sent_hub_header or self.settings.has_hub_url else None,
            partial(self._request_probe, site),
            self._clock.timings,
        )
        timing = self.measure(site, path) if is_timed else nullcontext(lambda: None)
        try:
            with timing as responded, waiting as end_wait:
                async with request as response:
                    responded()
                    end_wait(response.status)
                    self.has_sent_hub_header |= HUB_HEADER in response.headers
                    self.has_sent_relay_header |= RELAY_HEADER in response.headers
                    info = response_info.describe(response.headers)
                    if response.status == 304 and "If-None-Match" in headers:
                        return info
                    if response.status == 429 and site == "repo":
                        self.pause_read_ahead()
                        self._on_rate_limit()
                    self._check(response)
                    if count and slot and not 0 < (response.content_length or 0) <= SMALL:
                        count = partial(self._count_large, slot, count)
                    return await receive(response, info, self.spool, stack, size_max, count)
        except TooLarge:
            raise BadUpstreamResponse(f"the upstream sent more than {size_max} bytes") from None
        except http_client.TooManyRedirects:
            raise BadUpstreamResponse("the upstream sent too many redirects") from None
        except (ClientError, TimeoutError) as error:
            failed = self.limits.classify(error)
            failed.redirected_to = redirects[-1].host_port_subcomponent if redirects else None
            raise failed from None
        except http_client.NotAllowed as error:
            raise BadUpstreamResponse(
                f"the upstream's URL or redirect is invalid: {error}"
            ) from None
        except ValueError:
            raise BadUpstreamResponse("the upstream's URL or redirect is invalid") from None

    def _check(self, response: ClientResponse) -> None:
        """Raise unless the response is complete and successful."""
        status = response.status
        if status == 200:
            return
        message = self._refusals.record(status, response.headers, self._credential_of(response))
        if status in GONE:
            raise AccessDenied(upstream_message=message) if status == 403 else NotFound
        if status in (401, 402) and self.name != PUBLIC:
            advice = "an administrator must check its license and key (hexhub doctor)"
            raise KeyRejected(
                f"the upstream {self.name} refused the request: {advice}", status, message
            )
        if status == 401:
            given = "rejected" if self.settings.auth_key else "requires authentication: set"
            raise KeyRejected(f"the upstream {given} UPSTREAM_AUTH_KEY", status, message)
        if response_info.FAILURE_HEADER in response.headers:
            raise ReportedSignatureFailure
        retries.check_status(response, self._clock)
        raise BadUpstreamResponse(f"the upstream returned status {status}")

    async def close(self) -> None:
        """Close the outbound HTTP connections."""
        await self._client.close()


def _is_installer(site: Site, path: str) -> bool:
    return site == "repo" and path.startswith("installs/")


def _served_by(site: Site, path: str) -> Site:
    """The delays of an installer are those of the builds host, to which hex.pm redirects it."""
    return "builds" if _is_installer(site, path) else site


def _is_list(site: Site, path: str) -> bool:
    return site == "repo" and path in ("names", "versions")
