"""The administration pages for hub-wide webhooks."""

from __future__ import annotations

from functools import partial

from aiohttp.web import StreamResponse

from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.web import webhooks
from hexhub.sites.web.admin import gate

routes = Routes(gate.administration)

PAGE = partial(gate.page, "hooks.html")


@routes.get("/hooks", allow=gate.LOOKS)
async def index(call: Call) -> StreamResponse:
    """List webhooks and show the form to add one."""
    return webhooks.overview(call, "", PAGE)


@routes.post("/hooks", allow=gate.CHANGES)
async def add(call: Call) -> StreamResponse:
    """Create a webhook."""
    return await webhooks.add(call, "", PAGE)


@routes.get("/hooks/{id}", allow=gate.LOOKS)
async def show(call: Call) -> StreamResponse:
    """Show a webhook and its recent deliveries."""
    return webhooks.detail(call, "", PAGE)


@routes.post("/hooks/{id}", allow=gate.CHANGES)
async def act(call: Call) -> StreamResponse:
    """Test, enable, disable or remove a webhook, rotate its secret, or redeliver an event."""
    return await webhooks.act(call, "", PAGE)
