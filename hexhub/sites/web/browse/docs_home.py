"""The documentation index at `/docs`."""

from __future__ import annotations

from urllib.parse import urlencode

from aiohttp.web import StreamResponse

from hexhub.actions.catalog import cached_lists
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC
from hexhub.services.search import Query
from hexhub.sites.shared.catalog.visible_lists import VisibleLists
from hexhub.sites.web.common import pages
from hexhub.sites.web.packages import cached_descriptions

routes = Routes(pages.web)

PER_PAGE = 30
SORTS = (("recent_downloads", "Most used"), ("updated_at", "Updated"), ("name", "Name"))


@routes.get("/docs", allow=pages.READER)
async def show(call: Call) -> StreamResponse:
    """List visible packages that have documentation, followed by cached upstream docs."""
    hub, chosen = call.hub, str(call.query.get("sort", ""))
    sort = chosen if chosen in dict(SORTS) else SORTS[0][0]
    lists = VisibleLists(call)
    listed = await lists.packages(Query(), sort)
    found = [each for each in listed if each.docs]
    count = max(1, -(-len(found) // PER_PAGE))
    page = min(pages.page_number(call), count)
    cached = []
    if PUBLIC in lists.repositories and page == count:
        cached = (await cached_lists.newest(hub, "docs"))[:PER_PAGE]
    return pages.page(
        "browse/docs_home.html",
        found=found[(page - 1) * PER_PAGE : page * PER_PAGE],
        total=len(found),
        cached=cached,
        described=await cached_descriptions.load(hub, [each.name for each in cached]),
        page_number=page,
        pages=count,
        sort=sort,
        sorts=SORTS,
        link="/docs?" + urlencode({"sort": sort}),
        public=PUBLIC,
    )
