"""Sends uploaded files: content type, caching, and the headers that isolate them."""

from __future__ import annotations

import asyncio
import gzip
import hashlib
import re
from dataclasses import dataclass
from pathlib import PurePosixPath

from aiohttp.web import Response, StreamResponse

from hexhub.http.call import Call
from hexhub.http.conditional import is_fresh
from hexhub.http.response_cache.request_matcher import theme
from hexhub.schema import Release
from hexhub.sites.hexdocs import access_tokens, package_links, storage_shim, urls
from hexhub.sites.hexdocs.access_tokens import Place
from hexhub.unpacked import Pack, PackedFile

TYPES = {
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
HASHED = re.compile(r"-[0-9A-Fa-f]{8,}\.[a-z0-9]+$")
SANDBOX = (
    "sandbox allow-scripts allow-forms allow-popups allow-popups-to-escape-sandbox "
    "allow-downloads allow-modals; form-action {forms}"
)
ON_LOOP_MAX = 128 * 1024
"""Larger files are read, and larger pages compressed, on a thread."""

DOCTYPE = b"<!doctype html>"


def redirect(address: str) -> Response:
    """A redirect that is never cached, since permissions change."""
    return Response(status=302, headers={"Location": address, "Cache-Control": "no-store"})


def walls(call: Call, place: Place) -> dict[str, str]:
    """The headers that isolate uploaded content."""
    headers = {
        "X-Content-Type-Options": "nosniff",
        # pages without an origin need this for fonts and modules; cookies are never read here
        "Access-Control-Allow-Origin": "*",
        "Cross-Origin-Resource-Policy": "cross-origin",
        "Vary": "Accept-Encoding",
        "Referrer-Policy": "same-origin",
    }
    if urls.is_hub(call):
        forms = urls.origin(call) + urls.base(call, place.repository, place.name)
        headers["Content-Security-Policy"] = SANDBOX.format(forms=forms)
    if not access_tokens.is_open(call, place.repository):
        headers["X-Robots-Tag"] = "noindex, nofollow"
        headers["Referrer-Policy"] = "no-referrer"
        headers["Vary"] = "Accept-Encoding, Authorization, Cookie"
    return headers


def scope(call: Call, place: Place) -> str:
    """`public` or `private`: whether shared caches may store a response."""
    return "public" if access_tokens.is_open(call, place.repository) else "private"


async def file(
    call: Call, place: Place, pack: Pack, entry: PackedFile, release: Release
) -> StreamResponse:
    """A file of an archive, or 304."""
    suffix = PurePosixPath(entry.path).suffix.lower().lstrip(".")
    content_type = TYPES.get(suffix, OCTETS)
    is_page = content_type.startswith("text/html")
    changes = _changes(call, place) if is_page else None
    etag = entry.etag
    if changes is not None:
        etag = f'{entry.etag[:-1]}-{changes.mark}"'
    headers = walls(call, place) | {
        "Content-Type": content_type,
        "ETag": etag,
        "Cache-Control": f"{scope(call, place)}, {_age(place, entry, is_page)}",
    }
    if is_page and place.version and access_tokens.is_open(call, place.repository):
        newest = Place(place.repository, place.name, None)
        canonical = urls.address(call, newest, None, entry.path).partition("?")[0]
        headers["Link"] = f'<{canonical.removesuffix("index.html")}>; rel="canonical"'
    if changes is not None and changes.before and "Cookie" not in headers["Vary"]:
        headers["Vary"] += ", Cookie"
    if is_fresh(call.request, etag):
        return Response(status=304, headers=headers)
    takes_gzip = "gzip" in call.request.headers.get("Accept-Encoding", "")
    if entry.size <= ON_LOOP_MAX:
        body, gzipped = _body(pack, entry, changes, takes_gzip)
    else:
        loop = asyncio.get_running_loop()
        body, gzipped = await loop.run_in_executor(
            call.hub.unpacking, _body, pack, entry, changes, takes_gzip
        )
    if gzipped:
        headers["Content-Encoding"] = "gzip"
    return Response(body=body, headers=headers)


@dataclass(frozen=True, slots=True)
class _Changes:
    """What is different in a page when it is sent: a script before it, and links to its package."""

    before: bytes
    name: str
    address: str

    @property
    def mark(self) -> str:
        """Tells apart what the same page becomes."""
        return hashlib.sha256(self.before + self.address.encode()).hexdigest()[:8]


def made(call: Call, place: Place, text: str) -> Response:
    """Markdown that was made from a page, for programs that read."""
    headers = walls(call, place) | {
        "Content-Type": TYPES["md"],
        "Cache-Control": f"{scope(call, place)}, max-age=60",
    }
    return Response(body=text.encode(), headers=headers)


def _changes(call: Call, place: Place) -> _Changes:
    """A sandboxed page gets a replacement for the browser's storage."""
    before = b""
    if urls.is_hub(call):
        base = urls.base(call, place.repository, place.name)
        before = storage_shim.script(base, theme(call.request.headers.get("Cookie", "")))
    return _Changes(before, place.name, package_links.package(call, place))


def _body(
    pack: Pack, entry: PackedFile, changes: _Changes | None, takes_gzip: bool
) -> tuple[bytes, bool]:
    """The bytes to send, and whether they are compressed."""
    as_stored = entry.gzipped and takes_gzip
    if changes is None:
        return (pack.stored(entry), True) if as_stored else (pack.read(entry), False)
    read = pack.read(entry)
    page = package_links.led_here(read, changes.name, changes.address)
    if page is read and not changes.before:
        return (pack.stored(entry), True) if as_stored else (page, False)
    if changes.before:
        has_type = page.lstrip()[:9].lower() == b"<!doctype"
        page = (DOCTYPE if has_type else b"") + changes.before + page
    return (gzip.compress(page, 2, mtime=0), True) if takes_gzip else (page, False)


def _age(place: Place, entry: PackedFile, is_page: bool) -> str:
    if HASHED.search(entry.path):
        return "max-age=31536000, immutable"
    if is_page or place.version is None:
        return "max-age=60"
    return "max-age=3600"
