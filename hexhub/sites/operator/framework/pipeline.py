"""The JSON request pipeline for operator routes.

Any process that can open the control socket has full access. `remote.py` enforces each route's
access level in the admin API.
"""

from __future__ import annotations

import asyncio
from dataclasses import replace
from functools import partial

import msgspec
from aiohttp.web import Response, StreamResponse

from cluster import ClusterError
from hexhub.domain.accounts import continued_access, permissions
from hexhub.domain.core import audit, change_notices
from hexhub.domain.core.change_notices import ChangeNotice
from hexhub.errors import HubError, NotFound, Unauthenticated
from hexhub.formats.network.admin_requests import ENVELOPE_HEADER, Scope
from hexhub.http import disk_failures, responses
from hexhub.http.call import Call
from hexhub.http.routes import ADMIN_API, Access, Handler
from hexhub.sites.operator.framework.error_details import explain_error
from hexhub.sites.operator.framework.specs import check_parameters, spec_of
from hexhub.sites.operator.framework.suggestions import add_suggestions
from hexhub.sites.shared.accounts import request_notices
from hexhub.storage.disk.disk_reserve import caching_on_request

READ = Access("a hub administrator with admin:read", credentials=True, operator=True)
"""The route changes nothing, and returns no secret and no package content."""
WRITE = Access("a hub administrator with admin", credentials=True, operator=True)
LOCAL = Access("the owner of the data directory", credentials=True, operator=True)
"""The admin API refuses the route."""


def operator_origin(call: Call) -> audit.Origin:
    """Return an origin with operator authority, which names the user of a remote request."""
    return replace(call.origin, operator=True) if call.route.is_admin_api else audit.OPERATOR


def require_unrevoked(call: Call) -> None:
    """Raise Unauthenticated or Forbidden if a remote caller lost access during a transfer."""
    if not call.route.is_admin_api:
        return
    write = call.route.allow is not READ
    is_permitted = partial(permissions.still_administers, write=write)
    by, credential = call.origin.by, continued_access.reference(call.actor)
    with call.hub.store.view() as view:
        loss = continued_access.find_loss(view, by, credential, is_permitted, call.hub.now())
    if loss is continued_access.Loss.CREDENTIAL:
        raise Unauthenticated("The credential was revoked during the request.")
    if loss is continued_access.Loss.PERMISSION:
        raise permissions.admin_required(write=write)


async def operator_pipeline(call: Call, handler: Handler) -> StreamResponse:
    """Run the handler and return errors in the API's JSON format, with added detail."""
    try:
        # The admin API validates before it starts a job, and catches up to check the credential.
        if not call.route.is_admin_api:
            check_parameters(call)
            if call.hub.node.replica and _changes_tables(call):
                # A transaction that finds nothing to change is not validated against the log.
                await call.hub.store.barrier()
        if call.route.allow is not READ:  # commands also change files and the membership
            disk_failures.record_write()
        with change_notices.collecting(asyncio.current_task):
            response = await handler(call)
            if notices := await request_notices.take(call, operator=True):
                _add_notices(call, response, notices)
        return response
    except (HubError, ClusterError) as error:
        detailed = explain_error(call, error) if isinstance(error, HubError) else error
        if isinstance(detailed, NotFound):
            detailed = await add_suggestions(
                call, call.route.pattern.removeprefix(ADMIN_API), detailed
            )
        return responses.error_object(call, detailed, "json")


async def caching_pipeline(call: Call, handler: Handler) -> StreamResponse:
    """Like `operator_pipeline`, for routes that fill the cache even while caching is paused."""
    with caching_on_request():
        return await operator_pipeline(call, handler)


def _add_notices(call: Call, response: StreamResponse, notices: list[ChangeNotice]) -> None:
    """Use the body, which jobs retain and members forward, unless its released type has no room."""
    if isinstance(response, Response) and isinstance(body := response.body, bytes):
        value = msgspec.json.decode(body) if body.startswith(b"{") else None
        if body.startswith(b"[") and ENVELOPE_HEADER in call.request.headers:
            value = {"result": msgspec.Raw(body)}
        if value is not None and all(
            isinstance(value.get(key, []), list) for key in ("warnings", "notes")
        ):
            request_notices.add_to_body(value, notices)
            response.body = msgspec.json.encode(value)
            return
    request_notices.add_to_header(call, notices, labeled=True)


def _changes_tables(call: Call) -> bool:
    """Whether the route needs a leader. The mirror and node-specific routes work without one."""
    route = call.route
    return (
        route.allow is WRITE
        and route.method != "GET"
        and not route.pattern.startswith("/mirror/")
        and spec_of(route.handler).scope is Scope.CLUSTER
    )
