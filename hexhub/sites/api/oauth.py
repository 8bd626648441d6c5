"""OAuth for clients: device authorization, tokens, revocation."""

from __future__ import annotations

import base64
import re
import secrets
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import TypeAlias

from aiohttp.web import Response, StreamResponse

from cluster import DiskFull, DiskReadOnly, NoLeader, OutcomeUnknown
from hexhub.domain.accounts import scopes, sessions
from hexhub.domain.auth import authorization_codes, device_codes, oauth_clients, setup_keys, tokens
from hexhub.domain.auth.device_codes import Codes
from hexhub.domain.auth.tokens import IssuedTokens
from hexhub.domain.trusted_publishing import publishers
from hexhub.errors import OauthRefused, SsoRequired, Unauthenticated
from hexhub.formats.configuration.rate_limits import AUTH
from hexhub.formats.crypto import sealed
from hexhub.http import auth, responses
from hexhub.http.call import Call
from hexhub.http.routes import Handler, Routes
from hexhub.hub import Hub
from hexhub.schema import OauthClient, Session
from hexhub.sites.api import access, rate_limiting, trusted_publishing
from hexhub.sites.api.pipeline import api

routes = Routes(api, group=AUTH)

STATUSES = {"invalid_client": 401, "access_denied": 403, "server_error": 500}
SHA256 = re.compile(r"[0-9a-fA-F]{64}")
NO_STORE = {"Cache-Control": "no-store", "Pragma": "no-cache"}

Grant: TypeAlias = Callable[[Call, OauthClient], Awaitable[IssuedTokens]]


def _oauth(handler: Handler) -> Handler:
    """Render OauthRefused as an OAuth error object, which has no `status` or `message`."""

    async def wrapper(call: Call) -> StreamResponse:
        try:
            return await handler(call)
        except OauthRefused as error:
            return error_response(call, error)
        except SsoRequired as error:
            _, message = responses.describe(call, error)
            return error_response(call, OauthRefused("access_denied", str(message)))

    return wrapper


def error_response(call: Call, error: OauthRefused) -> Response:
    """Build an OAuth error response in the negotiated format."""
    response = responses.plain(
        call,
        {"error": error.code, "error_description": str(error)},
        status=STATUSES.get(error.code, 400),
    )
    if response.status == 401:
        response.headers["WWW-Authenticate"] = 'Bearer realm="hex"'
    return response


def _text(call: Call, name: str) -> str | None:
    """A parameter; a value that is not text, or cannot be stored, counts as absent."""
    value = call.parameter(name)
    if not isinstance(value, str) or not value or "\0" in value:
        return None
    return value.encode("utf-8", "replace").decode()


def token_response(call: Call, issued: IssuedTokens) -> Response:
    """The response with a pair of tokens."""
    value: dict[str, object] = {
        "access_token": issued.access,
        "token_type": "bearer",
        "expires_in": int(tokens.ACCESS_LIFETIME.total_seconds()),
        "scope": " ".join(issued.row.scopes),
    }
    if issued.refresh is not None:
        value["refresh_token"] = issued.refresh
    response = responses.plain(call, value)
    response.headers.update(NO_STORE)
    return response


def device_code(hub: Hub, nonce: str) -> str:
    """The device code for a nonce: 32 characters that cannot be guessed without the hub's secret."""
    digest = bytes.fromhex(sealed.keyed_hash(hub.keys.hashing_key, f"device code {nonce}"))
    return base64.urlsafe_b64encode(digest[:24]).decode()


@routes.post("/oauth/device_authorization", allow=access.OPEN)
@_oauth
async def device_authorization(call: Call) -> StreamResponse:
    """Start the device flow. URLs are built from the settings, never from the request."""
    hub = call.hub
    with hub.store.view() as view:
        client = oauth_clients.find(view, _text(call, "client_id"))
    oauth_clients.require_grant(client, oauth_clients.DEVICE)
    wanted = scopes.split_api_scope(scopes.split(call.parameter("scope")))
    oauth_clients.require_scopes(client, wanted)
    nonce = secrets.token_hex(16)
    code = device_code(hub, nonce)
    row = await hub.store.transact(
        device_codes.request,
        client,
        wanted,
        _text(call, "name"),
        Codes(hub.secret_hash(code), nonce, _new_user_code()),
        call.now,
    )
    uri = f"{hub.url}/oauth/device"
    response = responses.plain(
        call,
        {
            "device_code": code,
            "user_code": row.user_code,
            "verification_uri": uri,
            "verification_uri_complete": f"{uri}?user_code={row.user_code}",
            "expires_in": int(device_codes.LIFETIME.total_seconds()),
            "interval": device_codes.INTERVAL_S,
        },
    )
    response.headers.update(NO_STORE)
    return response


def _new_user_code() -> str:
    alphabet = device_codes.USER_CODE_ALPHABET
    return "".join(secrets.choice(alphabet) for _ in range(device_codes.USER_CODE_LENGTH))


@routes.post("/oauth/token", allow=access.OPEN)
@_oauth
async def token(call: Call) -> StreamResponse:
    """Issue tokens for the requested grant type."""
    name = _text(call, "grant_type") or ""
    if name == oauth_clients.TOKEN_EXCHANGE:
        return await trusted_publishing.handle_token_exchange(call)
    if name == oauth_clients.JWT_BEARER:
        return await trusted_publishing.handle_jwt_bearer(call)
    grant = GRANTS.get(name)
    if grant is None:
        raise OauthRefused("unsupported_grant_type", "Unsupported grant type")
    client_id = _text(call, "client_id")
    if client_id is None and name == oauth_clients.KEY:  # the API key identifies a script
        client_id = oauth_clients.HEX_CLIENT_ID
    with call.hub.store.view() as view:
        client = oauth_clients.find(view, client_id)
    oauth_clients.require_grant(client, name)
    if client is oauth_clients.SETUP:
        return await _issue_setup_key(call)
    if name != oauth_clients.KEY:
        secret = _text(call, "client_secret")
        oauth_clients.require_secret(client, call.hub.secret_hash(secret) if secret else None)
    return token_response(call, await grant(call, client))


async def _issue_setup_key(call: Call) -> Response:
    hub, code = call.hub, _text(call, "device_code")
    secret = hub.new_secret()
    await hub.store.transact(
        setup_keys.issue,
        call.origin,
        hub.secret_hash(code) if code else None,
        hub.secret_hash(secret),
        call.now,
    )
    lifetime = int(setup_keys.LIFETIME.total_seconds())
    response = responses.plain(
        call, {"access_token": secret, "token_type": "bearer", "expires_in": lifetime}
    )
    response.headers.update(NO_STORE)
    return response


async def _by_device_code(call: Call, client: OauthClient) -> IssuedTokens:
    code = _text(call, "device_code")
    return await call.hub.store.transact(
        device_codes.poll,
        call.hub.new_mint(),
        client,
        call.hub.secret_hash(code) if code else None,
        call.now,
    )


async def _by_refresh_token(call: Call, client: OauthClient) -> IssuedTokens:
    presented = _text(call, "refresh_token")
    if presented is None:
        raise OauthRefused("invalid_grant", "Missing refresh token")
    return await call.hub.store.transact(
        tokens.refresh, call.hub.new_mint(), client, presented, call.now
    )


async def _by_key(call: Call, client: OauthClient) -> IssuedTokens:
    """`client_secret` is the secret of an API key."""
    secret = _text(call, "client_secret")
    if secret is None:
        raise OauthRefused("invalid_request", "Missing or invalid client_secret")
    wanted = scopes.split(call.parameter("scope"))
    try:
        owner = auth.key_actor(call, secret)
    except Unauthenticated:
        raise OauthRefused("invalid_client", "Invalid API key") from None
    assert owner.key is not None
    rate_limiting.count_exchange(call, owner)
    arguments = (call.hub.new_mint(), client, owner.key.lookup, wanted, call.now)
    failure: Exception = NoLeader("this token cannot be issued without a leader")
    if not call.unconfirmed:
        try:
            return await call.hub.store.transact(tokens.exchange, *arguments)
        except (DiskFull, DiskReadOnly) as error:  # downloads must continue
            failure = error
        except (NoLeader, OutcomeUnknown):  # if the row was stored, no client has its token
            if not auth.use_stale_permissions(call):
                raise
    with call.hub.store.view() as view:
        issued = tokens.exchange_offline(view, *arguments)
    if issued is None:
        raise failure
    return issued


async def _by_authorization_code(call: Call, client: OauthClient) -> IssuedTokens:
    hub, code = call.hub, _text(call, "code")
    if code is None:
        raise OauthRefused("invalid_grant", "Missing authorization code")
    return await hub.store.transact(
        authorization_codes.redeem,
        call.origin,
        hub.new_mint(),
        client,
        hub.secret_hash(code),
        call.parameter("redirect_uri"),
        call.parameter("code_verifier"),
        _session(call, client),
        call.now,
    )


def _session(call: Call, client: OauthClient) -> Session:
    return sessions.new_oauth_session(
        "", secrets.token_hex(16), client.client_id, client.name, call.ip, call.user_agent, call.now
    )


GRANTS: dict[str, Grant] = {
    oauth_clients.DEVICE: _by_device_code,
    oauth_clients.REFRESH: _by_refresh_token,
    oauth_clients.KEY: _by_key,
    oauth_clients.CODE: _by_authorization_code,
}


@routes.post("/oauth/revoke", allow=access.OPEN)
async def revoke(call: Call) -> StreamResponse:
    """Revoke a token pair, a job's key or a setup key. Always returns an empty 200 (RFC 7009)."""
    presented, client_id = _text(call, "token"), _text(call, "client_id")
    if presented is None:
        return responses.empty(200, headers=NO_STORE)
    store, key = call.hub.store, auth.find_key(call, presented)
    if key is None:
        await store.transact(
            tokens.revoke_presented, call.hub.keys.token_key, presented, client_id, call.now
        )
        return responses.empty(200, headers=NO_STORE)
    with suppress(Unauthenticated, SsoRequired):  # for the request log and the audit log
        call.actor = auth.key_actor(call, presented)
    # Any other key stays valid: holding a shared CI key must not suffice to revoke it.
    if key.provenance is not None:
        await store.transact(publishers.revoke_job_key, call.origin, key, call.now)
    elif client_id == oauth_clients.SETUP.client_id:
        await store.transact(setup_keys.revoke_own, call.origin, key.lookup, call.now)
    return responses.empty(200, headers=NO_STORE)


@routes.post("/oauth/revoke_by_hash", allow=access.OPEN)
async def revoke_by_hash(call: Call) -> StreamResponse:
    """Revoke the session of a refresh token, identified by its SHA-256."""
    token_hash = _text(call, "token_hash")
    if token_hash is not None and SHA256.fullmatch(token_hash):
        await call.hub.store.transact(tokens.revoke_by_hash, call.origin, token_hash, call.now)
    return responses.empty(200, headers=NO_STORE)
