"""The operator's route for the token that the company's directory shows."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.domain import settings
from hexhub.domain.audit import OPERATOR as BY_OPERATOR
from hexhub.errors import BadRequest
from hexhub.http import parameters
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.pipeline import OPERATOR, answer, control

routes = Routes(control)


@routes.post("/sso/scim-token", allow=OPERATOR)
async def renew(call: Call) -> StreamResponse:
    """Make a token, which ends the one before; `remove` only ends it."""
    hub = call.hub
    if parameters.flag(call, "remove"):
        await hub.store.revoke(settings.set_scim_token, BY_OPERATOR, None, call.now)
        return answer({"token": None, "url": None})
    if hub.provider.settings is None:
        raise BadRequest("set HEXHUB_OIDC_ISSUER first: its sign-ins tell whose account is whose")
    token = hub.new_token()
    await hub.store.revoke(settings.set_scim_token, BY_OPERATOR, hub.secret_hash(token), call.now)
    return answer({"token": token, "url": f"{hub.url}/scim/v2"}, 201)
