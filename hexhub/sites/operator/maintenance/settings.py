"""Operator route that reloads the node's settings."""

from __future__ import annotations

from dataclasses import asdict

from hexhub.errors import BadRequest, CannotStart, NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.operator.framework.pipeline import WRITE, operator_pipeline
from hexhub.sites.operator.framework.specs import Scope, Spec

routes = Routes(operator_pipeline)

DIFFERENCE = "{kind: str, setting: str, members: [str], message: str}"


@routes.post("/config/reload", allow=WRITE)
@Spec(
    scope=Scope.NODE,
    returns=("{changed: [str], needs_restart: [str]}", {"differences": [DIFFERENCE]}),
    audit=True,
)
async def reload(call: Call) -> object:
    """Apply reloadable settings. `needs_restart` lists the other changed settings."""
    if call.hub.reload is None:
        raise NotFound("this node does not support reloading settings")
    try:
        result = await call.hub.reload()
    except CannotStart as error:
        raise BadRequest(str(error)) from None
    return asdict(result) | {"differences": call.hub.settings.differences()}
