"""Routes that the Hex client's integration tests need; they exist in test mode only."""

from __future__ import annotations

import secrets

from aiohttp.web import StreamResponse

from hexhub.domain.accounts import organizations, permissions, scopes, sessions, two_factor, users
from hexhub.domain.auth import device_codes, keys, oauth_clients, tokens
from hexhub.domain.core import audit
from hexhub.errors import HubError, Invalid, NotFound
from hexhub.formats.crypto import sealed
from hexhub.http import otp, responses
from hexhub.http.call import Call
from hexhub.http.routes import Handler, Routes
from hexhub.schema import Account, OauthClient, Session, User
from hexhub.sites.api import access, oauth, render, users as users_api
from hexhub.sites.api.pipeline import api

ALL_SCOPES = ["api", "api:read", "api:write", "repositories"]


async def _testing(call: Call, handler: Handler) -> StreamResponse:
    """Outside test mode these routes do not exist."""

    async def missing(call: Call) -> StreamResponse:
        raise NotFound

    return await api(call, handler if call.hub.test_mode else missing)


routes = Routes(_testing)


@routes.post("/user", allow=access.OPEN)
async def create_user(call: Call) -> StreamResponse:
    """Register a user, with two-factor authentication if `tfa` has a base32 `secret`."""
    response = await users_api.create(call)
    factor, user = call.parameter("tfa"), _user(call)
    if user is not None and isinstance(factor, dict) and isinstance(factor.get("secret"), str):
        store, name = call.hub.store, user.username
        secret = sealed.wrap(
            call.hub.keys.sealing_key,
            otp.PURPOSE,
            factor["secret"].encode(),
            secrets.token_bytes(12),
            store.schema_number,
        )
        await store.transact(two_factor.begin, name, secret, call.now)
        await store.transact(two_factor.confirm, call.origin, name, secret, (), call.now)
    return response


@routes.post("/key", allow=access.OPEN)
async def create_key(call: Call) -> StreamResponse:
    """Create a user's API key without a credential."""
    hub, user = call.hub, _user(call)
    if user is None:
        return responses.plain(call, {"error": "User not found"}, status=400)
    secret = hub.new_secret()
    key = await hub.store.transact(
        keys.create,
        audit.OPERATOR,
        Account.format_user(user.username),
        call.parameter("name"),
        call.parameter("permissions"),
        None,
        hub.secret_hash(secret),
        call.now,
    )
    with hub.store.view() as view:
        return responses.plain(call, render.key(hub, view, key, call.actor, secret), status=201)


@routes.post("/repo", allow=access.OPEN)
async def create_repository(call: Call) -> StreamResponse:
    """Create an organization and its repository, with the caller as administrator."""
    permissions.require_credentials(call.actor)
    if call.actor.user is None:
        raise NotFound
    await call.hub.store.transact(
        organizations.create,
        call.origin,
        call.parameter("name"),
        call.actor.user.username,
        call.now,
    )
    return responses.empty()


def _texts(call: Call, name: str, default: list[str]) -> tuple[str, ...]:
    value = call.parameter(name)
    found = value if isinstance(value, list) and value else default
    return tuple(text for text in found if isinstance(text, str))


@routes.post("/oauth_client", allow=access.OPEN)
async def put_client(call: Call) -> StreamResponse:
    """Create or replace an OAuth client."""
    client_id, name = call.parameter("client_id"), call.parameter("name")
    if not isinstance(client_id, str) or not oauth_clients.UUID.fullmatch(client_id.lower()):
        raise Invalid({"client_id": "is invalid"})
    secret = call.parameter("client_secret")
    client = OauthClient(
        client_id=client_id.lower(),
        name=name if isinstance(name, str) else "",
        secret_hash=call.hub.secret_hash(secret) if isinstance(secret, str) and secret else None,
        grants=_texts(call, "allowed_grant_types", list(oauth_clients.GRANTS)),
        redirect_uris=_texts(call, "redirect_uris", []),
        scopes=_texts(call, "allowed_scopes", ALL_SCOPES),
    )
    await call.hub.store.transact(oauth_clients.put, call.origin, client, call.now)
    return responses.empty(201)


@routes.post("/oauth_token", allow=access.OPEN)
async def make_token(call: Call) -> StreamResponse:
    """Create an OAuth session for a user and return its tokens, skipping the device flow."""
    hub = call.hub
    with hub.store.view() as view:
        user = _user(call)
        client = oauth_clients.get_client(
            view, call.parameter("client_id") or next(iter(oauth_clients.SEEDED))
        )
    if user is None:
        return responses.plain(call, {"error": "User not found"}, status=400)
    if client is None:
        return responses.plain(call, {"error": "Client not found"}, status=400)
    granted = scopes.split(call.parameter("scope")) or ("api", "repositories")
    session = _session(call, user, client.client_id)
    await hub.store.transact(sessions.create, call.origin, session, call.now)
    issued = await hub.store.transact(
        tokens.issue, hub.new_mint(), client, session, granted, call.now
    )
    return oauth.token_response(call, issued)


def _user(call: Call) -> User | None:
    try:
        with call.hub.store.view() as view:
            return users.find(view, str(call.parameter("username")))
    except NotFound:
        return None


def _session(call: Call, user: User, client_id: str) -> Session:
    return sessions.new_oauth_session(
        Account.format_user(user.username),
        secrets.token_hex(16),
        client_id,
        "test",
        call.ip,
        call.user_agent,
        call.now,
    )


@routes.post("/oauth_device_authorize", allow=access.OPEN)
async def authorize_device(call: Call) -> StreamResponse:
    """Grant a pending device all requested scopes, without user interaction or 2FA."""
    hub, user = call.hub, _user(call)
    if user is None:
        return responses.plain(call, {"error": "User not found"}, status=400)
    try:
        with hub.store.view() as view:
            row = device_codes.find_pending(view, call.parameter("user_code"), call.now)
        await hub.store.transact(
            device_codes.approve,
            call.origin,
            row.user_code,
            user.username,
            row.scopes,
            _session(call, user, row.client),
            call.now,
            two_factor=True,
        )
    except HubError as error:
        return responses.plain(call, {"error": str(error)}, status=400)
    return responses.plain(call, {"status": "authorized"})


@routes.get("/oauth_device_pending", allow=access.OPEN)
async def pending_device(call: Call) -> StreamResponse:
    """Return the newest pending device authorization."""
    with call.hub.store.view() as view:
        row = device_codes.newest_pending(view, call.now)
    if row is None:
        return responses.plain(call, {"error": "No pending device codes"}, status=404)
    return responses.plain(
        call,
        {
            "user_code": row.user_code,
            "device_code": oauth.device_code(call.hub, row.nonce),
            "status": row.state,
        },
    )
