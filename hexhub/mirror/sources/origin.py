"""Sends requests to allowed sources, without credentials, and checks every redirect."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING

from aiohttp import ClientError, ClientResponse, ClientTimeout
from yarl import URL

from hexhub import __version__, outbound
from hexhub.domain.operations import sources
from hexhub.errors import BadUpstreamResponse, Malformed, NotFound, Unreachable
from hexhub.formats import outbound_url
from hexhub.task_runner import describe

if TYPE_CHECKING:
    from cluster import Store
    from hexhub.mirror.settings_override import SettingsOverride

SIZE_MAX = 512 * 1024 * 1024
"""For one file, and for all packfiles of one repository."""
TIME_MAX_S = 600.0
TIMEOUT = ClientTimeout(total=TIME_MAX_S, sock_connect=10, sock_read=60)
REDIRECTS_MAX = 5
OWN_REQUEST_HEADER = "Hexhub-Own-Request"
NOT_PUBLIC = frozenset({401, 403, 404, 410})


class OwnHub(BadUpstreamResponse):
    """A URL leads to this hub, whose routes may trust a request from its own address."""


class Origins:
    """`marker` identifies this hub's requests, so that it can refuse them under any host name."""

    def __init__(self, store: Store, settings: SettingsOverride, marker: str) -> None:
        self._store = store
        self._settings = settings
        # Some Git servers serve the protocol only to agents that start with `git/`.
        self.user_agent = f"git/2 HexHub/{__version__} (sources; {marker})"
        self.agent_suffix = f"{marker})"
        self._listed, self._public = (
            outbound.Client(
                user_agent=self.user_agent,
                time_s=TIME_MAX_S,
                at_once=0,
                ca_file=settings.effective.ca_file,
                allowed=allowed,
            )
            for allowed in (outbound.is_not_link_local, outbound.is_public)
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
        target, method = URL(url, encoded=True), "GET" if body is None else "POST"
        try:
            for _ in range(REDIRECTS_MAX + 1):
                client = self._listed if self._is_listed(target) else self._public
                request = client.open(method, target, headers=headers, data=body, timeout=TIMEOUT)
                async with request as response:
                    location = response.headers.get("Location")
                    if response.status not in outbound.REDIRECTS or location is None:
                        _check(response, target)
                        yield response
                        return
                following = outbound.redirect_target(target, location)
                if not following.host or following.port is None:
                    raise BadUpstreamResponse(f"{target.host} redirects to an invalid URL")
                if (target.scheme, following.scheme) == ("https", "http"):
                    raise BadUpstreamResponse(f"{target.host} redirects from HTTPS to HTTP")
                target = following
        except outbound.NotAllowed:
            raise _private_address(target) from None
        except (ClientError, TimeoutError) as error:
            if isinstance(error.__cause__, outbound.NotPublic):
                raise _private_address(target) from None
            raise Unreachable(f"{target.host} cannot be reached: {describe(error)}") from None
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
        with suppress(ClientError, OSError, ValueError, outbound.NotAllowed):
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


def _check(response: ClientResponse, target: URL) -> None:
    status = response.status
    if OWN_REQUEST_HEADER in response.headers:
        raise OwnHub(f"{target.host} is this hub, which cannot be a source")
    if status in NOT_PUBLIC:
        raise NotFound(f"{target.host} returned status {status}: it is missing or not public")
    if status == 429 or status >= 500:
        raise Unreachable(f"{target.host} returned status {status}")
    if status != 200:
        raise BadUpstreamResponse(f"{target.host} returned status {status}")
