"""The OpenID Connect Back-Channel Logout endpoint."""

from __future__ import annotations

import hashlib
from datetime import datetime

import msgspec
import structlog
from aiohttp.web import Response, StreamResponse

from cluster import ClusterError, Transaction
from hexhub.derived import table_scans
from hexhub.domain.accounts import sessions
from hexhub.domain.core.audit import Origin
from hexhub.domain.sso import identities
from hexhub.errors import HubError, NotFound
from hexhub.http import auth, responses
from hexhub.http.call import Call
from hexhub.http.routes import Handler, Routes
from hexhub.schema import Account, Session, SpentToken
from hexhub.services.oidc import openid
from hexhub.services.oidc.openid import BadToken, Logout
from hexhub.sites.web.common import pages


async def _pipeline(call: Call, handler: Handler) -> StreamResponse:
    """Run the handler. Failures are logged and return 400, as §2.8 requires."""
    try:
        response = await handler(call)
    except NotFound as error:
        response = responses.error_text(call, error)
    except (HubError, ClusterError) as error:
        structlog.get_logger().warning("back-channel logout failed", cause=str(error))
        body = msgspec.json.encode({"error": "invalid_request", "error_description": str(error)})
        response = Response(status=400, body=body, content_type="application/json")
    response.headers["Cache-Control"] = "no-store"
    return response


routes = Routes(_pipeline)


@routes.post("/login/sso/logout", allow=pages.ANYONE)
async def sign_out(call: Call) -> StreamResponse:
    """Revoke the browser sessions in a logout token. OAuth clients and API keys stay valid."""
    hub, token = call.hub, call.body.get("logout_token")
    settings = hub.auth.sso.settings
    if settings is None:
        raise NotFound
    if not isinstance(token, str):
        raise BadToken("logout_token is missing")
    claims = await hub.auth.issuers.get(settings.issuer).verify(token, settings.client_id)
    logout = openid.parse_logout(claims)
    await auth.sync_permissions(call)
    usernames = await _affected_users(call, settings.issuer, logout)
    spent = hashlib.sha256(f"logout\0{settings.issuer}\0{logout.token_id}".encode()).hexdigest()
    await hub.store.transact(_revoke_sessions, call.origin, usernames, logout, spent, call.now)
    return Response(status=200)


async def _affected_users(call: Call, issuer: str, logout: Logout) -> list[str]:
    """Return the affected usernames. A token may identify only a session."""
    if logout.subject is not None:
        with call.hub.store.view() as view:
            identity = identities.find(view, issuer, logout.subject)
        return [identity.username] if identity else []
    found = []
    async for rows in table_scans.rows(call.hub.store, Session, pause_s=0):
        found += [row.owner for row in rows if row.provider_session == logout.session]
    return [Account(owner).name for owner in dict.fromkeys(found)]


def _revoke_sessions(
    tx: Transaction, origin: Origin, usernames: list[str], logout: Logout, spent: str, now: datetime
) -> None:
    if tx.get(SpentToken, spent) is not None:
        raise BadToken("the token has already been used (jti)")
    tx.put(SpentToken(id=spent, expires_at=logout.until))
    for username in usernames:
        sessions.revoke_after_sso_logout(tx, origin, username, logout.session, now)
