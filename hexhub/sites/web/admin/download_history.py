"""The download history of the whole hub."""

from __future__ import annotations

from functools import partial

from aiohttp.web import StreamResponse

from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.web.admin import pipeline
from hexhub.sites.web.common import download_history

routes = Routes(pipeline.administration)


@routes.get("/downloads", allow=pipeline.READ_ACCESS)
async def index(call: Call) -> StreamResponse:
    """List or export the downloads of all credentials."""
    render = partial(pipeline.page, "downloads.html")
    return await download_history.respond(call, render, hub_wide=True)
