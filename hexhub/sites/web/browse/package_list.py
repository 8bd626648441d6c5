"""The package list, package search and search suggestions."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from itertools import chain
from urllib.parse import urlencode

import msgspec
from aiohttp.web import Response, StreamResponse

from hexhub.actions.catalog import cached_lists, cached_metadata, cached_search
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.hub import Hub
from hexhub.mirror.cache.totals import CachedPackage
from hexhub.schema import PUBLIC
from hexhub.services.search import PackageSummary, Query, spelling
from hexhub.services.search.names import NameQuery
from hexhub.services.search.query import FILTERS, split_filters, with_filters
from hexhub.sites.shared.catalog import availability
from hexhub.sites.shared.catalog.visible_lists import VisibleLists
from hexhub.sites.shared.urls import package_paths
from hexhub.sites.web.common import pages
from hexhub.sites.web.packages import cached_descriptions, cached_packages

routes = Routes(pages.web)
contested = Routes(pages.web)

PER_PAGE = 30
CACHED_MAX = 100
SORTS = (
    ("relevance", "Best match"),
    ("recent_downloads", "Recent downloads"),
    ("total_downloads", "Downloads"),
    ("updated_at", "Updated"),
    ("inserted_at", "Newest"),
    ("name", "Name"),
)
OPERATORS = (
    ("name:phoenix*", "by name, with * at either end"),
    ("depends:ecto", "by dependency: a name, or acme/NAME"),
    ("owner:mara", "by owner (user or organization)"),
    ("license:Apache", "by license"),
    ("repository:acme", "by organization"),
    ("build_tool:rebar3", "by build tool"),
    ("description:json", "by description only"),
    ("updated_after:2026-01-01", "by last change"),
)
BUILD_TOOLS = ("mix", "rebar3", "gleam", "make")
TYPED_PACKAGES, TYPED_UPSTREAM, TYPED_DOCS = 6, 2, 6


@contested.get("/packages", allow=pages.READER)
async def index(call: Call) -> StreamResponse:
    """List the packages that match a search."""
    hub, text = call.hub, str(call.query.get("search", "")).strip()
    chosen = str(call.query.get("sort", ""))
    if submitted := {name: str(call.query[name]) for name in FILTERS if name in call.query}:
        return _apply_filters(text, submitted, chosen)
    known = {name for name, _ in SORTS} - (set() if text else {"relevance"})
    sort = chosen if chosen in known else "relevance" if text else "recent_downloads"
    lists = VisibleLists(call)
    query = Query.parse(text)
    found = await lists.packages_with_today(query, sort)
    count = max(1, -(-len(found) // PER_PAGE))
    page = min(pages.page_number(call), count)
    docs = (await lists.docs(text, limit=5)).hits if text and page == 1 else []
    cached: list[CachedPackage] = []
    others: list[str] = []
    in_cache = cached_search.CachedResults()
    if PUBLIC in lists.repositories and text:
        in_cache, others = await cached_packages.search(hub, query, hub.clock.timings.search_wait_s)
        cached = in_cache.packages[:CACHED_MAX]
    elif PUBLIC in lists.repositories and page == count:
        cached = (await cached_lists.newest(hub))[:PER_PAGE]
    wanted = NameQuery(query.text)
    exact = next((name for name in _names(cached, others, wanted) if name == wanted.name), None)
    exact_version = next((each.version for each in cached if each.name == exact), "")
    cached = [each for each in cached if each.name != exact and page == count]
    others = [name for name in others if name != exact and page == count]
    meant = (
        []
        if found or exact or cached or others
        else await _spelling_suggestions(call, lists, query)
    )
    shown = [*(each.name for each in cached), *([exact] if exact else [])]
    versions = [(each.name, each.version) for each in cached]
    if exact and exact_version:
        versions.append((exact, exact_version))
    part = found[(page - 1) * PER_PAGE : page * PER_PAGE]
    words, active = split_filters(text)
    return pages.page(
        "browse/packages.html",
        blocked=await availability.blocked_latest(hub, part),
        blocked_upstream=await availability.blocked_in_cache(hub, versions),
        words=words,
        active=active,
        repositories=lists.repositories,
        build_tools=BUILD_TOOLS,
        chosen_sort=chosen if chosen in known else "",
        described=await cached_descriptions.load(hub, shown),
        ignored=query.ignored,
        meant=meant,
        exact=exact if page == 1 else None,
        exact_version=exact_version,
        cached=cached,
        omitted=max(0, len(in_cache.packages) - CACHED_MAX),
        warning=None if in_cache.is_complete else cached_search.INCOMPLETE,
        others=others,
        text=text,
        found=part,
        total=len(found),
        page_number=page,
        pages=count,
        sort=sort,
        sorts=[(name, label) for name, label in SORTS if name in known],
        operators=OPERATORS,
        docs=[(hit, package_paths.docs_result_path(hit)) for hit in docs],
        link="/packages?" + urlencode({"search": text, "sort": sort}),
        public=PUBLIC,
    )


def _apply_filters(text: str, submitted: dict[str, str], sort: str) -> Response:
    """Redirect the filter form to the equivalent search string, which users can edit and share."""
    values = {"search": with_filters(text, submitted), "sort": sort if sort in dict(SORTS) else ""}
    query = urlencode({name: value for name, value in values.items() if value})
    return pages.redirect(f"/packages?{query}" if query else "/packages", status=302)


def _names(cached: list[CachedPackage], others: list[str], wanted: NameQuery) -> list[str]:
    """Merge upstream names by relevance, so that a match in a description follows those in names."""
    return sorted([*(each.name for each in cached), *others], key=wanted.rank)


async def _spelling_suggestions(
    call: Call, lists: VisibleLists, query: Query
) -> list[dict[str, str]]:
    """Suggest similarly spelled packages for a search without results."""
    if replace(query, text="") != Query():
        return []
    hub = call.hub
    own = await lists.packages(Query(), "name")
    theirs = await cached_packages.names(hub) if PUBLIC in lists.repositories else ()
    close = spelling.suggest_names(query.text, chain((each.name for each in own), theirs))
    listed = {each.name: each for each in reversed(own) if each.name in close} if close else {}
    hits = dict(zip(listed, await _package_hits(hub, list(listed.values())), strict=True))
    return [hits.get(name) or _upstream_hit(hub, name) for name in close]


@routes.get("/search.json", allow=pages.READER)
async def suggest(call: Call) -> StreamResponse:
    """Return search-as-you-type results as JSON: packages first, then documentation."""
    text = str(call.query.get("q", ""))[:200]
    lists = VisibleLists(call)
    query = Query.parse(text)
    found = await lists.packages(query, "relevance")
    docs = (await lists.docs(text, limit=TYPED_DOCS)).hits
    hits = await _package_hits(call.hub, found[:TYPED_PACKAGES])
    if PUBLIC in lists.repositories:
        cached, others = await cached_packages.search(call.hub, query, cached_metadata.BRIEF_WAIT_S)
        wanted = NameQuery(query.text)
        room = max(TYPED_UPSTREAM, TYPED_PACKAGES - len(hits))
        names = _names(cached.packages[:room], others, wanted)[:room]
        theirs = [
            _upstream_hit(call.hub, name, cached.descriptions.get(name, "")) for name in names
        ]
        exact = [each for each in theirs if each["title"] == wanted.name]
        hits = exact + hits + [each for each in theirs if each not in exact]
    hits = hits or await _spelling_suggestions(call, lists, query)
    hits += [
        {
            "kind": f"{hit.package} {hit.version}",
            "title": hit.title,
            "text": "".join(hit.excerpt),
            "url": package_paths.docs_result_path(hit),
        }
        for hit in docs
    ]
    return Response(
        body=msgspec.json.encode(hits),
        headers={
            "Content-Type": "application/json",
            "Cache-Control": "private, max-age=10",
            "Vary": "Cookie",
            "X-Content-Type-Options": "nosniff",
        },
    )


async def _package_hits(hub: Hub, found: Sequence[PackageSummary]) -> list[dict[str, str]]:
    blocked = await availability.blocked_latest(hub, found)
    return [_package_hit(each, blocked.get(each.key)) for each in found]


def _package_hit(each: PackageSummary, blocked: availability.BlockedEntry | None) -> dict[str, str]:
    name = each.name if each.repository == PUBLIC else f"{each.repository}/{each.name}"
    each = blocked.as_installable(each) if blocked else each
    version = f"{each.latest} (retired)" if each.retired else each.latest or ""
    return {
        "kind": "blocked" if blocked and not blocked.installable else version,
        "title": name,
        "text": each.description,
        "url": package_paths.package_path(each.repository, each.name),
    }


def _upstream_hit(hub: Hub, name: str, text: str = "") -> dict[str, str]:
    kind = pages.upstream_name(hub)
    return {"kind": kind, "title": name, "text": text, "url": f"/packages/{name}"}
