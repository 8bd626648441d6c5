"""Atom feeds, the OpenSearch description and robots.txt."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime

from aiohttp.web import Response, StreamResponse
from markupsafe import Markup

from hexhub.derived import time_slices
from hexhub.domain.publishing.import_history import known_publisher
from hexhub.errors import NotFound
from hexhub.formats.text.control_characters import for_markup
from hexhub.http.call import Call
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC
from hexhub.services.search import PublishedRelease
from hexhub.sites.shared.catalog import visibility
from hexhub.sites.shared.catalog.visible_lists import VisibleLists
from hexhub.sites.shared.urls import package_paths
from hexhub.sites.web.browse import subscription_urls
from hexhub.sites.web.common import pages

SHORT_NAME_MAX = 16
"""The maximum length of an OpenSearch `ShortName`."""

routes = Routes(pages.web)

ENTRIES = 50
SUMMARY_MAX = 2_000
"""The maximum number of description characters in a feed entry."""


def _xml(text: Markup, kind: str, cache_control: str) -> Response:
    return Response(
        body=(Markup('<?xml version="1.0" encoding="utf-8"?>\n') + text).encode(),
        headers={
            "Content-Type": f"{kind}; charset=utf-8",
            "Cache-Control": cache_control,
            "Referrer-Policy": "no-referrer",
            "Vary": "Cookie",
            "X-Content-Type-Options": "nosniff",
        },
    )


def _time(when: datetime) -> str:
    return when.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _feed(
    call: Call, title: str, path: str, page: str, entries: Iterable[tuple[PublishedRelease, str]]
) -> Markup:
    """Render an Atom feed (RFC 4287), using permanent URLs as IDs.

    A feed requested with a key has no `self` link: a reader that followed it would lose the key.
    """
    url = call.hub.url
    parts, newest = [], None
    for each, description in entries:
        newest = newest or each.at
        address = url + package_paths.release_path(each.repository, each.package, each.version)
        parts.append(
            Markup(
                "<entry><id>{}</id><title>{} {}</title><updated>{}</updated>"
                '<link rel="alternate" href="{}"/><author><name>{}</name></author>'
                "<summary>{}</summary></entry>\n"
            ).format(
                address,
                each.package,
                each.version,
                _time(each.at),
                address,
                each.publisher or "unknown",
                for_markup(description[:SUMMARY_MAX]),
            )
        )
    return Markup(
        '<feed xmlns="http://www.w3.org/2005/Atom"><id>{url}{path}</id><title>{title}</title>'
        "<updated>{updated}</updated>{own}"
        '<link rel="alternate" href="{url}{page}"/>\n{entries}</feed>\n'
    ).format(
        url=url,
        path=path,
        page=page,
        title=title,
        own=""
        if "key" in call.query
        else Markup('<link rel="self" href="{}{}"/>').format(url, path),
        updated=_time(newest or datetime.fromtimestamp(0, UTC)),
        entries=Markup("").join(parts),
    )


@routes.get("/feeds/releases.xml", allow=pages.READER)
async def releases(call: Call) -> StreamResponse:
    """Serve the feed of the latest releases visible to the caller."""
    lists = VisibleLists(call)
    recent = await lists.recent(ENTRIES)
    entries = [(each, each.description) for each in recent]
    feed = _feed(
        call, f"Releases on {call.hub.branding.title}", "/feeds/releases.xml", "/", entries
    )
    public = call.actor.anonymous and call.hub.anonymous.reads_hosted
    scope = "public" if public else "private"
    return _xml(feed, "application/atom+xml", f"{scope}, max-age=300")


@routes.get("/feeds/packages/{file}", allow=pages.FOLLOWER)
async def package(call: Call) -> StreamResponse:
    """Serve the release feed of a public package."""
    return await _package(call, PUBLIC, call.path["file"])


@routes.get("/feeds/packages/{repository}/{file}", allow=pages.FOLLOWER)
async def private(call: Call) -> StreamResponse:
    """Serve the release feed of an organization's package."""
    return await _package(call, call.path["repository"], call.path["file"])


async def _package(call: Call, repository: str, file: str) -> Response:
    name = file.removesuffix(".xml")
    if name == file:
        raise NotFound
    found = await subscription_urls.authorize_package(call, repository, name, "feed")
    releases = await time_slices.read_one(
        call.hub.store, lambda view: visibility.releases_of(call.hub, view, found)
    )
    rows = sorted(releases.all, key=lambda each: each.created_at, reverse=True)
    with call.hub.store.view() as view:
        entries = [
            (
                PublishedRelease(
                    repository, name, each.version, known_publisher(view, each), each.created_at
                ),
                (each.meta or found.meta).description or "",
            )
            for each in rows[:ENTRIES]
        ]
    inside = "" if repository == PUBLIC else f"{repository}/"
    path = f"/feeds/packages/{inside}{name}.xml"
    feed = _feed(
        call, f"Releases of {name}", path, package_paths.package_path(repository, name), entries
    )
    return _xml(feed, "application/atom+xml", subscription_urls.cache_control(call, repository))


@routes.get("/hexsearch.xml", allow=pages.ANYONE)
async def opensearch(call: Call) -> StreamResponse:
    """Serve the OpenSearch description, which enables search from the browser's address bar."""
    text = Markup(
        '<OpenSearchDescription xmlns="http://a9.com/-/spec/opensearch/1.1/">'
        "<ShortName>{name}</ShortName><Description>Packages of {url}</Description>"
        '<Image width="16" height="16" type="image/svg+xml">{url}/favicon.ico</Image>'
        '<Url type="text/html" template="{url}/packages?search={{searchTerms}}"/>'
        "</OpenSearchDescription>\n"
    ).format(url=call.hub.url, name=call.hub.branding.title[:SHORT_NAME_MAX])
    kind = "application/opensearchdescription+xml"
    scope = call.hub.anonymous.cache_scope()
    return _xml(text, kind, f"{scope}, max-age=86400")


@routes.get("/robots.txt", allow=pages.ANYONE)
async def robots(call: Call) -> StreamResponse:
    """Serve robots.txt. Crawling is disallowed unless anonymous read access is enabled."""
    lines = ["User-agent: *"]
    if call.hub.anonymous.reads_hosted:
        lines += [
            f"Disallow: {path}" for path in ("/api/", "/diff/", "/login", "/search", "/repos/")
        ]
        lines.append(f"Sitemap: {call.hub.url}/sitemap.xml")
    else:
        lines.append("Disallow: /")
    return Response(
        text="\n".join(lines) + "\n", headers={"Cache-Control": "public, max-age=86400"}
    )
