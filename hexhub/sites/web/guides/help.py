"""Help pages: the manual, with commands for this hub, and its search."""

from __future__ import annotations

from aiohttp.web import Response, StreamResponse

from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC
from hexhub.sites.web.common import pages
from hexhub.sites.web.guides import hub_snippets, manual, manual_search, reference

routes = Routes(pages.web)

GUIDES = {
    "start": "developers",
    "publishing": "publishing",
    "private": "organizations",
    "mirror": "mirror",
    "docs": "hosted-docs",
    "api": "reference/api",
}
"""The page that `/help/NAME` serves."""
API_PAGE = "reference/api"
"""The page that ends with the generated endpoint reference."""
PRIVATE_PAGE = "organizations"
"""The page whose commands make no sense for the public repository."""
FILE_HEADERS = {
    "Cache-Control": "private, max-age=3600",
    # An SVG image that is opened in its own tab is a document.
    "Content-Security-Policy": "default-src 'none'; frame-ancestors 'none'",
    "X-Content-Type-Options": "nosniff",
}


@routes.get("/help", allow=pages.ANYONE)
async def index(call: Call) -> StreamResponse:
    """List the manual's topics, or search them."""
    query = str(call.query.get("q", "")).strip()[: manual_search.QUERY_MAX]
    if query:
        hits = await manual_search.search(query)
        return pages.page("guides/help.html", manual_query=query, hits=hits)
    topic = await manual.page(manual.INDEX_PAGE)
    return pages.page("guides/help.html", manual_query="", topic=topic)


@routes.get("/help/manual/{topic*}", allow=pages.ANYONE)
async def show_topic(call: Call) -> StreamResponse:
    """Serve a manual page, or an image or another file of the manual."""
    name = call.path["topic"].removesuffix(".md") or manual.INDEX_PAGE
    if download := await manual.download(name):
        content_type, body = download
        return Response(body=body, headers=FILE_HEADERS | {"Content-Type": content_type})
    return await _page(call, name)


@routes.get("/help/{guide}", allow=pages.ANYONE)
async def show(call: Call) -> StreamResponse:
    """Serve a manual page at its short URL."""
    guide = call.path["guide"]
    if guide == "ci":  # The `buildType` URL of signed provenance statements.
        return pages.redirect("/help/manual/trusted-publishing", status=302)
    if guide not in GUIDES:
        raise NotFound
    return await _page(call, GUIDES[guide])


async def _page(call: Call, name: str) -> StreamResponse:
    topic = await manual.page(name)
    if topic is None:
        raise NotFound
    allow_public = name != PRIVATE_PAGE
    filled = hub_snippets.fill(call, name, topic, allow_public=allow_public)
    return pages.page(
        "guides/manual.html",
        manual_query="",
        topic=topic,
        name=name,
        parts=filled.parts,
        repository=filled.repository,
        public=PUBLIC,
        allow_public=allow_public,
        endpoints=await reference.sections() if name == API_PAGE else [],
    )
