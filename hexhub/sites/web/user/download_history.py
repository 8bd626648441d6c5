"""The download history of the signed-in user, and of the organizations that the user administers."""

from __future__ import annotations

from functools import partial

from aiohttp.web import StreamResponse

from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.web.common import download_history, pages
from hexhub.sites.web.common.form_pipelines import SIGNED_IN, form_pipeline

routes = Routes(form_pipeline)


@routes.get("/dashboard/downloads", allow=SIGNED_IN)
async def index(call: Call) -> StreamResponse:
    """List or export the downloads that the user may see."""
    render = partial(pages.page, "user/dashboard_downloads.html")
    return await download_history.respond(call, render, hub_wide=False)
