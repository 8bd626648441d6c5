"""Generated files: the list of versions for ExDoc's menu, and a sitemap."""

from __future__ import annotations

import hashlib
from datetime import UTC
from urllib.parse import quote

import msgspec
from aiohttp.web import Response, StreamResponse
from markupsafe import Markup

from hexhub.domain.catalog import packages
from hexhub.http.call import Call
from hexhub.http.conditional import is_fresh
from hexhub.schema import Release
from hexhub.sites.hexdocs import access_tokens, file_responses
from hexhub.sites.shared.urls import docs_urls
from hexhub.sites.shared.urls.docs_urls import DocsTarget

OMITTED_PAGES = ("404.html", "search.html")


def docs_config(
    call: Call, place: DocsTarget, releases: list[Release], token: str | None
) -> StreamResponse:
    """Generate `docs_config.js`, which lists the documented versions, newest first.

    If the request has a token, so do the URLs: ExDoc checks whether another version has the
    current page with `fetch`, which sends no cookie.
    """
    newest = packages.latest(releases)
    base = docs_urls.base_path(call, place.repository, place.name)
    nodes = []
    for release in releases:
        where = base + quote(release.version, safe=docs_urls.SAFE)
        passed = access_tokens.derive_token(call, place, token, release.version) if token else ""
        node: dict[str, object] = {
            "version": f"v{release.version}",
            "url": f"{where}/{passed}" if passed else where,
        }
        if newest is not None and release.version == newest.version:
            node["latest"] = True
        if release.retirement is not None:
            node["retired"] = True
        nodes.append(node)
    # the JSON may be placed inside a script, so nothing in it may end that element
    text = msgspec.json.encode(nodes).decode().replace("<", "\\u003c")
    return _respond(call, place, f"var versionNodes = {text};\n", file_responses.TYPES["js"])


async def sitemap(call: Call, place: DocsTarget, release: Release) -> StreamResponse:
    """The sitemap: every page of the newest documentation."""
    assert release.docs_checksum is not None
    pack = await call.hub.files.unpacked.get("docs", release.docs_checksum)
    base = docs_urls.origin(call) + docs_urls.base_path(call, place.repository, place.name)
    changed = release.updated_at.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    row = Markup(
        "<url><loc>{}</loc><lastmod>{}</lastmod><changefreq>daily</changefreq>"
        "<priority>0.8</priority></url>\n"
    )
    rows = [
        row.format(base + quote(path, safe="/-._~"), changed)
        for path in sorted(pack.entries)
        if path.endswith(".html") and path not in OMITTED_PAGES
    ]
    text = Markup(
        '<?xml version="1.0" encoding="utf-8"?>\n'
        '<urlset xmlns="http://www.sitemaps.org/schemas/sitemap/0.9">\n{}</urlset>\n'
    ).format(Markup("").join(rows))
    return _respond(call, place, text, file_responses.TYPES["xml"])


def _respond(call: Call, place: DocsTarget, text: str, content_type: str) -> Response:
    body = text.encode()
    etag = f'"{hashlib.sha256(body).hexdigest()[:32]}"'
    headers = file_responses.isolation_headers(call, place) | {
        "Content-Type": content_type,
        "ETag": etag,
        "Cache-Control": f"{file_responses.cache_scope(call, place)}, max-age=60",
    }
    if is_fresh(call.request, etag):
        return Response(status=304, headers=headers)
    return Response(body=body, headers=headers)
