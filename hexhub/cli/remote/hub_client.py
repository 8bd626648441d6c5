"""Authenticates requests to a hub with HEXHUB_API_KEY or the stored login."""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from itertools import count

import click

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import AccessDenied, Failed
from hexhub.cli.common.transport import Request, Response
from hexhub.cli.remote import oauth
from hexhub.cli.remote.connection import Connection, is_replayable
from hexhub.cli.remote.credentials import CredentialFile

REFRESH_MARGIN_S = 120
ATTEMPTS_MAX = 3


def environment_key(variable: str = "HEXHUB_API_KEY") -> str | None:
    """Return the API key in an environment variable, if any. Raises Failed."""
    key = os.environ.get(variable, "").strip()
    if not (key.isascii() and key.isprintable()):
        raise Failed(
            f"{variable} contains invalid characters: set it to the key alone", ExitCode.USAGE
        )
    return key or None


class HubClient:
    """Sends authenticated requests for any path of one hub. It is thread-safe."""

    def __init__(
        self, url: str, *, api_key: str | None, ca_file: str | None, allow_http: bool
    ) -> None:
        self.url = url
        self.api_key = api_key
        self.credentials = CredentialFile(url)
        ca_file = os.path.abspath(ca_file) if ca_file else None
        if api_key is None and (login := self.credentials.read()):
            ca_file, allow_http = ca_file or login.ca_file, allow_http or login.allow_http
        self.connection = Connection(url, ca_file=ca_file, allow_http=allow_http)
        self._otp_header: dict[str, str] = {}

    @contextmanager
    def open(self, request: Request) -> Iterator[Response]:
        """Send a request. Raises Failed if the hub is unreachable or rejects the credentials.

        A request that was rejected with 401 was not executed, so it is safe to repeat with a new
        token or a two-factor authentication code.
        """
        rejected = None
        for attempt in count(1):
            secret = self.api_key or self._access_token(rejected)
            headers = {"Authorization": f"Bearer {secret}", **self._otp_header, **request.headers}
            with self.connection.open(replace(request, headers=headers)) as response:
                if response.status != 401:
                    yield response
                    return
                reason = str(response.failure()).rstrip(".")
            may_retry = attempt < ATTEMPTS_MAX and is_replayable(request)
            if "totp" in response.headers.get("www-authenticate", ""):
                if not (may_retry and sys.stdin.isatty()):
                    raise AccessDenied(f"{reason}; use a terminal, or set HEXHUB_API_KEY")
                code = click.prompt("Two-factor authentication code", type=int, err=True)
                self._otp_header = {"x-hex-otp": f"{code:06}"}
            elif self.api_key:
                raise AccessDenied(f"{self.url} rejected HEXHUB_API_KEY: {reason}")
            elif may_retry:
                rejected = secret
            else:
                raise self._login_failure(reason)

    def _access_token(self, rejected: str | None) -> str:
        """Return a usable token. It is read for each request, since any command may replace it."""
        login = self.credentials.read()
        if login and (
            login.access_token == rejected or login.expires_at < time.time() + REFRESH_MARGIN_S
        ):
            # A refresh token is valid once, so only the first command to get the lock uses it.
            with self.credentials.lock():
                stale, login = login, self.credentials.read()
                if login == stale:
                    try:
                        login = oauth.refresh(self.connection, stale)
                    except oauth.OauthError as error:
                        raise self._login_failure(str(error)) from None
                    self.credentials.write(login)
        if login is None:
            raise AccessDenied(
                f"not logged in to {self.url}: run `hexhub login {self.url}`, or set HEXHUB_API_KEY"
            )
        return login.access_token

    def _login_failure(self, reason: str) -> Failed:
        login = self.credentials.read()
        option = " --default" if login and login.default else ""
        return AccessDenied(
            f"the login is no longer valid ({reason}): run `hexhub login {self.url}{option}`"
        )
