"""`/llms.txt`: an overview of the hub for language models."""

from __future__ import annotations

from aiohttp.web import Response, StreamResponse

from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC
from hexhub.services.search import Query
from hexhub.sites.shared.catalog.visible_lists import VisibleLists
from hexhub.sites.shared.urls import package_paths
from hexhub.sites.web.common import pages

LISTED_MAX = 200

routes = Routes(pages.web)


@routes.get("/llms.txt", allow=pages.READER)
async def llms(call: Call) -> StreamResponse:
    """Return a summary of the hub and its most downloaded public packages."""
    hub = call.hub
    found = await VisibleLists(call, [PUBLIC]).packages(Query(), "recent_downloads")
    listed = [
        f"- [{each.name}]({hub.url}{package_paths.package_path(each.repository, each.name)}): "
        f"{' '.join((each.description or 'no description').split())}"
        for each in found[:LISTED_MAX]
    ]
    text = "\n".join(
        [
            "# HexHub",
            "",
            "> The package registry of a team that uses Elixir, Erlang and Gleam.",
            "",
            f"Model Context Protocol tools are available at {hub.url}/mcp. Package documentation "
            f"is at {hub.url}/docs/NAME/VERSION/. Replace .html with .md to get a page as "
            "Markdown. If ExDoc generated an `llms.txt`, it lists the pages.",
            "",
            "## Packages published here",
            "",
            *(listed or ["No public packages."]),
            "",
        ]
    )
    return Response(text=text, content_type="text/markdown", headers={"Cache-Control": "no-cache"})
