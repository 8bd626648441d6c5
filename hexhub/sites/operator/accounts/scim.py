"""Operator route for the SCIM bearer token."""

from __future__ import annotations

from hexhub.domain.core import scim_token
from hexhub.errors import BadRequest
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.framework.pipeline import WRITE, operator_origin, operator_pipeline
from hexhub.sites.operator.framework.specs import Spec, json_response

routes = Routes(operator_pipeline)


@routes.post("/sso/scim-token", allow=WRITE)
@Spec(returns="{token: str|null, url: str|null}", status=201)
async def renew(call: Call, *, remove: bool) -> object:
    """Replace the SCIM token and return the new one, or only revoke it if `remove` is set."""
    hub = call.hub
    if remove:
        await hub.store.transact(scim_token.replace, operator_origin(call), None, call.now)
        return json_response({"token": None, "url": None})
    if hub.auth.sso.settings is None:
        raise BadRequest("set HEXHUB_OIDC_ISSUER first: SCIM users are matched by SSO identity")
    token = hub.new_token()
    await hub.store.transact(
        scim_token.replace, operator_origin(call), hub.secret_hash(token), call.now
    )
    return {"token": token, "url": f"{hub.url}/scim/v2"}
