"""The sitemap of public packages and their documentation.

It is built incrementally to avoid blocking the event loop, and cached until a package changes.
"""

from __future__ import annotations

import asyncio
import gzip
import hashlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC

from aiohttp.web import Response, StreamResponse
from markupsafe import escape

from hexhub.derived import time_slices
from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.http.conditional import is_fresh
from hexhub.http.routes import Routes
from hexhub.runtime.shielding import shield
from hexhub.schema import PUBLIC
from hexhub.services.search import PackageSummary, Query
from hexhub.sites.shared.catalog.visible_lists import VisibleLists
from hexhub.sites.web.common import pages

routes = Routes(pages.web)

PART_MAX = 50_000
"""The sitemaps.org limit on URLs per file. Larger sitemaps are split and get an index."""
NAMESPACE = "http://www.sitemaps.org/schemas/sitemap/0.9"


@dataclass(frozen=True, slots=True)
class Part:
    """A file of the sitemap. It is stored compressed, since nearly all clients accept that."""

    gzipped: bytes
    etag: str


@routes.get("/sitemap.xml", allow=pages.READER)
async def sitemap(call: Call) -> StreamResponse:
    """Serve the sitemap, or for a large hub an index of files at `?part=N`."""
    lists = VisibleLists(call, [PUBLIC])
    found = await lists.packages(Query(), "updated_at")
    cache = call.hub.search.packages.derived_values
    key = f"sitemap {bool(lists.repositories)}"
    making = cache.get(key)
    if making is None:
        # All clients share one task, shielded so that a disconnect does not cancel it.
        making = cache[key] = asyncio.ensure_future(_parts(call.hub.url, found))
    parts: list[Part] = await shield(making)
    number = pages.page_number(call, "part") if "part" in call.query else 0
    if number >= len(parts):
        raise NotFound
    return await _answer(call, parts[number])


async def _answer(call: Call, part: Part) -> Response:
    scope = call.hub.anonymous.cache_scope()
    headers = {
        "Content-Type": "application/xml; charset=utf-8",
        "Cache-Control": f"{scope}, max-age=3600",
        "Vary": "Accept-Encoding, Cookie",
        "X-Content-Type-Options": "nosniff",
        "ETag": part.etag,
    }
    if is_fresh(call.request, part.etag):
        return Response(status=304, headers=headers)
    if "gzip" in call.request.headers.get("Accept-Encoding", ""):
        return Response(body=part.gzipped, headers=headers | {"Content-Encoding": "gzip"})
    return Response(body=await asyncio.to_thread(gzip.decompress, part.gzipped), headers=headers)


async def _parts(url: str, found: Sequence[PackageSummary]) -> list[Part]:
    """Build `/sitemap.xml`, followed by its parts if it is an index."""
    rows = await time_slices.gather(_rows(str(escape(url)), found))
    sets = [rows[start : start + PART_MAX] for start in range(0, len(rows), PART_MAX)] or [[]]
    files = [("urlset", each) for each in sets]
    if len(sets) > 1:
        names = (f"{escape(url)}/sitemap.xml?part={number + 1}" for number in range(len(sets)))
        index = [f"<sitemap><loc>{name}</loc></sitemap>\n" for name in names]
        files.insert(0, ("sitemapindex", index))
    return [await asyncio.to_thread(_part, *each) for each in files]


def _rows(url: str, found: Sequence[PackageSummary]) -> Iterator[str]:
    """Package names are letters, digits and `_`, so nothing needs escaping."""
    for each in found:
        changed = each.updated_at.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        yield f"<url><loc>{url}/packages/{each.name}</loc><lastmod>{changed}</lastmod></url>\n"
        if each.docs:
            yield f"<url><loc>{url}/docs/{each.name}/</loc><lastmod>{changed}</lastmod></url>\n"


def _part(kind: str, rows: list[str]) -> Part:
    text = "".join(
        ('<?xml version="1.0" encoding="utf-8"?>\n', f'<{kind} xmlns="{NAMESPACE}">\n', *rows)
    )
    plain = f"{text}</{kind}>\n".encode()
    etag = f'"{hashlib.sha256(plain).hexdigest()[:32]}"'
    return Part(gzip.compress(plain, 5, mtime=0), etag)
