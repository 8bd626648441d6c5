"""Sends uploaded files: content type, caching, and the headers that isolate them."""

from __future__ import annotations

import gzip
import hashlib
import re
from functools import partial
from pathlib import PurePosixPath

from aiohttp.web import Response, StreamResponse

from hexhub.domain.accounts.viewers import Viewer
from hexhub.http.call import Call
from hexhub.http.conditional import is_fresh
from hexhub.http.response_cache.request_matcher import theme
from hexhub.schema import Release
from hexhub.sites.hexdocs import access_tokens, exdoc_shim, storage_shim
from hexhub.sites.shared.content import packed_files
from hexhub.sites.shared.urls import docs_urls, package_links
from hexhub.sites.shared.urls.docs_urls import DocsTarget
from hexhub.storage.unpacked import Pack, PackedFile
from hexhub.storage.unpacked.pack import File

TYPES = {
    "htm": "text/html; charset=utf-8",
    "html": "text/html; charset=utf-8",
    "xhtml": "text/html; charset=utf-8",
    "css": "text/css; charset=utf-8",
    "js": "text/javascript; charset=utf-8",
    "mjs": "text/javascript; charset=utf-8",
    "json": "application/json; charset=utf-8",
    "map": "application/json; charset=utf-8",
    "txt": "text/plain; charset=utf-8",
    "md": "text/markdown; charset=utf-8",
    "livemd": "text/markdown; charset=utf-8",
    "xml": "application/xml; charset=utf-8",
    "svg": "image/svg+xml; charset=utf-8",
    "png": "image/png",
    "jpg": "image/jpeg",
    "jpeg": "image/jpeg",
    "gif": "image/gif",
    "webp": "image/webp",
    "avif": "image/avif",
    "ico": "image/x-icon",
    "woff": "font/woff",
    "woff2": "font/woff2",
    "ttf": "font/ttf",
    "otf": "font/otf",
    "wasm": "application/wasm",
    "pdf": "application/pdf",
    "epub": "application/epub+zip",
    "mp4": "video/mp4",
    "webm": "video/webm",
    "webmanifest": "application/manifest+json",
}
OCTETS = "application/octet-stream"
HASHED = re.compile(r"(?:-[0-9A-Fa-f]{8,}|^dist/[^/]*-[A-Z2-7]{8})\.(?:js|css|woff2?)$")
"""Assets named by a content hash, which is hexadecimal, or base 32 for ExDoc's bundled files.

In the name of a page or image, such digits are often a date.
"""
GZIP_LEVEL = 5
SANDBOX = (
    "sandbox allow-scripts allow-forms allow-popups allow-popups-to-escape-sandbox "
    "allow-downloads allow-modals; form-action {forms}"
)
LINK_SYNTAX = {TYPES["html"]: package_links.HTML, TYPES["md"]: package_links.MARKDOWN}
DOCTYPE = b"<!doctype html>"


def redirect(address: str) -> Response:
    """A redirect that is never cached, since permissions change."""
    return Response(status=302, headers={"Location": address, "Cache-Control": "no-store"})


def isolation_headers(call: Call, place: DocsTarget) -> dict[str, str]:
    """The headers that isolate uploaded content."""
    forms = docs_urls.origin(call) + docs_urls.base_path(call, place.repository, place.name)
    headers = {
        "Content-Security-Policy": SANDBOX.format(forms=forms),
        "X-Content-Type-Options": "nosniff",
        # pages without an origin need this for fonts and modules; cookies are never read here
        "Access-Control-Allow-Origin": "*",
        "Cross-Origin-Resource-Policy": "cross-origin",
        "Vary": "Accept-Encoding",
        "Referrer-Policy": "same-origin",
    }
    if not access_tokens.is_open(call, place.repository):
        headers["X-Robots-Tag"] = "noindex, nofollow"
        headers["Referrer-Policy"] = "no-referrer"
        headers["Vary"] = "Accept-Encoding, Authorization, Cookie"
    return headers


def cache_scope(call: Call, place: DocsTarget) -> str:
    """`public` or `private`: whether shared caches may store a response."""
    return "public" if access_tokens.is_open(call, place.repository) else "private"


async def serve_file(
    call: Call, viewer: Viewer, place: DocsTarget, pack: Pack, entry: PackedFile, release: Release
) -> StreamResponse:
    """Serve a docs archive's file, or 304. Pages get rewritten links and the shims."""
    suffix = PurePosixPath(entry.path).suffix.lower().lstrip(".")
    content_type = TYPES.get(suffix, OCTETS)
    is_page = content_type.startswith("text/html")
    script = _shims(call, place) if is_page else b""
    etag, rewritten = entry.etag, None
    if (syntax := LINK_SYNTAX.get(content_type)) is not None:
        page = await package_links.offload(call, entry.size, partial(pack.read, entry))
        page, targets = await package_links.rewrite(call, viewer, release, page, syntax)
        if script or targets:
            digest = hashlib.sha256(script + targets).hexdigest()[:8]
            etag, rewritten = f'{entry.etag[:-1]}-{digest}"', page
    headers = isolation_headers(call, place) | {
        "Content-Type": content_type,
        "ETag": etag,
        "Cache-Control": f"{cache_scope(call, place)}, {_age(place, entry, is_page)}",
    }
    if is_page and place.version and access_tokens.is_open(call, place.repository):
        newest = DocsTarget(place.repository, place.name, None)
        canonical = docs_urls.page_url(call, newest, None, entry.path).partition("?")[0]
        headers["Link"] = f'<{canonical.removesuffix("index.html")}>; rel="canonical"'
    if suffix == "livemd" and not access_tokens.is_open(call, place.repository):
        # Browsers ignore the `download` attribute of a link in the sandbox.
        headers["Content-Disposition"] = "attachment"
    if script and "Cookie" not in headers["Vary"]:
        headers["Vary"] += ", Cookie"
    if is_fresh(call.request, etag):
        return Response(status=304, headers=headers)
    takes_gzip = "gzip" in call.request.headers.get("Accept-Encoding", "")
    if rewritten is None:
        return await packed_files.respond(call, pack, entry, headers, takes_gzip=takes_gzip)
    if script:
        has_type = rewritten.lstrip()[:9].lower() == b"<!doctype"
        script = (DOCTYPE if has_type else b"") + script
    if entry.size > packed_files.IN_MEMORY_MAX:  # a slow client then holds only a compressed copy
        build = partial(Pack.build, [File("page", script + rewritten)])
        own = await package_links.offload(call, entry.size, build)
        return await packed_files.respond(
            call, own, own.entries["page"], headers, takes_gzip=takes_gzip
        )
    body = script + rewritten
    if takes_gzip:
        headers["Content-Encoding"] = "gzip"
        compress = partial(gzip.compress, body, GZIP_LEVEL, mtime=0)
        body = await package_links.offload(call, entry.size, compress)
    return Response(body=body, headers=headers)


def serve_markdown(call: Call, place: DocsTarget, text: str) -> Response:
    """Return a response with Markdown converted from an HTML page."""
    headers = isolation_headers(call, place) | {
        "Content-Type": TYPES["md"],
        "Cache-Control": f"{cache_scope(call, place)}, max-age=60",
    }
    return Response(body=text.encode(), headers=headers)


def _shims(call: Call, place: DocsTarget) -> bytes:
    """Return the scripts that a page needs in the sandbox."""
    base = docs_urls.base_path(call, place.repository, place.name)
    private = not access_tokens.is_open(call, place.repository)
    chosen = theme(call.request.headers.get("Cookie", ""))
    return storage_shim.script(base, chosen, private=private) + exdoc_shim.script(private=private)


def _age(place: DocsTarget, entry: PackedFile, is_page: bool) -> str:
    if HASHED.search(entry.path):
        return "max-age=31536000, immutable"
    if is_page or place.version is None:
        return "max-age=60"
    return "max-age=3600"
