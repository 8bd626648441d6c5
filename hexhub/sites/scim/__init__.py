"""SCIM 2.0 (RFC 7643, 7644): user and group provisioning from an identity provider.

A library implements the protocol. It is imported on the first request and runs on worker threads,
so that neither the import nor a large group blocks the event loop. The library is scim2-server. Its
two threads access tables through the event loop.
"""

from __future__ import annotations

import asyncio
import hmac
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from dataclasses import replace

import msgspec
from aiohttp.web import Response, StreamResponse

from cluster import ClusterError
from hexhub.domain.core import scim_token, settings
from hexhub.errors import HubError, NotFound, TooManyRequests, Unauthenticated, Unavailable
from hexhub.formats.configuration.rate_limits import AUTH
from hexhub.http import auth, bodies, responses
from hexhub.http.call import Call
from hexhub.http.routes import Access, Handler, Routes
from hexhub.sites.scim.worker_request import WorkerRequest, WorkerResponse

DIRECTORY = Access("who has the token of hexhub sso scim-token", credentials=True)
MEDIA_TYPE = "application/scim+json"
ERROR = "urn:ietf:params:scim:api:messages:2.0:Error"

_threads = ThreadPoolExecutor(2, thread_name_prefix="scim")


async def _scim(call: Call, handler: Handler) -> StreamResponse:
    """Authenticate, and render SCIM errors. Requires SSO, whose claims identify the accounts."""
    try:
        if not _has_provider(call):
            raise NotFound
        await _authenticate(call)
        return await handler(call)
    except (HubError, ClusterError) as error:
        status, message = responses.status_of(error)
        body = msgspec.json.encode({"schemas": [ERROR], "status": str(status), "detail": message})
        headers = responses.error_headers(call, error) | {"Content-Type": MEDIA_TYPE}
        return Response(status=status, body=body, headers=headers)


def _has_provider(call: Call) -> bool:
    """Whether this node or any voter has SSO."""
    return call.hub.auth.sso.settings is not None or any(
        row.values["HEXHUB_OIDC_ISSUER"].text for row in call.hub.settings.published().voter_rows
    )


async def _authenticate(call: Call) -> None:
    """Verify the SCIM token. Raises Unauthenticated, or TooManyRequests after repeated failures."""
    await auth.sync_permissions(call)
    kind, _, token = (auth.header(call) or "").partition(" ")
    with call.hub.store.view() as view:
        known = settings.get(view, settings.SCIM_TOKEN)
    given = call.hub.secret_hash(token.strip()).encode()
    if known is not None and kind.lower() == "bearer" and hmac.compare_digest(known, given):
        return
    counted = call.hub.limits.count(call.ip, None, None, call.now, group=AUTH)
    if counted is not None and counted.exceeded:
        raise TooManyRequests(counted.message, counted.retry_after_s)
    raise Unauthenticated(
        "missing or invalid SCIM token; generate one with hexhub sso scim-token",
        'Bearer realm="SCIM"',
    )


routes = Routes(_scim)


async def _serve(call: Call) -> StreamResponse:
    """Handle a SCIM request on a worker thread."""
    provider = call.hub.auth.sso.settings
    if provider is None:  # a directory would take 404 to mean that the user is already deleted
        raise Unavailable("this node lacks HEXHUB_OIDC_ISSUER: set it here, or use another node")
    request = WorkerRequest(
        hub=call.hub,
        loop=asyncio.get_running_loop(),
        issuer=provider.issuer,
        origin=replace(scim_token.ORIGIN, ip=call.ip, user_agent=call.user_agent),
        method=call.request.method,
        path=call.path["path"],
        query=call.query,
        media_type=call.request.headers.get("Content-Type"),
        body=await bodies.read_raw(call.request),
    )
    answer = await request.loop.run_in_executor(_threads, copy_context().run, _handle, request)
    return Response(status=answer.status, body=answer.body, headers=answer.headers)


def _handle(request: WorkerRequest) -> WorkerResponse:
    from hexhub.sites.scim import protocol

    return protocol.handle_request(request)


for _method in ("GET", "POST", "PUT", "PATCH", "DELETE"):
    routes.add(_method, "/scim/v2/{path*}", allow=DIRECTORY)(_serve)
