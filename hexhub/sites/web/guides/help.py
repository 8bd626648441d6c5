"""Help pages: the manual, its search, and short guides with commands for this hub."""

from __future__ import annotations

from aiohttp.web import Response, StreamResponse

from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC
from hexhub.sites.web.common import pages, setup_snippets
from hexhub.sites.web.guides import manual, manual_search, reference, setup

routes = Routes(pages.web)

QUERY_MAX = 200
GUIDES = {
    "start": ("Getting started", "Publish and install your first package."),
    "publishing": (
        "Publishing",
        "Publish locally or from CI. Retire and revert releases.",
    ),
    "private": ("Private packages", "Organizations, roles and read-only API keys."),
    "mirror": ("Mirror", "Fetch hex.pm’s packages through this hub, even when hex.pm is down."),
    "docs": ("Documentation", "Publish, read and search package documentation."),
    "api": ("API", "Endpoints, parameters and authentication."),
}


@routes.get("/help", allow=pages.ANYONE)
async def index(call: Call) -> StreamResponse:
    """List the guides and manual topics, or search the manual."""
    query = str(call.query.get("q", "")).strip()[:QUERY_MAX]
    if query:
        hits = await manual_search.search(query)
        return pages.page("guides/help.html", manual_query=query, hits=hits)
    topic = await manual.page(manual.INDEX_PAGE)
    return pages.page("guides/help.html", manual_query="", guides=GUIDES, topic=topic)


@routes.get("/help/manual/{topic*}", allow=pages.ANYONE)
async def show_topic(call: Call) -> StreamResponse:
    """Serve a manual page, or a file that the manual links to."""
    name = call.path["topic"].removesuffix(".md") or manual.INDEX_PAGE
    if download := await manual.download(name):
        content_type, body = download
        return Response(body=body, content_type=content_type, charset="utf-8")
    topic = await manual.page(name)
    if topic is None:
        raise NotFound
    return pages.page("guides/manual.html", manual_query="", topic=topic)


@routes.get("/help/{guide}", allow=pages.ANYONE)
async def show(call: Call) -> StreamResponse:
    """Render a guide with this hub's URL and the selected repository."""
    guide = call.path["guide"]
    if guide == "ci":  # The `buildType` URL of signed provenance statements.
        return pages.redirect("/help/manual/trusted-publishing", status=302)
    if guide not in GUIDES:
        raise NotFound
    hub = call.hub
    organization = setup.default_organization(call) or setup.ORGANIZATION_PLACEHOLDER
    repository = setup.selected_repository(call) or organization
    return pages.page(
        f"guides/help_{guide}.html",
        guides=GUIDES,
        guide=guide,
        title=GUIDES[guide][0],
        url=hub.url,
        closed=setup.is_closed(hub),
        mirror=setup.is_mirror_open(hub),
        repository=repository,
        organization=organization if repository == PUBLIC else repository,
        without_exchange=setup_snippets.old_hex_note(hub.url),
        sections=await reference.sections() if guide == "api" else [],
    )
