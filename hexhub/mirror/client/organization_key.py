"""Authenticates requests for a hex.pm organization's repository with a key, or a token for it.

hex.pm documents only tokens there, but limits an organization's sessions to its seats. A key is
therefore exchanged only after the repository has refused it, and all requests share the token.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import AsyncIterator, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from typing import Annotated, Any

import msgspec
from aiohttp import ClientError, ClientResponse
from yarl import URL

from hexhub.clock import Clock
from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.runtime.outbound import http_client

HEXPM_REPOSITORY, HEXPM_API = "https://repo.hex.pm", "https://hex.pm/api"
EXCHANGE_INTERVAL_S = 60.0
"""The least time between two exchanges, so that a revoked key causes no flood of them."""
FAILURE_PAUSE_S, FAILURE_PAUSE_MAX_S = 5.0, 300.0
"""Requests share the error of a failed exchange for this time, or for the API's `Retry-After`."""
RENEW_BEFORE_S = 60.0
TIMEOUT_S = 10.0
REPLY_SIZE_MAX = 64 << 10
_JSON = {"Accept": "application/json"}


class _Token(msgspec.Struct):
    access_token: Annotated[str, msgspec.Meta(pattern=r"\A[!-~]+\Z")]
    expires_in: float = 1800.0


class ExchangeFailed(ClientError):
    """The key may be valid. The next exchange is possible in `after_s`."""

    def __init__(self, text: str, after_s: int, *, is_rate_limited: bool) -> None:
        super().__init__(text)
        self.after_s, self.is_rate_limited = after_s, is_rate_limited


def find_api(server: str, public_urls: Mapping[Any, str]) -> str | None:
    """Return the API that may receive a key for `server`: hex.pm's own, or one at the same origin."""
    if server == HEXPM_REPOSITORY:
        return HEXPM_API
    is_public = server == public_urls["repo"]
    is_same_origin = is_public and URL(public_urls["api"]).origin() == URL(server).origin()
    return public_urls["api"] if is_same_origin else None


class OrganizationKey:
    """A key for one organization, and its current token.

    `may_lack_exchange`: the server is not known to be hex.pm, and can refuse the POST in any way.
    """

    def __init__(
        self,
        api_url: str,
        organization: str,
        key: str,
        clock: Clock,
        *,
        may_lack_exchange: bool = False,
    ) -> None:
        self._api_url, self._organization, self._key = api_url, organization, key
        self._clock, self._monotonic = clock, clock.monotonic
        self._may_lack_exchange = may_lack_exchange
        self._token, self._valid_until, self._exchanged_at = "", -math.inf, -math.inf
        self._failure, self._paused_until = "", -math.inf
        self._exchanging = asyncio.Lock()

    def _authorization(self) -> str:
        return f"Bearer {self._token}" if self._monotonic() < self._valid_until else self._key

    @asynccontextmanager
    async def open(
        self,
        client: http_client.Client,
        method: str,
        url: URL,
        *,
        headers: Mapping[str, str],
        **options: Any,
    ) -> AsyncIterator[ClientResponse]:
        """Like `client.open`. After a 401, the request is repeated once, with a new token."""
        for may_repeat in (True, False):
            sent = self._authorization()
            authorized = {**headers, "Authorization": sent}
            async with client.open(method, url, headers=authorized, **options) as response:
                if not (response.status == 401 and may_repeat and await self._renew(client, sent)):
                    yield response
                    return

    async def _renew(self, client: http_client.Client, refused: str) -> bool:
        """Return whether there is another credential than `refused`."""
        async with self._exchanging:
            is_due = self._monotonic() - self._exchanged_at >= EXCHANGE_INTERVAL_S
            if self._authorization() == refused and is_due:
                token = await self._exchange(client)
                self._exchanged_at, self._valid_until = self._monotonic(), -math.inf
                if token is not None:
                    lifetime_s = max(token.expires_in - RENEW_BEFORE_S, EXCHANGE_INTERVAL_S)
                    self._token = token.access_token
                    self._valid_until = self._exchanged_at + lifetime_s
            return self._authorization() != refused

    async def _exchange(self, client: http_client.Client) -> _Token | None:
        """Return None if the API refuses the key. Any other failure raises ExchangeFailed."""
        if self._monotonic() >= self._paused_until:
            pause_s = None
            try:
                async with asyncio.timeout(TIMEOUT_S), self._post_key(client) as reply:
                    pause_s = http_client.retry_after_s(reply, self._clock.now())
                    return await self._read_token(reply)
            except (ClientError, OSError) as error:
                self._failure = str(error) or "timeout"
            self._paused_until = self._monotonic() + min(
                pause_s or FAILURE_PAUSE_S, FAILURE_PAUSE_MAX_S
            )
        raise ExchangeFailed(
            f"cannot exchange the key at {URL(self._api_url).origin()} ({self._failure})",
            math.ceil(self._paused_until - self._monotonic()),
            is_rate_limited=self._failure == "status 429",
        )

    def _post_key(self, client: http_client.Client) -> AbstractAsyncContextManager[ClientResponse]:
        form = {
            "grant_type": "client_credentials",
            "client_secret": self._key,
            "scope": f"repository:{self._organization}",
            "name": "HexHub",
        }
        return client.open("POST", f"{self._api_url}/oauth/token", headers=_JSON, data=form)

    async def _read_token(self, reply: ClientResponse) -> _Token | None:
        status = reply.status
        if status == 200:
            with suppress(http_client.TooLarge, *DECODE_ERRORS):
                body = await http_client.read(reply, REPLY_SIZE_MAX)
                return msgspec.json.decode(body, type=_Token)
        # In front of hex.pm, a proxy's 403 or page says nothing about the key.
        is_transient = status in (408, 429) or (status >= 500 and status != 501)
        if status in (400, 401, 404) or (self._may_lack_exchange and not is_transient):
            return None
        raise ClientError("the response has no token" if status == 200 else f"status {status}")

    async def find_owner_type(self, client: http_client.Client) -> str | None:
        """Return `user` or `organization`, or None if the API does not report the key's owner."""
        url = URL(f"{self._api_url}/auth") % {
            "domain": "repository",
            "resource": self._organization,
        }
        headers = _JSON | {"Authorization": self._key}
        with suppress(
            ClientError,
            OSError,
            LookupError,
            TypeError,
            http_client.NotAllowed,
            http_client.TooLarge,
            *DECODE_ERRORS,
        ):
            async with asyncio.timeout(TIMEOUT_S / 2):
                _, body = await client.get(url, REPLY_SIZE_MAX, headers=headers)
            return str(msgspec.json.decode(body)["key"]["owner"]["type"])
        return None
