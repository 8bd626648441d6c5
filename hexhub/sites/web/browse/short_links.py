"""Follows short URLs."""

from __future__ import annotations

from aiohttp.web import Response, StreamResponse

from hexhub.domain.catalog import short_urls
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.sites.web.common import pages
from hexhub.sites.web.packages import hexpm_redirects

routes = Routes(pages.web)


@routes.get("/l/{code}", allow=pages.ANYONE)
async def follow(call: Call) -> StreamResponse:
    """Redirect to a short URL's target, whose host was validated on creation."""
    with call.hub.store.view() as view:
        row = short_urls.find(view, call.path["code"])
    if (here := hexpm_redirects.local_diff_path(call, row.url)) is not None:
        return pages.redirect(here, status=302)
    return Response(
        status=301,
        headers={
            "Location": row.url,
            "Cache-Control": "public, max-age=86400",
            "Referrer-Policy": "no-referrer",
        },
    )
