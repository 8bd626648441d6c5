"""The files of a release: the list, a file with syntax highlighting, and the raw bytes."""

from __future__ import annotations

import asyncio
import re
from functools import partial
from pathlib import PurePosixPath
from typing import Any

from aiohttp.web import Response, StreamResponse
from markupsafe import Markup, escape

from hexhub.errors import NotFound
from hexhub.formats.text import source_text
from hexhub.formats.text.control_characters import for_source
from hexhub.http.call import Call
from hexhub.http.conditional import is_fresh
from hexhub.sandbox.rendering.renderer import RenderLimitExceeded, RenderPending
from hexhub.schema import Release
from hexhub.sites.shared.catalog import visibility
from hexhub.sites.shared.content import docs_fallback, packed_files, readmes
from hexhub.sites.shared.content.docs_fallback import IMAGE_TYPES
from hexhub.sites.shared.urls import package_links, package_paths
from hexhub.sites.shared.urls.url_quoting import quote_path
from hexhub.sites.web.common import pages
from hexhub.sites.web.packages import file_tree
from hexhub.storage.unpacked import Pack

SHOWN_MAX = 500_000
SNIFF_SIZE = 100_000
"""The number of leading bytes used to detect whether a file is text."""
RENDER_TIMEOUT_S = 15.0
"""How long an image request waits for its README to render."""
SANDBOX_HEADERS = {
    "X-Content-Type-Options": "nosniff",
    "Content-Security-Policy": "default-src 'none'; style-src 'unsafe-inline'; sandbox",
    "Cross-Origin-Resource-Policy": "same-origin",
}
"""Headers that sandbox untrusted files served from the hub's origin."""
MISSING_IMAGE = (
    b'<svg xmlns="http://www.w3.org/2000/svg" width="132" height="20" role="img">'
    b'<rect width="132" height="20" rx="4" fill="#8884"/>'
    b'<text x="66" y="14" font-size="11" font-family="sans-serif" text-anchor="middle" '
    b'fill="#777">image not found</text></svg>'
)


async def _pack(
    call: Call, repository: str, name: str, version: str
) -> tuple[visibility.VisiblePackage, Release, Pack]:
    shown = await visibility.find(call, repository, name)
    release = shown.release(version)
    return shown, release, await visibility.contents(call, shown, release)


async def tree_context(
    call: Call, shown: visibility.VisiblePackage, release: Release, folder: str
) -> dict[str, Any]:
    """Return the template context for a folder's file tree, or for the `?find=` results."""
    pack = await visibility.contents(call, shown, release)
    entries, count, size = pack.list_folder(folder, 0, len(pack.entries))
    page, text = pages.page_number(call), str(call.query.get("find", "")).strip()
    if folder and not entries:
        raise NotFound(f"{release.package} {release.version} has no file {folder[:200]}.")
    # A release can have 50,000 files, so this runs off the event loop.
    if text:
        found, many = await asyncio.to_thread(file_tree.search, entries, text)
        return {"find": text, "found": found, "many": many, "count": count, "total": size}
    tree, number_of = await asyncio.to_thread(file_tree.tree, entries, folder, page)
    if page > number_of:
        raise NotFound
    return {
        "find": "",
        "tree": tree,
        "count": count,
        "total": size,
        "page": page,
        "pages": number_of,
    }


async def file(
    call: Call, repository: str, name: str, version: str, path: str
) -> StreamResponse | None:
    """Show a file. Returns None if the path is a folder or does not exist."""
    shown, release, pack = await _pack(call, repository, name, version)
    entry = pack.find(path)
    if entry is None:
        is_folder = pack.list_folder(path, 0, 0)[1] > 0
        return None if is_folder else await _redirect_to_docs(call, shown, release, path)
    text = source_text.read(pack.read(entry)) if entry.size <= SHOWN_MAX else None
    lines, follows = (
        await _lines(call, release, path, for_source(text.lines)) if text else (None, False)
    )
    suffix = PurePosixPath(path).suffix.lower().lstrip(".")
    parts = path.split("/")
    return pages.page(
        "packages/file.html",
        release=release,
        base=package_paths.release_path(repository, name, version),
        package_base=package_paths.package_path(repository, name),
        folders=[("/".join(parts[:at]), parts[at - 1]) for at in range(1, len(parts))],
        path=path,
        tree=await asyncio.to_thread(file_tree.sidebar, pack, path),
        lines=lines,
        follows=follows,
        picture=suffix in IMAGE_TYPES and suffix != "svg",
        size=entry.size,
        encoding=text.encoding if text else "",
        linked=entry.path if entry.path != path else "",
    )


async def _redirect_to_docs(
    call: Call, shown: visibility.VisiblePackage, release: Release, path: str
) -> Response | None:
    """Redirect to the documentation's copy of a guide or an image that is not packaged."""
    if not docs_fallback.may_have(path):
        return None
    if (found := await docs_fallback.find(call, shown, release, path)) is None:
        return None
    base = package_paths.docs_path(release.repository, release.package, release.version)
    return pages.redirect(base + quote_path(found[1].path), status=302)


async def _lines(call: Call, release: Release, path: str, text: str) -> tuple[list[Markup], bool]:
    """Return highlighted lines (plain as a fallback) and whether highlighting is pending."""
    try:
        key = ("code", release.outer_checksum.hex(), path)
        lines = await call.hub.sandbox.rendering.render(
            key, "code", account=visibility.quota_account(release), text=text, name=path
        )
        return [Markup(line) for line in lines], False
    except RenderLimitExceeded as error:
        return [escape(line) for line in text.split("\n")], isinstance(error, RenderPending)


def missing_image() -> Response:
    """Return the placeholder for a README image that cannot be fetched."""
    headers = {"Cache-Control": "no-store", "Content-Type": "image/svg+xml"}
    return Response(status=404, body=MISSING_IMAGE, headers=headers | SANDBOX_HEADERS)


async def raw(call: Call, repository: str, name: str, version: str, path: str) -> StreamResponse:
    """Serve a raw file. Only images get their real content type, so that no script can run."""
    shown, release, pack = await _pack(call, repository, name, version)
    entry = pack.find(path)
    suffix = PurePosixPath(path).suffix.lower().lstrip(".")
    if entry is None and suffix in IMAGE_TYPES:
        pack, entry = await docs_fallback.find(call, shown, release, path) or (pack, None)
    if entry is None and suffix in IMAGE_TYPES and not pages.wants_page(call.request):
        return missing_image()
    if entry is None:
        raise NotFound(f"{name} {version} has no file {path[:200]}.")
    headers = {
        "ETag": entry.etag,
        "Cache-Control": f"{call.hub.anonymous.cache_scope(repository)}, max-age=3600",
    } | SANDBOX_HEADERS
    if is_fresh(call.request, entry.etag):
        return Response(status=304, headers=headers)
    read_start = partial(next, pack.chunks(entry, SNIFF_SIZE), b"")
    start = await package_links.offload(call, entry.size, read_start)
    text = source_text.read(start, part=len(start) < entry.size)
    kind = f"text/plain; charset={text.charset}" if text else "application/octet-stream"
    headers["Content-Type"] = IMAGE_TYPES.get(suffix) or kind
    return await packed_files.respond(call, pack, entry, headers)


async def proxy_readme_image(
    call: Call, repository: str, name: str, version: str, number: str
) -> StreamResponse:
    """Proxy a README image by its index, so that only URLs in a README can be fetched."""
    found = await visibility.find(call, repository, name)
    release = found.release(version)
    shown = await readmes.render(call, found, release, max_wait_s=RENDER_TIMEOUT_S)
    addresses = shown.pictures if shown else []
    if not re.fullmatch("[0-9]{1,3}", number) or int(number) >= len(addresses):
        raise NotFound
    age = call.hub.anonymous.cache_scope(repository)
    try:
        fetched = await call.hub.pictures.get(addresses[int(number)])
    except NotFound:
        return missing_image()
    headers = SANDBOX_HEADERS | {
        "Cache-Control": f"{age}, max-age=3600",
        "ETag": fetched.etag,
        "Content-Type": fetched.content_type,
    }
    if is_fresh(call.request, fetched.etag):
        return Response(status=304, headers=headers)
    return Response(body=fetched.body, headers=headers)
