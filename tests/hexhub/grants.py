"""Runs OAuth flows as clients do, and generates two-factor codes."""

from __future__ import annotations

import os
import secrets
from typing import Any

import pyotp

from hexhub.domain.accounts import sessions, two_factor
from hexhub.domain.auth import device_codes
from hexhub.domain.core.audit import OPERATOR
from hexhub.formats.crypto import sealed
from hexhub.http import otp
from tests.hexhub.hubs import Person, Response, TestHub

MIX = "78ea6566-89fd-481e-a1d6-7d9d78eacca8"
GLEAM = "877731e8-cb88-45e1-9b84-9214de7da421"
DEVICE = "urn:ietf:params:oauth:grant-type:device_code"


async def device(hub: TestHub, scope: str = "api repositories", client: str = MIX) -> Any:
    """Start a device authorization, and return its response."""
    response = await hub.nobody.post(
        "/api/oauth/device_authorization",
        {"client_id": client, "scope": scope, "name": "laptop"},
    )
    assert response.status == 200, response.body
    return response.value


async def approve(hub: TestHub, name: str, user_code: str, *scopes: str) -> None:
    """Approve the request as this user, with all scopes unless some are named."""
    with hub.hub.store.view() as view:
        row = device_codes.find_pending(view, user_code, hub.hub.now())
    session = sessions.new_oauth_session(
        f"user:{name}", secrets.token_hex(16), row.client, row.name, "", "", hub.hub.now()
    )
    await hub.hub.store.transact(
        device_codes.approve,
        OPERATOR,
        user_code,
        name,
        scopes or row.scopes,
        session,
        hub.hub.now(),
        two_factor=True,
    )


async def poll(hub: TestHub, device_code: object, client: str = MIX) -> Response:
    """Request the tokens of a device code."""
    return await hub.nobody.post(
        "/api/oauth/token",
        {"grant_type": DEVICE, "client_id": client, "device_code": device_code},
    )


async def exchange(hub: TestHub, key: Person, scope: str = "api") -> Any:
    """Exchange an API key for a token."""
    response = await hub.nobody.post(
        "/api/oauth/token",
        {
            "grant_type": "client_credentials",
            "client_id": MIX,
            "client_secret": key.authorization,
            "scope": scope,
        },
    )
    assert response.status == 200, response.body
    return response.value


async def authorize_device(hub: TestHub, name: str, scope: str = "api repositories") -> Any:
    """Return the tokens of a client that this user has authorized."""
    authorization = await device(hub, scope)
    await approve(hub, name, authorization["user_code"])
    response = await poll(hub, authorization["device_code"])
    assert response.status == 200, response.body
    return response.value


def bearer(hub: TestHub, name: str, tokens: Any) -> Person:
    """Return a user who authenticates with an access token."""
    return Person(hub, name, f"Bearer {tokens['access_token']}")


async def refresh(hub: TestHub, token: object, client: str = MIX) -> Response:
    """Refresh the tokens."""
    return await hub.nobody.post(
        "/api/oauth/token",
        {"grant_type": "refresh_token", "client_id": client, "refresh_token": token},
    )


async def second_factor(hub: TestHub, name: str) -> str:
    """Enable two-factor authentication for a user, and return the base32 secret."""
    secret = pyotp.random_base32()
    wrapped = sealed.wrap(hub.hub.keys.sealing_key, otp.PURPOSE, secret.encode(), os.urandom(12))
    now = hub.hub.now()
    await hub.hub.store.transact(two_factor.begin, name, wrapped, now)
    with hub.hub.store.view() as view:
        live = sessions.live(view, f"user:{name}", now)
    own = next((each.id for each in live if each.kind == sessions.BROWSER), None)
    await hub.hub.store.transact(two_factor.confirm, OPERATOR, name, wrapped, (), now, keep=own)
    return secret


def code(hub: TestHub, secret: str, steps: int = 0) -> str:
    """Return the current code, or the one that is some 30-second steps away."""
    return pyotp.TOTP(secret).at(int(hub.hub.now().timestamp()) + 30 * steps)
