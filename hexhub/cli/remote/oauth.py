"""The OAuth requests of the command line: device authorization, token refresh and revocation."""

from __future__ import annotations

import hashlib
import socket
import time
from collections.abc import Mapping
from typing import TypeVar

import msgspec

from hexhub.cli.common.exit_codes import ExitCode
from hexhub.cli.common.failures import Failed
from hexhub.cli.common.transport import Request
from hexhub.cli.remote.connection import Connection
from hexhub.cli.remote.credentials import Login

CLIENT_ID = "b3f1c6d2-7a94-4e08-8c5b-2d6e9f0a41c7"
"""Repeats `scopes.CLI_CLIENT_ID`, because importing the schema would slow every command."""
DEVICE_GRANT = "urn:ietf:params:oauth:grant-type:device_code"
SLOW_DOWN_S = 5

T = TypeVar("T")


class OauthError(Failed):
    """An OAuth error response."""

    def __init__(self, code: str, description: str) -> None:
        super().__init__(description, ExitCode.PERMISSION_DENIED)
        self.code = code


class DeviceAuthorization(msgspec.Struct, frozen=True):
    """A login that waits for the user's approval in a browser."""

    device_code: str
    user_code: str
    verification_uri_complete: str
    expires_in: int
    interval: float = 5


class _Tokens(msgspec.Struct, frozen=True):
    access_token: str
    refresh_token: str
    expires_in: int


def start_device_flow(connection: Connection, scope: str) -> DeviceAuthorization:
    """Request a device code. Raises Failed."""
    fields = {"scope": scope, "name": socket.gethostname()}
    return _post(connection, "device_authorization", fields, DeviceAuthorization)


def wait_for_approval(connection: Connection, pending: DeviceAuthorization) -> Login:
    """Poll until the user approves. Raises Failed if the user declines or the code expires."""
    deadline, interval_s = time.monotonic() + pending.expires_in, pending.interval
    fields = {"grant_type": DEVICE_GRANT, "device_code": pending.device_code}
    while True:
        time.sleep(interval_s)
        expired = time.monotonic() >= deadline
        try:
            return _request_tokens(connection, fields)
        except OauthError as error:
            if expired or error.code == "expired_token":
                raise Failed(
                    "the login code has expired: run the command again", ExitCode.PERMISSION_DENIED
                ) from None
            if error.code == "slow_down":
                interval_s += SLOW_DOWN_S
            elif error.code != "authorization_pending":
                raise
        except Failed as error:
            # Polling is safe to repeat, so a login survives a node restart or an election.
            if expired or error.exit_code != ExitCode.UNAVAILABLE:
                raise


def refresh(connection: Connection, login: Login) -> Login:
    """Exchange the refresh token for a new pair, which revokes the old pair. Raises Failed."""
    fields = {"grant_type": "refresh_token", "refresh_token": login.refresh_token}
    fresh = _request_tokens(connection, fields)
    return msgspec.structs.replace(
        fresh, ca_file=login.ca_file, allow_http=login.allow_http, default=login.default
    )


def revoke(connection: Connection, login: Login) -> None:
    """Revoke the whole session, so that it also leaves the user's session list. Raises Failed."""
    token_hash = hashlib.sha256(login.refresh_token.encode()).hexdigest()
    _post(connection, "revoke_by_hash", {"token_hash": token_hash}, type(None))


def _request_tokens(connection: Connection, fields: Mapping[str, str]) -> Login:
    tokens = _post(connection, "token", fields, _Tokens)
    return Login(
        url=connection.url,
        access_token=tokens.access_token,
        refresh_token=tokens.refresh_token,
        expires_at=time.time() + tokens.expires_in,
        ca_file=connection.ca_file,
        allow_http=connection.allow_http,
    )


def _post(connection: Connection, endpoint: str, fields: Mapping[str, str], result: type[T]) -> T:
    request = Request("POST", f"/api/oauth/{endpoint}", body={"client_id": CLIENT_ID, **fields})
    with connection.open(request) as response:
        value = response.json()
    if response.status in (400, 401, 403) and isinstance(value, dict) and "error" in value:
        raise OauthError(str(value["error"]), str(response.failure()))
    if response.status >= 400:
        raise response.failure()
    try:
        return msgspec.convert(value, result)
    except msgspec.ValidationError:
        raise Failed(
            f"{connection.url} sent an invalid OAuth response: check the URL", ExitCode.UNAVAILABLE
        ) from None
