"""Sends requests to allowed sources, without credentials, and checks every redirect."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Mapping
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING

from aiohttp import ClientError, ClientResponse, ClientTimeout
from yarl import URL

from hexhub import __version__
from hexhub.clock import Clock
from hexhub.domain.operations import sources
from hexhub.errors import BadUpstreamResponse, Malformed, NotFound, Unreachable
from hexhub.formats.network import outbound_url
from hexhub.mirror.client import retries
from hexhub.mirror.client.circuit import Circuit
from hexhub.mirror.client.retries import Retryable
from hexhub.runtime.outbound import http_client
from hexhub.runtime.task_runner import describe

if TYPE_CHECKING:
    from cluster import Store
    from hexhub.mirror.settings_override import SettingsOverride

SIZE_MAX = 512 * 1024 * 1024
"""For one file, and for all packfiles of one repository."""
TIME_MAX_S = 600.0
TIMEOUT = ClientTimeout(total=TIME_MAX_S, sock_connect=10, sock_read=60)
REDIRECTS_MAX = 5
OWN_REQUEST_HEADER = "Hexhub-Own-Request"
NOT_PUBLIC = frozenset({401, 404, 410})


class OwnHub(BadUpstreamResponse):
    """A URL leads to this hub, whose routes may trust a request from its own address."""


class Refused(NotFound):
    """A 403. Forges hide private repositories with 401 or 404, so it may be a filter or a limit."""


class NeedsCredentials(NotFound):
    """A 401. GitHub and GitLab return it for a deleted repository too."""


def slots_per_host(count: int) -> defaultdict[str, asyncio.Semaphore]:
    """Return a semaphore for each host, so that a slow one cannot delay the others."""
    return defaultdict(lambda: asyncio.Semaphore(count))


class Origins:
    """`marker` identifies this hub's requests, so that it can refuse them under any host name."""

    def __init__(self, store: Store, settings: SettingsOverride, marker: str, clock: Clock) -> None:
        self._clock = clock
        self._circuits = defaultdict[str, Circuit](lambda: Circuit(clock.now, single_probe=False))
        self._store = store
        self._settings = settings
        # Some Git servers serve the protocol only to agents that start with `git/`.
        self.user_agent = f"git/2 HexHub/{__version__} (sources; {marker})"
        self.agent_suffix = f"{marker})"
        self._listed, self._public = (
            http_client.Client(
                user_agent=self.user_agent,
                time_s=TIME_MAX_S,
                at_once=0,
                ca_file=settings.effective.ca_file,
                allowed=allowed,
            )
            for allowed in (http_client.is_not_link_local, http_client.is_public)
        )

    def require_online(self) -> None:
        """Raise Unreachable while the mirror is offline or paused."""
        if self._settings.effective.offline:
            raise Unreachable("it is not cached, and the mirror is offline or paused", 3600)

    @asynccontextmanager
    async def open(
        self, url: str, headers: Mapping[str, str] | None = None, body: bytes | None = None
    ) -> AsyncIterator[ClientResponse]:
        """Yield a 200 response. Raises NotFound, Unreachable, BadUpstreamResponse.

        Only a URL below an allowed source may have a private address.
        """
        self.require_online()
        target, settings = URL(url, encoded=True), self._settings.effective
        circuit = self._circuits[str(target.origin())]
        async with AsyncExitStack() as stack:
            send = partial(self._send, stack, target, headers, body)
            try:
                # A host has many owners. Counting each attempt would let two failing files
                # suspend all of them.
                with circuit.guard():
                    response = await retries.retry(send, settings, self._clock)
            except Retryable as failed:
                raise circuit.give_up(str(target.host), failed, settings.retry_delay_s) from None
            try:
                yield response
            except (ClientError, TimeoutError) as error:
                raise Unreachable(f"{target.host} cannot be reached: {describe(error)}") from None

    async def _send(
        self,
        stack: AsyncExitStack,
        target: URL,
        headers: Mapping[str, str] | None,
        body: bytes | None,
    ) -> ClientResponse:
        """Follow the redirects, and return a response that is open until `stack` closes."""
        url, method = target, "GET" if body is None else "POST"
        try:
            for _ in range(REDIRECTS_MAX + 1):
                client = self._listed if self._is_listed(target) else self._public
                request = client.open(method, target, headers=headers, data=body, timeout=TIMEOUT)
                async with AsyncExitStack() as attempt:
                    response = await attempt.enter_async_context(request)
                    location = response.headers.get("Location")
                    if response.status not in http_client.REDIRECTS or location is None:
                        _check(response, target, self._clock)
                        stack.push_async_exit(attempt.pop_all())
                        return response
                following = http_client.redirect_target(target, location)
                if not following.host or following.port is None:
                    raise BadUpstreamResponse(f"{target.host} redirects to an invalid URL")
                if (target.scheme, following.scheme) == ("https", "http"):
                    raise BadUpstreamResponse(f"{target.host} redirects from HTTPS to HTTP")
                target = following
        except Retryable as failed:
            if failed.after_s is None or target.origin() == url.origin():
                raise
            # The rate limit of a redirect's target does not apply to the source's host.
            raise Unreachable(f"{target.host} cannot be reached: {failed}") from None
        except http_client.NotAllowed:
            raise _private_address(target) from None
        except (ClientError, TimeoutError) as error:
            if isinstance(error.__cause__, http_client.NotPublic):
                raise _private_address(target) from None
            if target.origin() != url.origin():
                # A firewall that blocks a download host must not suspend Git fetches.
                why = describe(error)
                raise Unreachable(f"{target.host} cannot be reached: {why}") from None
            raise Retryable.from_error(error) from None
        except ValueError:
            raise BadUpstreamResponse(f"{target.host} or the proxy has an invalid URL") from None
        raise BadUpstreamResponse(f"{url} has more than {REDIRECTS_MAX} redirects")

    def _is_listed(self, target: URL) -> bool:
        with suppress(Malformed), self._store.view() as view:
            url = outbound_url.parse(str(target).partition("?")[0])
            return (source := sources.find(view, url)) is not None and source.scheme == url.scheme
        return False

    async def leads_to_own_hub(self, url: str) -> bool:
        """Test a new source. False if it does not respond, since every request is checked too."""
        if self._settings.effective.offline:
            return False
        with suppress(ClientError, OSError, ValueError, http_client.NotAllowed):
            async with self._listed.open("HEAD", url, timeout=ClientTimeout(total=3)) as response:
                return OWN_REQUEST_HEADER in response.headers
        return False

    async def close(self) -> None:
        """Close the outbound connections."""
        await self._listed.close()
        await self._public.close()


def _private_address(target: URL) -> BadUpstreamResponse:
    return BadUpstreamResponse(
        f"{target.host} has a link-local address, or a private one outside the allowed sources. "
        f"An administrator can allow a private one: hexhub mirror source add {target.origin()}"
    )


def _check(response: ClientResponse, target: URL, clock: Clock) -> None:
    status = response.status
    if OWN_REQUEST_HEADER in response.headers:
        raise OwnHub(f"{target.host} is this hub, which cannot be a source")
    if status == 403:
        raise Refused(f"{target.host} returned status 403: it is not public, or the hub is blocked")
    if status in NOT_PUBLIC:
        kind = NeedsCredentials if status == 401 else NotFound
        raise kind(f"{target.host} returned status {status}: it is missing or not public")
    retries.check_status(response, clock)
    if status != 200:
        raise BadUpstreamResponse(f"{target.host} returned status {status}")
