"""Serves static files and the operator's logo."""

from __future__ import annotations

from aiohttp.web import Response, StreamResponse

from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Access, Routes
from hexhub.sites.web.common import pages, static_files
from hexhub.sites.web.common.static_files import Asset

IMMUTABLE = "public, max-age=31536000, immutable"

routes = Routes(pages.web)


@routes.get("/assets/{file}", allow=Access("anyone"))
async def asset(call: Call) -> StreamResponse:
    """Serve a static file or the operator's logo by its fingerprinted name."""
    path, logo = f"/assets/{call.path['file']}", call.hub.branding.logo
    if logo is not None and path == logo.address:
        response = asset_response(call, Asset(logo.body, None, logo.content_type))
        # An SVG can contain scripts, which would run if it were opened directly.
        response.headers["Content-Security-Policy"] = (
            "sandbox; default-src 'none'; style-src 'unsafe-inline'"
        )
        return response
    found = static_files.by_url().get(path)
    if found is None:
        raise NotFound
    return asset_response(call, found)


@routes.get("/favicon.ico", allow=Access("anyone"))
async def favicon(call: Call) -> StreamResponse:
    """Serve the icon at the path that browsers request by default."""
    response = asset_response(call, static_files.by_url()[static_files.url_for("favicon.svg")])
    response.headers["Cache-Control"] = "public, max-age=86400"
    return response


def asset_response(call: Call, found: Asset) -> Response:
    """Send an asset, compressed if the browser accepts that."""
    headers = {
        "Content-Type": found.content_type,
        "Cache-Control": IMMUTABLE,
        "Vary": "Accept-Encoding",
        "X-Content-Type-Options": "nosniff",
        # Sandboxed docs pages have an opaque origin, so all their requests are cross-origin.
        "Access-Control-Allow-Origin": "*",
        "Cross-Origin-Resource-Policy": "cross-origin",
    }
    if found.gzipped and "gzip" in call.request.headers.get("Accept-Encoding", ""):
        return Response(body=found.gzipped, headers=headers | {"Content-Encoding": "gzip"})
    return Response(body=found.body, headers=headers)
