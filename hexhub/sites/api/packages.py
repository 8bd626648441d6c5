"""Packages."""

from __future__ import annotations

from datetime import UTC, datetime, time, timedelta
from functools import partial

from aiohttp.web import StreamResponse

from cluster import View
from hexhub.derived import time_slices
from hexhub.domain.catalog import packages
from hexhub.errors import NotFound
from hexhub.http import negotiation, responses
from hexhub.http.call import Call
from hexhub.http.response_cache.terms import CacheTerms
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC
from hexhub.services.search import PackageSummary, Query
from hexhub.sites.api import access, paging, render, upstream
from hexhub.sites.api.pipeline import api, repository
from hexhub.sites.shared.catalog.visible_lists import VisibleLists

routes = Routes(api)

SORTS = {
    "name": "name",
    "downloads": "total_downloads",
    "total_downloads": "total_downloads",
    "recent_downloads": "recent_downloads",
    "inserted_at": "inserted_at",
    "updated_at": "updated_at",
}
"""Maps the `sort` parameter to a catalog order."""


def cache_scope(call: Call, in_repository: str) -> str:
    """Return `public` or `private`. Shared caches must not store an authenticated response."""
    return "public" if call.actor.anonymous and in_repository == PUBLIC else "private"


@routes.get("/packages", allow=access.READER)
@routes.get("/repos/{repository}/packages", allow=access.READER)
async def index(call: Call) -> StreamResponse:
    """Packages that match `search`, sorted and paged."""
    hub = call.hub
    lists = VisibleLists(call, [repository(call)] if "repository" in call.path else None)
    repositories = lists.repositories
    if not repositories:
        raise NotFound
    text, sort = call.parameter("search"), call.parameter("sort")
    wanted = Query.parse(text if isinstance(text, str) else "")
    found = await lists.packages(wanted, SORTS.get(str(sort), "name"))
    page, per_page = paging.page(call), paging.per_page(call)
    if repositories == [PUBLIC] and (hub.mirror is None or not text):
        _allow_caching(call, "")
    start = (page - 1) * per_page
    listed = found[start : start + per_page]
    entries = await time_slices.read(hub.store, listed, partial(_list_entry, call))
    parts = [each for each in entries if each is not None]
    headers: dict[str, str] = {}
    if "repository" not in call.path:
        others, headers = await upstream.fill_search_page(call, len(found), page, per_page)
        parts += [negotiation.encode(each, call.format) for each in others]
    shown = responses.encoded_list(parts, call.format)
    scope = "private" if headers else cache_scope(call, repositories[0])
    response = responses.encoded(call, shown, cache=scope)
    response.headers.update(headers)
    return response


def _list_entry(call: Call, view: View, listed: PackageSummary) -> bytes | None:
    """Return an encoded list entry, or None if the package was just deleted."""
    package, today = packages.get(view, call.viewer, *listed.key), call.now.date()
    if package is None:
        return None

    def encoded() -> bytes:
        value = render.package_index(call.hub, view, package, today)
        return negotiation.encode(value, call.format)

    entry: bytes = call.hub.registry.package_objects.get(
        listed.key, f"listed {call.format} {today}", encoded
    )
    return entry


@routes.get("/packages/{name}", allow=access.READER)
@routes.get("/repos/{repository}/packages/{name}", allow=access.READER)
@upstream.fallback(upstream.package_path)
async def show(call: Call) -> StreamResponse:
    """Return a package."""
    hub, today = call.hub, call.now.date()

    def read(view: View) -> responses.Encoded:
        package = packages.find(view, call.viewer, repository(call), call.path["name"])

        def encoded() -> responses.Encoded:
            value = render.package_show(hub, view, call.viewer, package, today)
            return responses.encode(value, call.format, package.updated_at)

        topic = (package.repository, package.name)
        if package.repository == PUBLIC:
            _allow_caching(call, package.name)
        variant = f"{call.format} {today} {call.actor.anonymous}"
        value: responses.Encoded = hub.registry.package_objects.get(topic, variant, encoded)
        return value

    shown = await time_slices.read_one(hub.store, read)
    return responses.encoded(call, shown, cache=cache_scope(call, repository(call)))


def _allow_caching(call: Call, package: str) -> None:
    """Let the response cache serve this response to anonymous callers until midnight UTC."""
    if call.actor.anonymous:
        tomorrow = datetime.combine(call.now.date() + timedelta(days=1), time.min, UTC)
        call.cache_terms = CacheTerms(
            stamp=call.hub.topics.stamp((PUBLIC, package)),
            until=tomorrow.timestamp(),
        )
