"""SVG badges for a package's version, license and download count."""

from __future__ import annotations

import hashlib

from aiohttp.web import Response, StreamResponse
from markupsafe import Markup

from hexhub.errors import NotFound
from hexhub.http.call import Call
from hexhub.http.conditional import is_fresh
from hexhub.http.routes import Routes
from hexhub.schema import PUBLIC
from hexhub.services.search import PackageSummary
from hexhub.sites.shared.catalog import visible_lists
from hexhub.sites.web.browse import subscription_urls
from hexhub.sites.web.common import pages
from hexhub.sites.web.common.formatting import short

routes = Routes(pages.web)

WIDE, PLAIN = frozenset("mwMW@%&"), 6.6
KINDS = ("version", "license", "downloads")


@routes.get("/badges/{file}", allow=pages.FOLLOWER)
async def version(call: Call) -> StreamResponse:
    """Serve the version badge of a public package."""
    return await _badge(call, PUBLIC, call.path["file"], "version")


@routes.get("/packages/{name}/badge.svg", allow=pages.FOLLOWER)
async def public_badge(call: Call) -> StreamResponse:
    """Serve a public package's badge. `?show=` selects the kind; the default is the version."""
    return await _badge_from_query(call, PUBLIC)


@routes.get("/packages/{repository}/{name}/badge.svg", allow=pages.FOLLOWER)
async def organization_badge(call: Call) -> StreamResponse:
    """Serve the badge of an organization's package."""
    return await _badge_from_query(call, call.path["repository"])


async def _badge_from_query(call: Call, repository: str) -> StreamResponse:
    kind = str(call.query.get("show", "version"))
    if kind not in KINDS:
        raise NotFound
    return await _badge(call, repository, f"{call.path['name']}.svg", kind)


@routes.get("/badges/{name}/{file}", allow=pages.FOLLOWER)
async def named_badge(call: Call) -> StreamResponse:
    """Serve a badge by file name, such as `license.svg` or `downloads.svg`."""
    kind = call.path["file"].removesuffix(".svg")
    if kind not in KINDS:
        raise NotFound
    return await _badge(call, PUBLIC, f"{call.path['name']}.svg", kind)


async def _badge(call: Call, repository: str, file: str, kind: str) -> StreamResponse:
    name = file.removesuffix(".svg")
    package = await subscription_urls.authorize_package(call, repository, name, "badge")
    listed = await visible_lists.summarize(call, package)
    if listed is None or name == file:
        raise NotFound
    body = svg(*_label_and_value(listed, kind)).encode()
    etag = f'"{hashlib.sha256(body).hexdigest()[:32]}"'
    embeddable = not subscription_urls.needs_session(call, repository)
    headers = {
        "Content-Type": "image/svg+xml",
        "Cache-Control": subscription_urls.cache_control(call, repository),
        "Referrer-Policy": "no-referrer",
        "ETag": etag,
        "X-Content-Type-Options": "nosniff",
        "Content-Security-Policy": "default-src 'none'; style-src 'unsafe-inline'; sandbox",
        "Cross-Origin-Resource-Policy": "cross-origin" if embeddable else "same-origin",
    }
    if is_fresh(call.request, etag):
        return Response(status=304, headers=headers)
    return Response(body=body, headers=headers)


def _label_and_value(listed: PackageSummary, kind: str) -> tuple[str, str]:
    if kind == "license":
        return "license", ", ".join(listed.licenses) or "none"
    if kind == "downloads":
        return "downloads", short(listed.total_downloads)
    return "hex", f"v{listed.stable or listed.latest}"


def svg(label: str, value: str) -> Markup:
    """Render a badge, escaping its label and value."""
    left, right = _width(label), _width(value)
    return Markup(
        '<svg xmlns="http://www.w3.org/2000/svg" width="{w}" height="20" role="img" '
        'aria-label="{label}: {value}"><title>{label}: {value}</title>'
        '<clipPath id="r"><rect width="{w}" height="20" rx="4"/></clipPath>'
        '<g clip-path="url(#r)"><rect width="{left}" height="20" fill="#3b3547"/>'
        '<rect x="{left}" width="{right}" height="20" fill="#6637c9"/></g>'
        '<g fill="#fff" text-anchor="middle" font-family="Verdana,DejaVu Sans,sans-serif" '
        'font-size="11"><text x="{lx}" y="14">{label}</text><text x="{rx}" y="14">{value}</text>'
        "</g></svg>\n"
    ).format(
        w=left + right,
        left=left,
        right=right,
        label=label,
        value=value,
        lx=left / 2,
        rx=left + right / 2,
    )


def _width(text: str) -> int:
    return round(sum(9.6 if char in WIDE else PLAIN for char in text)) + 14
