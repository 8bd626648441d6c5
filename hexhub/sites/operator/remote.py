"""Serves the operator routes under `/api/admin`: authenticates, authorizes, validates, audits.

A request is authorized before its body is read, and again afterward. The handler's `Origin` has
operator authority and names the user.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import msgspec
from aiohttp.web import StreamResponse

from cluster import ClusterError
from hexhub.domain.accounts import permissions
from hexhub.domain.core import audit
from hexhub.errors import Forbidden, HubError
from hexhub.http import auth, bodies, otp, parameters, responses
from hexhub.http.call import Call
from hexhub.http.routes import ADMIN_API, Handler, Pipeline, Route
from hexhub.sites.operator import remote_execution
from hexhub.sites.operator.framework.pipeline import READ, WRITE, operator_origin, require_unrevoked
from hexhub.sites.operator.framework.specs import (
    ECHOED_LENGTH_MAX,
    Spec,
    check_parameters,
    spec_of,
    wrong_content_type,
)
from hexhub.sites.shared.accounts import admin_networks

LOCAL_ONLY = "This operation is not available remotely. Run the command on the node, without --hub."
SECRET_FIELDS = frozenset({"key", "passphrase", "password", "private_key", "secret"})


def mount(route: Route) -> Route:
    """Return the admin API's route for a control socket route."""
    pipeline = partial(_pipeline, route.pipeline)
    return replace(route, pattern=ADMIN_API + route.pattern, pipeline=pipeline)


async def _pipeline(inner: Pipeline, call: Call, handler: Handler) -> StreamResponse:
    call.headers["Cache-Control"] = "no-store"
    call.headers["X-Content-Type-Options"] = "nosniff"
    try:
        await _authorize(call)
        await _read_parameters(call, spec_of(call.route.handler))
        response = await remote_execution.execute(call, partial(_run, inner, handler))
    except (HubError, ClusterError) as error:
        response = responses.error_object(call, error, "json")
    if bodies.is_withheld(call.request):
        response.force_close()
    return response


async def _authorize(call: Call) -> None:
    admin_networks.require_allowed(call)
    if auth.header(call) is not None:
        await auth.sync_permissions(call)
    call.actor = await auth.authenticate(call)
    permissions.require_credentials(call.actor)
    permissions.require_verified(call.actor)
    permissions.require_admin(call.actor, write=call.route.allow is not READ)
    if call.route.allow is READ:
        return
    if call.route.allow is not WRITE:
        raise Forbidden(LOCAL_ONLY)
    otp.require_enrollment(call)


async def _read_parameters(call: Call, spec: Spec) -> None:
    """Parse the body and check the declared types. Raises BadRequest, Invalid, TooLarge."""
    request = call.request
    if request.body_exists and bodies.kind(request) != (None if spec.upload else "json"):
        raise wrong_content_type(spec)
    call.body = await bodies.parse(request, bodies.PARSED_SIZE_MAX, strict=True)
    if request.body_exists and not spec.upload:
        require_unrevoked(call)
    check_parameters(call)


async def _run(inner: Pipeline, handler: Handler, call: Call) -> StreamResponse:
    spec = spec_of(handler)
    if spec.audit and not (spec.has_dry_run and parameters.dry_run(call)):
        # Recorded first, so that the operation never takes effect without a record.
        await call.hub.store.transact(
            audit.record, operator_origin(call), "admin.request", _describe(call, spec), call.now
        )
    return await inner(call, handler)


def _describe(call: Call, spec: Spec) -> audit.Params:
    given = {
        **{name: call.query.get(name) for name in spec.query},
        **{name: call.body.get(name, call.query.get(name)) for name in spec.body},
        **call.path,
    }
    return {
        "operation": f"{call.route.method} {call.route.pattern.removeprefix(ADMIN_API)}",
        "node": call.hub.node.settings.name,
        "parameters": {
            name: "[redacted]" if name in SECRET_FIELDS else _text(value)
            for name, value in given.items()
            if value is not None
        },
    }


def _text(value: object) -> str:
    text = value if isinstance(value, str) else msgspec.json.encode(value).decode()
    return text[:ECHOED_LENGTH_MAX]
