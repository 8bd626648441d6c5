"""The home page, with recently published and cached packages.

The page polls every ten seconds instead of holding a connection.
"""

from __future__ import annotations

import msgspec
from aiohttp.web import Response, StreamResponse

from hexhub.actions.catalog import cached_lists
from hexhub.domain.accounts import users
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC
from hexhub.services.search import PublishedRelease, Query
from hexhub.sites.shared.catalog import availability
from hexhub.sites.shared.catalog.visible_lists import VisibleLists
from hexhub.sites.web.common import pages, pending_approvals
from hexhub.sites.web.guides import setup
from hexhub.sites.web.packages import cached_descriptions

routes = Routes(pages.web)

RECENT = 12
FETCHED = 8
SCAN_LIMIT = 60
"""The number of recent releases to read before grouping them by package."""
SIDEBAR_SIZE = 8


@routes.get("/", allow=pages.READER)
async def show(call: Call) -> StreamResponse:
    """Show recent releases, new and popular packages, and client setup instructions."""
    hub, lists = call.hub, VisibleLists(call)
    fetched = await cached_lists.newest(hub) if PUBLIC in lists.repositories else []
    recent = _by_package(await lists.recent(SCAN_LIMIT))
    popular = await lists.packages_with_today(Query(), "recent_downloads")
    newest = await lists.packages(Query(), "inserted_at")
    packages, releases, downloads = await lists.totals()
    with hub.store.view() as view:
        # This scans the users, so check only when the page would display the result.
        needs_administrator = not packages and not users.has_administrator(view)
    organization = setup.default_organization(call)
    published = [(first.repository, first.package, first.version) for first, *_ in recent[:RECENT]]
    cached = [(each.name, each.version) for each in fetched[:FETCHED]]
    return pages.page(
        "browse/home.html",
        blocked=await availability.blocked_in_list(hub, published),
        blocked_upstream=await availability.blocked_in_cache(hub, cached),
        mark=_mark(recent),
        url=hub.url,
        fingerprint=hub.keys.fingerprint,
        publish_repository=organization or setup.ORGANIZATION_PLACEHOLDER,
        recent=[(first, others) for first, *others in recent[:RECENT]],
        popular=[each for each in popular[:SIDEBAR_SIZE] if each.recent_downloads],
        newest=newest[:SIDEBAR_SIZE],
        totals=(packages, releases, downloads),
        needs_administrator=needs_administrator,
        pending=await pending_approvals.visible(call),
        fetched=fetched[:FETCHED],
        described=await cached_descriptions.load(hub, [each.name for each in fetched[:FETCHED]]),
        public=PUBLIC,
    )


@routes.get("/recent.json", allow=pages.READER)
async def newest(call: Call) -> StreamResponse:
    """Return a marker of the latest release. The home page polls it and reloads on change."""
    recent = await VisibleLists(call).recent(1)
    headers = {
        "Content-Type": "application/json",
        "Cache-Control": "no-store",
        "X-Content-Type-Options": "nosniff",
    }
    return Response(body=msgspec.json.encode({"newest": _mark([recent])}), headers=headers)


def _mark(recent: list[list[PublishedRelease]]) -> str:
    """A value that changes with each publish."""
    if not recent or not recent[0]:
        return ""
    first = recent[0][0]
    return f"{first.at.isoformat()} {first.repository}/{first.package} {first.version}"


def _by_package(found: list[PublishedRelease]) -> list[list[PublishedRelease]]:
    """Group releases by package, most recently published package first."""
    rows: dict[tuple[str, str], list[PublishedRelease]] = {}
    for each in found:
        rows.setdefault((each.repository, each.package), []).append(each)
    return list(rows.values())
