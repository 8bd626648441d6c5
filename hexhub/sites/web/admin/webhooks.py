"""The administration pages for hub-wide webhooks."""

from __future__ import annotations

from functools import partial

from aiohttp.web import StreamResponse

from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.web.admin import pipeline
from hexhub.sites.web.common import webhooks

routes = Routes(pipeline.administration)

PAGE = partial(pipeline.page, "webhooks.html")


@routes.get("/webhooks", allow=pipeline.READ_ACCESS)
async def index(call: Call) -> StreamResponse:
    """List webhooks and show the form to add one."""
    return webhooks.overview(call, "", PAGE)


@routes.post("/webhooks", allow=pipeline.WRITE_ACCESS)
@webhooks.ADD_FORM
async def add(call: Call) -> StreamResponse:
    """Create a webhook."""
    return await webhooks.add(call, "", PAGE)


@routes.get("/webhooks/{id}", allow=pipeline.READ_ACCESS)
async def show(call: Call) -> StreamResponse:
    """Show a webhook and its recent deliveries."""
    return webhooks.detail(call, "", PAGE)


@routes.post("/webhooks/{id}", allow=pipeline.WRITE_ACCESS)
@webhooks.declare_actions
async def run_action(call: Call) -> StreamResponse:
    """Test, enable, disable or remove a webhook, rotate its secret, or redeliver an event."""
    return await webhooks.perform_action(call, "", PAGE)
