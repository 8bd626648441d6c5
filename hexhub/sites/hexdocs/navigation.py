"""Delivers a token URL only to a top-level navigation.

A browser also sends the session cookie when a page on a sibling host includes a script or a frame.
A redirect would let that page run `docs_config.js` or the search index, and read their variables.
"""

from __future__ import annotations

import base64
import hashlib

from aiohttp.web import Response
from markupsafe import Markup

from hexhub.errors import Forbidden
from hexhub.http.call import Call
from hexhub.sites.hexdocs import file_responses

NOT_A_NAVIGATION = (
    "Private documentation cannot be embedded in another page. "
    "Open this URL in a browser tab, or send an API key in the Authorization header."
)
SCRIPT = Markup("location.replace(document.links[0].href + location.hash)")
DIGEST = base64.b64encode(hashlib.sha256(SCRIPT.encode()).digest()).decode()
PAGE = Markup(
    '<!doctype html>\n<html lang="en"><head><meta charset="utf-8">'
    '<meta name="color-scheme" content="light dark"><title>Documentation</title>'
    '<noscript><meta http-equiv="refresh" content="0; url={url}"></noscript></head>'
    '<body><a href="{url}">Open documentation</a><script>{script}</script></body></html>\n'
)
HEADERS = {
    "Cache-Control": "no-store",
    "Content-Security-Policy": (
        f"default-src 'none'; script-src 'sha256-{DIGEST}'; frame-ancestors 'none'; base-uri 'none'"
    ),
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
    "X-Robots-Tag": "noindex, nofollow",
}


def reject_embedding(call: Call) -> None:
    """Raise Forbidden if the request's headers show that it is not a top-level navigation."""
    headers = call.request.headers
    destination = headers.get("Sec-Fetch-Dest")
    if destination is None and "text/html" in headers.get("Accept", ""):
        return
    if destination != "document":
        raise Forbidden(NOT_A_NAVIGATION)


def send_to(call: Call, url: str) -> Response:
    """Send the browser's tab to a URL that contains a token.

    Over plain HTTP, browsers omit `Sec-Fetch-Dest`, and a frame's request looks like a tab's. The
    URL is then delivered in a page that other origins cannot frame, run or read.
    """
    if call.request.headers.get("Sec-Fetch-Dest") == "document":
        return file_responses.redirect(url)
    page = PAGE.format(url=url, script=SCRIPT)
    return Response(text=page, content_type="text/html", headers=HEADERS)
