"""The color theme preference, stored in a cookie so that it works without JavaScript."""

from __future__ import annotations

from aiohttp.web import StreamResponse

from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.web.common import browser_sessions, forms, pages

routes = Routes(pages.web)

A_YEAR_S = 365 * 86_400


@routes.post("/theme", allow=pages.ANYONE)
@forms.Form(page="/")
async def choose(call: Call) -> StreamResponse:
    """Store the selected color theme in a cookie, and redirect back to the page."""
    response = pages.redirect(browser_sessions.local_path(call.body.get("back"), "/"))
    chosen = str(call.body.get("theme") or "")
    if chosen in pages.THEMES:
        response.set_cookie("theme", chosen, max_age=A_YEAR_S, path="/", samesite="Lax")
    return response
