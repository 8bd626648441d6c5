"""Requests to the identity provider's token and userinfo endpoints."""

from __future__ import annotations

import base64
import contextlib
import re
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta
from email.utils import parsedate_to_datetime
from typing import Any
from urllib.parse import quote, urlencode

import msgspec
from aiohttp import ClientError

from hexhub.formats.decoding import DECODE_ERRORS
from hexhub.runtime.outbound.http_client import Client, NotAllowed, TooLarge, read
from hexhub.services.oidc.openid import Claims, Discovery, IssuerUnavailable
from hexhub.services.oidc.sso_client.values import (
    InvalidGrant,
    ProviderSettings,
    RequestRejected,
    SignInError,
)

RESPONSE_SIZE_MAX = 256 * 1024


class ClientRejected(SignInError):
    """The provider rejected the client's credentials, or its use of a grant."""


class ClientOrCodeRejected(ClientRejected):
    """An `unauthorized_client` error, which Gitea and Forgejo also return for an unknown code."""


class Endpoints:
    """Calls the provider's endpoints and tracks its clock skew."""

    def __init__(self, client: Client, now: Callable[[], datetime]) -> None:
        self._client = client
        self._now = now
        self.ahead: timedelta | None = None
        """How far the provider's clock was ahead of this node's in its last response."""
        self.on_login: Callable[[], None] = lambda: None
        """Called when the provider has accepted the client's credentials."""

    async def close(self) -> None:
        """Close the outbound HTTP connections."""
        await self._client.close()

    async def request_tokens(
        self, settings: ProviderSettings, found: Discovery, fields: Mapping[str, str]
    ) -> Mapping[str, Any]:
        """POST to the token endpoint and return the response.

        Raises SignInError, IssuerUnavailable.
        """
        if found.token_endpoint is None:
            raise IssuerUnavailable(f"{settings.issuer} advertises no token_endpoint")
        sent, headers = dict(fields), {"Accept": "application/json"}
        if settings.client_secret is None or found.secret_in_body:
            sent["client_id"] = settings.client_id
            if settings.client_secret is not None:
                sent["client_secret"] = settings.client_secret
        else:
            pair = f"{quote(settings.client_id, safe='')}:{quote(settings.client_secret, safe='')}"
            headers["Authorization"] = f"Basic {base64.b64encode(pair.encode()).decode()}"
        headers["Content-Type"] = "application/x-www-form-urlencoded"
        status, answer = await self._request(
            "POST", found.token_endpoint, headers, urlencode(sent).encode()
        )
        if status == 200:
            self.on_login()
            return answer
        error = answer.get("error")
        # Some providers send `invalid_grant` with 401, which otherwise means a rejected client.
        rejected = error in ("invalid_grant", "interaction_required", "login_required")
        if error in ("invalid_client", "unauthorized_client") or (status == 401 and not rejected):
            names_secret = re.search("(?i)secret|credential", str(answer.get("error_description")))
            is_certain = error == "invalid_client" or status == 401 or names_secret
            raise (ClientRejected if is_certain else ClientOrCodeRejected)(
                f"{settings.name} rejected this hub's client credentials. Contact an administrator.",
                "the provider rejected HEXHUB_OIDC_CLIENT_ID or HEXHUB_OIDC_CLIENT_SECRET",
            )
        if rejected and status < 500:
            raise InvalidGrant(
                "This sign-in has expired or was already used. Sign in again.",
                "the provider rejected the code or token (invalid_grant)",
            )
        if 400 <= status < 500 and status != 429:
            raise RequestRejected(
                f"{settings.name} rejected this sign-in. Contact an administrator.",
                f"{found.token_endpoint} returned {status} ({_safe_error_code(error)})",
            )
        raise IssuerUnavailable(
            f"{found.token_endpoint} returned {status} ({_safe_error_code(error)})"
        )

    async def userinfo(self, found: Discovery, access_token: object, subject: str) -> Claims | None:
        """Fetch the userinfo claims. Returns None on failure or a subject mismatch."""
        if found.userinfo_endpoint is None or not isinstance(access_token, str):
            return {}
        headers = {"Authorization": f"Bearer {access_token}", "Accept": "application/json"}
        try:
            status, answer = await self._request("GET", found.userinfo_endpoint, headers, None)
        except IssuerUnavailable:
            return None
        # A different subject would be another user's data (OpenID Connect Core §5.3.2).
        return dict(answer) if status == 200 and answer.get("sub") == subject else None

    async def _request(
        self, method: str, address: str, headers: Mapping[str, str], body: bytes | None
    ) -> tuple[int, Mapping[str, Any]]:
        """Return the status and JSON body (empty for a non-JSON error).

        Raises IssuerUnavailable.
        """
        try:
            async with self._client.open(method, address, headers=headers, data=body) as response:
                found = await read(response, RESPONSE_SIZE_MAX)
                status = response.status
                self._record_clock_skew(response.headers.get("Date"))
        except (ClientError, OSError, ValueError, NotAllowed, TooLarge) as error:
            raise IssuerUnavailable(f"{address} is unreachable: {type(error).__name__}") from error
        try:
            return status, msgspec.json.decode(found, type=dict[str, Any])
        except DECODE_ERRORS:
            if status == 200:
                raise IssuerUnavailable(f"{address} did not return a JSON object") from None
            return status, {}

    def _record_clock_skew(self, date: str | None) -> None:
        """Record the provider's clock skew from a response's Date header."""
        with contextlib.suppress(ValueError, TypeError, OverflowError):
            self.ahead = parsedate_to_datetime(date or "") - self._now()


def _safe_error_code(error: object) -> str:
    """Return the error code if it is safe to display and log."""
    short = isinstance(error, str) and error.isascii() and error.isprintable() and len(error) <= 64
    return str(error) if short else "no reason"
