"""`POST /mcp`: a stateless JSON-RPC endpoint, so any node can serve any request."""

from __future__ import annotations

import re
from typing import Any
from urllib.parse import urlsplit

import msgspec
from aiohttp.web import Response, StreamResponse

from cluster import ClusterError
from hexhub import __version__
from hexhub.domain.accounts import permissions
from hexhub.domain.auth import oauth_clients
from hexhub.errors import Forbidden, HubError, TooManyRequests, Unauthenticated
from hexhub.formats.configuration.rate_limits import READ
from hexhub.formats.network import mcp
from hexhub.formats.network.mcp import ProtocolError
from hexhub.http import auth, responses
from hexhub.http.call import Call
from hexhub.http.routes import Access, Handler, Routes
from hexhub.sites.mcp import authorization, tools

WHO = Access("who may read packages")
INSTRUCTIONS = (
    "This is the team's package registry for Elixir, Erlang and Gleam. Consult it before you use "
    "a private package or suggest a version: it hosts the documentation of private packages, and "
    "serves only releases that the company's rules allow."
)
NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9 ._/-]{0,39}")
CLIENTS_MAX = 30
INFO = {"name": "hexhub", "title": "HexHub", "version": __version__}


async def _mcp(call: Call, handler: Handler) -> StreamResponse:
    """Check the origin and authenticate. Failures here are HTTP errors, not JSON-RPC errors."""
    try:
        _check_origin(call)
        if auth.header(call) is not None:
            await auth.sync_permissions(call)
        call.actor = await auth.authenticate(call)
        _require_reader(call)
        _count(call)
        return await handler(call)
    except (HubError, ClusterError) as error:
        if isinstance(error, Unauthenticated):
            error.challenge = authorization.challenge(call.hub, call.route.pattern)
        return responses.error_object(call, error, "json")


routes = Routes(_mcp, group=READ)


def _check_origin(call: Call) -> None:
    """Reject cross-origin requests, which could reach the hub through a user's browser."""
    origin = call.request.headers.get("Origin")
    if origin is not None and urlsplit(origin).netloc != urlsplit(call.hub.url).netloc:
        raise Forbidden("cross-origin requests are not allowed")


def _require_reader(call: Call) -> None:
    actor = call.actor
    if actor.anonymous:
        if (
            not call.hub.anonymous.reads_mirror
            or call.route.pattern == oauth_clients.MCP_OAUTH_PATH
        ):
            raise Unauthenticated(permissions.MISSING)
        return
    if not permissions.allows(actor, "mcp"):
        permissions.require_read(actor)


def _count(call: Call) -> None:
    actor = call.actor
    user = actor.user.username if actor.user else None
    counted = call.hub.limits.count(call.ip, user, actor.organization, call.now, group=READ)
    if counted is not None and counted.exceeded:
        raise TooManyRequests(counted.message, counted.retry_after_s)


@routes.post("/mcp", allow=WHO)
@routes.post(oauth_clients.MCP_OAUTH_PATH, allow=WHO)
async def receive(call: Call) -> StreamResponse:
    """Handle one JSON-RPC message."""
    message = dict(call.body)
    headers = {name.lower(): value for name, value in call.request.headers.items()}
    id = message.get("id")
    stateless = headers.get("mcp-protocol-version") not in (None, *mcp.HANDSHAKE)
    try:
        if message.get("jsonrpc") != "2.0" or not isinstance(message.get("method"), str):
            raise ProtocolError(mcp.INVALID_REQUEST, "the body must be one JSON-RPC request")
        stateless = mcp.is_stateless(message, headers)
        if id is None:
            return Response(status=202)  # notifications need no action
        _note_client(call, mcp.client_name(message))
        result = await run_method(call, message, stateless=stateless)
    except ProtocolError as error:
        error_body = {"code": error.code, "message": str(error)}
        error_body |= {"data": error.data} if error.data is not None else {}
        by_http = stateless or error.code == mcp.INVALID_REQUEST
        status = mcp.STATUSES.get(error.code, 200) if by_http else 200
        return _json({"jsonrpc": "2.0", "id": id, "error": error_body}, status)
    return _json({"jsonrpc": "2.0", "id": id, "result": result})


def _note_client(call: Call, name: str) -> None:
    """Count a request by client name, bounding the number of distinct names."""
    known, name = call.hub.assistants, name if NAME.fullmatch(name) else "other"
    known[name if name in known or len(known) < CLIENTS_MAX else "other"] += 1


@routes.get("/mcp", allow=WHO)
@routes.get(oauth_clients.MCP_OAUTH_PATH, allow=WHO)
@routes.delete("/mcp", allow=WHO)
@routes.delete(oauth_clients.MCP_OAUTH_PATH, allow=WHO)
async def no_stream(call: Call) -> StreamResponse:
    """Return 405, which signals that event streams and sessions are unsupported."""
    return Response(status=405, headers={"Allow": "POST"})


async def run_method(call: Call, message: dict[str, Any], *, stateless: bool) -> dict[str, Any]:
    """Run a JSON-RPC method and return its result. Raises ProtocolError."""
    method, params = message["method"], message.get("params")
    params = params if isinstance(params, dict) else {}
    capabilities: dict[str, Any] = {"tools": {}}
    match method:
        case "server/discover" if stateless:
            result = {
                "supportedVersions": [*mcp.HANDSHAKE, *mcp.STATELESS],
                "capabilities": capabilities,
                "instructions": _instructions(call),
            } | _cache_fields(3600)
        case "initialize" if not stateless:
            return {
                "protocolVersion": mcp.negotiate_version(params.get("protocolVersion")),
                "capabilities": capabilities,
                "serverInfo": INFO,
                "instructions": _instructions(call),
            }
        case "ping" if not stateless:
            return {}
        case "tools/list":
            result = {"tools": tools.list_tools()} | (_cache_fields(3600) if stateless else {})
        case "tools/call":
            result = await tools.call(call, params.get("name"), params.get("arguments"))
        case _:
            raise ProtocolError(mcp.UNKNOWN_METHOD, f"there is no method {method[:60]}")
    if stateless:
        result |= {"resultType": "complete", "_meta": {mcp.SERVER_KEY: INFO}}
    return result


def _instructions(call: Call) -> str:
    return (
        f"{INSTRUCTIONS} Private packages are hidden unless the client sends an API key or signs "
        f"in at {call.hub.url}{oauth_clients.MCP_OAUTH_PATH}."
    )


def _cache_fields(seconds: int) -> dict[str, Any]:
    """Return the fields that let a client cache a result."""
    return {"ttlMs": seconds * 1000, "cacheScope": "public"}


def _json(value: dict[str, Any], status: int = 200) -> Response:
    headers = {"Content-Type": "application/json", "Cache-Control": "no-store"}
    return Response(status=status, body=msgspec.json.encode(value), headers=headers)
