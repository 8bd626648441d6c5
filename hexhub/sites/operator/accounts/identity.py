"""Operator routes for 2FA, sessions, SSO links, OAuth clients and account deletion."""

from __future__ import annotations

import uuid

from hexhub import __version__
from hexhub.derived import table_scans
from hexhub.domain.accounts import permissions, scopes, sessions, two_factor, users
from hexhub.domain.auth import oauth_clients
from hexhub.domain.lifecycle import accounts
from hexhub.domain.sso import identities
from hexhub.errors import Invalid
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import OauthClient
from hexhub.sites.operator.framework.paging import list_page
from hexhub.sites.operator.framework.pipeline import (
    READ,
    WRITE,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.framework.specs import Scope, Spec

routes = Routes(operator_pipeline)

CLIENT = """{client_id: str, name: str, confidential: bool, grants: [str],
    redirect_uris: [str], scopes: [str]}"""


@routes.get("/whoami", allow=READ)
@Spec(
    scope=Scope.NODE_STATE,
    returns="""{username: str, permission: str, credential: str, name: str|null,
    expires_at: time|null, url: str, node: str, version: str}""",
)
async def whoami(call: Call) -> object:
    """Describe the caller, their credential, and the node that served the request."""
    hub, actor = call.hub, call.actor
    credential, name, expires_at = "socket", None, None
    if actor.key is not None:
        credential, name, expires_at = "key", actor.key.name, actor.key.revoke_at
    elif actor.token is not None:
        credential, expires_at = "token", actor.token.refresh_until
    writes = not call.route.is_admin_api or permissions.allows(actor, "admin")
    return {
        "username": actor.name,
        "permission": scopes.ADMIN if writes else scopes.ADMIN_READ,
        "credential": credential,
        "name": name,
        "expires_at": expires_at,
        "url": hub.url,
        "node": hub.node.settings.name,
        "version": __version__,
    }


def _username(call: Call) -> str:
    with call.hub.store.view() as view:
        return users.find(view, call.path["name"]).username


@routes.post("/users/{name}/two-factor/off", allow=WRITE)
@Spec(returns="{username: str}")
async def two_factor_off(call: Call) -> object:
    """Disable 2FA for a user who has lost their device and recovery codes."""
    username = _username(call)
    await call.hub.store.transact(two_factor.disable, operator_origin(call), username, call.now)
    return {"username": username}


@routes.post("/users/{name}/sessions/end", allow=WRITE)
@Spec(returns="{username: str}")
async def end_sessions(call: Call) -> object:
    """Revoke a user's browser and client sessions. API keys stay valid."""
    username = _username(call)
    await call.hub.store.transact(sessions.sign_out, operator_origin(call), username, call.now)
    return {"username": username}


@routes.post("/users/{name}/unlink", allow=WRITE)
@Spec(returns="{username: str, issuer: str, subject: str}")
async def unlink(call: Call) -> object:
    """Unlink an account's SSO identity and revoke its sessions. API keys stay valid."""
    username = _username(call)
    identity = await call.hub.store.transact(
        identities.unlink, operator_origin(call), username, call.now
    )
    return {"username": username, "issuer": identity.issuer, "subject": identity.subject}


@routes.post("/users/{name}/delete", allow=WRITE)
@Spec(returns="{username: str}")
async def delete_user(call: Call) -> object:
    """Permanently delete an account."""
    username = _username(call)
    await call.hub.store.transact(accounts.delete, operator_origin(call), username, call.now)
    return {"username": username}


def _client(client: OauthClient) -> dict[str, object]:
    return {
        "client_id": client.client_id,
        "name": client.name,
        "confidential": client.secret_hash is not None,
        "grants": client.grants,
        "redirect_uris": client.redirect_uris,
        "scopes": client.scopes,
    }


@routes.get("/clients", allow=READ)
@Spec(returns=[CLIENT], paginated=True)
async def list_clients(call: Call) -> object:
    """List OAuth clients, including the built-in ones for package managers."""
    with call.hub.store.view() as view:
        return list_page(call, oauth_clients.list_all(view), _client)


@routes.post("/clients", allow=WRITE)
@Spec(returns=(CLIENT, "{client_secret: str|null}"), status=201)
async def create_client(
    call: Call, *, name: str, redirect_uris: list[str], scopes: list[str], confidential: bool
) -> object:
    """Create a client for a web application; only this response contains its secret."""
    hub = call.hub
    secret = hub.new_token() if confidential else None
    client = OauthClient(
        client_id=str(uuid.uuid4()),
        name=_text(name, "name"),
        secret_hash=hub.secret_hash(secret) if secret else None,
        grants=(oauth_clients.CODE, oauth_clients.REFRESH),
        redirect_uris=_texts(redirect_uris, "redirect_uris"),
        scopes=_texts(scopes, "scopes"),
    )
    oauth_clients.check(client)
    await hub.store.transact(oauth_clients.put, operator_origin(call), client, call.now)
    return _client(client) | {"client_secret": secret}


def _text(value: object, field: str) -> str:
    if not isinstance(value, str) or not value.strip() or not value.isprintable():
        raise Invalid({field: "can't be blank"})
    return value.strip()


def _texts(value: object, field: str) -> tuple[str, ...]:
    if not isinstance(value, list) or not all(isinstance(item, str) for item in value):
        raise Invalid({field: "expected type list(string)"})
    return tuple(value)


@routes.post("/clients/{client}/remove", allow=WRITE)
@Spec(returns="{sessions: int}")
async def remove_client(call: Call) -> object:
    """Remove a client and revoke its sessions."""
    store, client = call.hub.store, call.path["client"]
    found = await table_scans.read_in_thread(store, oauth_clients.sessions_of, client)
    done = 0
    while len(found) - done > sessions.BATCH_SIZE:
        some = found[done : done + sessions.BATCH_SIZE]
        await store.transact_in_thread(oauth_clients.terminate_sessions, some)
        done += len(some)
    ended = await store.transact_in_thread(
        oauth_clients.remove, operator_origin(call), client, call.now, terminated=done
    )
    return {"sessions": ended}
