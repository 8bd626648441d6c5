"""Operator route for the SCIM bearer token."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain.core import scim_token
from hexhub.errors import BadRequest
from hexhub.http import parameters
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.pipeline import (
    WRITE,
    json_response,
    operator_origin,
    operator_pipeline,
)
from hexhub.sites.operator.specs import Spec

routes = Routes(operator_pipeline)


@routes.post("/sso/scim-token", allow=WRITE)
@Spec(body={"remove": bool}, status=201)
async def renew(call: Call) -> StreamResponse:
    """Replace the SCIM token and return the new one, or only revoke it if `remove` is set."""
    hub = call.hub
    if parameters.flag(call, "remove"):
        await hub.store.transact(scim_token.replace, operator_origin(call), None, call.now)
        return json_response({"token": None, "url": None})
    if hub.auth.sso.settings is None:
        raise BadRequest("set HEXHUB_OIDC_ISSUER first: SCIM users are matched by SSO identity")
    token = hub.new_token()
    await hub.store.transact(
        scim_token.replace, operator_origin(call), hub.secret_hash(token), call.now
    )
    return json_response({"token": token, "url": f"{hub.url}/scim/v2"}, 201)
