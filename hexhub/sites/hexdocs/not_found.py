"""The page for missing or uncached documentation, which offers other versions and the package."""

from __future__ import annotations

import base64
import hashlib
from typing import NamedTuple

from aiohttp.web import Response
from markupsafe import Markup

from hexhub.actions.catalog import visible_releases
from hexhub.domain.accounts.viewers import Viewer
from hexhub.domain.catalog import packages
from hexhub.errors import NotFound, Unreachable
from hexhub.http import responses
from hexhub.http.call import Call
from hexhub.sites.hexdocs import access_tokens
from hexhub.sites.shared.content import upstream_docs
from hexhub.sites.shared.urls import docs_urls, package_links, upstream_targets
from hexhub.sites.shared.urls.docs_urls import DocsTarget
from hexhub.sites.shared.urls.url_quoting import quote_path, quote_segment

OFFERED = 30
GENERIC = "Page not found"
STYLE = Markup(
    ":root{color-scheme:light dark}"
    "body{font:1rem/1.6 ui-sans-serif,system-ui,sans-serif;max-width:34rem;margin:15vh auto;"
    "padding:0 1.25rem;background:light-dark(#fff,#131118);color:light-dark(#1c1825,#edeaf4)}"
    "h1{font-size:1.6rem;letter-spacing:-.02em;line-height:1.25}"
    "a{color:light-dark(#6637c9,#b99dff)}"
    "ul{list-style:none;padding:0;display:flex;flex-wrap:wrap;gap:.5rem}"
    "li a{display:block;padding:.4rem .8rem;border:1px solid light-dark(#857d95,#7d748f);"
    "border-radius:.5rem;text-decoration:none}"
    ":focus-visible{outline:2px solid currentColor;outline-offset:2px}"
)
DIGEST = base64.b64encode(hashlib.sha256(STYLE.encode()).digest()).decode()
PAGE = Markup(
    '<!doctype html>\n<html lang="en"><head><meta charset="utf-8">'
    '<meta name="viewport" content="width=device-width, initial-scale=1">'
    "<title>{title}</title><style>{style}</style></head><body><main>"
    '<h1>{title}</h1><p>{text}</p>{offer}<p>{package}<a href="{url}/packages">All packages</a></p>'
    "</main></body></html>\n"
)
HEADERS = {
    "Cache-Control": "no-store",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "no-referrer",
    "X-Robots-Tag": "noindex",
    "Content-Security-Policy": (
        f"default-src 'none'; style-src 'sha256-{DIGEST}'; frame-ancestors 'none'; "
        "base-uri 'none'; form-action 'none'"
    ),
    # The version menu must distinguish a missing page from an expired token. A wildcard never
    # lets a script read the response to a request with cookies.
    "Access-Control-Allow-Origin": "*",
}


class _Package(NamedTuple):
    versions: list[str]
    is_mirrored: bool


async def page(call: Call, error: NotFound | Unreachable) -> Response:
    """Render the 404 page for a documentation URL, or the 503 page if it is not cached."""
    place, token, path = docs_urls.requested(call)
    is_uncached = isinstance(error, Unreachable)
    found = await _find(call, place, token, only_cached=is_uncached)
    title, text = _describe(place, found, error)
    offer = package = Markup("")
    if found is not None:
        package = _package_links(call, place, path, found)
    if found is not None and found.versions:
        # Other versions probably have the page, unless this version exists and lacks it.
        same_page = quote_path(path) if is_uncached or str(error) == GENERIC else ""
        base = docs_urls.base_path(call, place.repository, place.name, here=docs_urls.is_hub(call))
        item = Markup('<li><a href="{}">{}</a></li>')
        rows = [item.format(base + same_page, "latest")] + [
            item.format(f"{base}{quote_segment(version)}/{same_page}", version)
            for version in found.versions[:OFFERED]
        ]
        offer = Markup("<ul>{}</ul>").format(Markup("").join(rows))
    body = PAGE.format(
        title=title, style=STYLE, text=text, offer=offer, package=package, url=call.hub.url
    )
    return Response(
        status=503 if is_uncached else 404,
        text=body,
        content_type="text/html",
        headers=responses.error_headers(call, error) | HEADERS,
    )


def _describe(
    place: DocsTarget, found: _Package | None, error: NotFound | Unreachable
) -> tuple[str, str]:
    """Return the page's title and text."""
    name = place.name
    if isinstance(error, Unreachable):
        advice = "Try again later, or ask an administrator to prefetch it."
        advice = "Cached versions:" if found and found.versions else advice
        return "Documentation not cached", f"The hub cannot download it: {error}. {advice}"
    if found is None:
        return "No such documentation", "The package is private or does not exist."
    if not found.versions and found.is_mirrored and upstream_targets.is_elixir(name):
        text = f"The hub cannot list Elixir's versions. Name one, as in /docs/{name}/1.18.4/."
        return GENERIC, text
    if not found.versions:
        text = "Package owners can publish documentation with “mix hex.publish docs”."
        text = "The hub's upstream does not provide it." if found.is_mirrored else text
        return f"{name} has no documentation", text
    if str(error) == GENERIC:
        return GENERIC, f"{name} has no documentation for this version. Available versions:"
    return GENERIC, str(error)


def _package_links(call: Call, place: DocsTarget, path: str, found: _Package) -> Markup:
    link = Markup('<a href="{}">{}</a> · ')
    if found.is_mirrored and upstream_targets.is_elixir(place.name):
        inside = "/".join(filter(None, (place.name, place.version, path)))
        # A mistyped URL can have a token elsewhere in its path.
        inside = quote_path(inside.partition(docs_urls.TOKEN_MARK)[0])
        return link.format(f"https://hexdocs.pm/{inside}", "Open on hexdocs.pm")
    return link.format(package_links.package(call, place), place.name)


async def _find(
    call: Call, place: DocsTarget, token: str | None, *, only_cached: bool
) -> _Package | None:
    """Return the package's documented versions; None if it is missing or hidden from the reader."""
    actor = call.actor
    if token is not None and actor.anonymous:
        actor = access_tokens.token_actor(call, place, token)
    if not access_tokens.may_read(call, actor, place):
        return None
    viewer = Viewer(actor, call.hub.anonymous)
    with call.hub.store.view() as view:
        is_hosted = packages.get(view, viewer, place.repository, place.name) is not None
    if is_hosted:
        hosted = await visible_releases.hosted_releases(
            call.hub, viewer, place.repository, place.name
        )
        return _Package([each.version for each in hosted.with_docs.all], is_mirrored=False)
    releases = await upstream_docs.documented_releases(call, place, only_cached=only_cached)
    if releases is None:
        return None
    return _Package([each.version for each in releases], is_mirrored=True)
