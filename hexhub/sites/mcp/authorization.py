"""OAuth discovery (RFC 9728, RFC 8414) and client registration (RFC 7591) for MCP clients."""

from __future__ import annotations

import msgspec
from aiohttp.web import Response, StreamResponse

from hexhub.domain.accounts import scopes
from hexhub.domain.auth import oauth_clients
from hexhub.http.call import Call
from hexhub.http.routes import Access, Handler, Routes
from hexhub.hub import Hub

RESOURCE = "/.well-known/oauth-protected-resource"
SERVER = "/.well-known/oauth-authorization-server"
REGISTRATION = "/oauth/register"
REDIRECT_URIS_MAX = 20
ANYONE = Access("anyone", verified=False)


async def _open(call: Call, handler: Handler) -> StreamResponse:
    return await handler(call)


routes = Routes(_open)


def challenge(hub: Hub, path: str) -> str:
    """Return the `WWW-Authenticate` value that starts OAuth discovery."""
    return f'Bearer resource_metadata="{hub.url}{RESOURCE}{path}", scope="{scopes.ASSISTANT}"'


@routes.get(RESOURCE, allow=ANYONE)
@routes.get(f"{RESOURCE}/mcp", allow=ANYONE)
@routes.get(RESOURCE + oauth_clients.MCP_OAUTH_PATH, allow=ANYONE)
async def resource_metadata(call: Call) -> StreamResponse:
    """Return the protected resource metadata (RFC 9728)."""
    url = call.hub.url
    return _json(
        {
            "resource": url + (call.route.pattern.removeprefix(RESOURCE) or "/mcp"),
            "authorization_servers": [url],
            "scopes_supported": [scopes.ASSISTANT],
            "bearer_methods_supported": ["header"],
            "resource_name": "HexHub",
        }
    )


@routes.get(SERVER, allow=ANYONE)
async def server_metadata(call: Call) -> StreamResponse:
    """Return the authorization server metadata (RFC 8414)."""
    url = call.hub.url
    return _json(
        {
            "issuer": url,
            "authorization_endpoint": f"{url}/oauth/authorize",
            "token_endpoint": f"{url}/api/oauth/token",
            "device_authorization_endpoint": f"{url}/api/oauth/device_authorization",
            "registration_endpoint": url + REGISTRATION,
            "revocation_endpoint": f"{url}/api/oauth/revoke",
            "scopes_supported": list(oauth_clients.SCOPES),
            "response_types_supported": ["code"],
            "grant_types_supported": [
                oauth_clients.CODE,
                oauth_clients.REFRESH,
                oauth_clients.DEVICE,
            ],
            "code_challenge_methods_supported": ["S256"],
            "token_endpoint_auth_methods_supported": ["none", "client_secret_post"],
            "client_id_metadata_document_supported": call.hub.access_settings.client_documents,
        }
    )


@routes.post(REGISTRATION, allow=ANYONE)
async def register(call: Call) -> StreamResponse:
    """Return the built-in client for local applications.

    Registration is anonymous, so it stores nothing and ignores the name that the caller claims.
    """
    client, requested = oauth_clients.LOCAL_MCP, call.body.get("redirect_uris")
    uris = requested[:REDIRECT_URIS_MAX] if isinstance(requested, list) else []
    accepted = [uri for uri in uris if oauth_clients.has_redirect(client, uri)]
    if not accepted:
        reason = (
            "Dynamic registration requires a redirect URI on localhost, 127.0.0.1 or [::1]. "
            "Use an API key, or ask an administrator to register this client."
        )
        return _json({"error": "invalid_redirect_uri", "error_description": reason}, 400)
    return _json(
        {
            "client_id": client.client_id,
            "client_name": client.name,
            "redirect_uris": accepted,
            "grant_types": client.grants,
            "response_types": ["code"],
            "token_endpoint_auth_method": "none",
            "scope": scopes.ASSISTANT,
        },
        201,
    )


def _json(value: dict[str, object], status: int = 200) -> Response:
    headers = {
        "Content-Type": "application/json",
        "Cache-Control": "public, max-age=3600" if status == 200 else "no-store",
        "Access-Control-Allow-Origin": "*",
    }
    return Response(status=status, body=msgspec.json.encode(value), headers=headers)
