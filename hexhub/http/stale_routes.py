"""The routes that a node without a leader serves with its last known permissions.

Every other route refuses a credential with 503. Add a route only if a build or a reader needs it
during an outage, and never one that requires a package's owner or manages access.
"""

from __future__ import annotations

from itertools import product


def _under(prefixes: tuple[str, ...], *paths: str) -> tuple[str, ...]:
    return tuple(map("".join, product(prefixes, paths)))


_ORGANIZATION, _VENDOR = "/repos/{repository}", "/upstreams/{repository}"
_RELEASE = "/packages/{name}/releases/{version}"

REPOSITORIES = (
    *_under(
        ("", "/repo", _ORGANIZATION, f"/repo{_ORGANIZATION}", _VENDOR),
        "/names",
        "/versions",
        "/packages/{name}",
        "/tarballs/{file}",
        "/docs/{file}",
        "/public_key",
    ),
    *_under(("", _ORGANIZATION, _VENDOR), "/keys/intermediate", "/keys/signing"),
    *_under(
        ("", "/repo"), _ORGANIZATION + "/policies/{policy}", "/installs/{file*}", "/builds/{file*}"
    ),
    "/hexhub-setup",
    "/setup/profile",
    "/git/{repository}/{name}/info/refs",
    "/git/{repository}/{name}/git-upload-pack",
    "/sources/{location*}",
    "/sources/-/gitconfig",
    "/sources/-/install.exs",
    "/sources/-/nifs/{name}/{version}/{file}",
    "/sources/-/platforms/{platform}/nifs/{name}/{version}",
    "/sources/-/platforms/{platform}/tools/{tool}/{version}",
)
API = (
    "/api",
    *_under(("", "/api"), "/repos", _ORGANIZATION, "/users/{who}"),
    *_under(
        _under(("", "/api"), "", _ORGANIZATION),
        "/packages",
        "/packages/{name}",
        _RELEASE,
        f"{_RELEASE}/docs",
        f"{_RELEASE}/docs/download",
        f"{_RELEASE}/download",
        f"{_RELEASE}/provenance",
    ),
)
PAGES = (
    "/",
    "/badges/{file}",
    "/badges/{name}/{file}",
    "/diff/{name}",
    "/diff/{name}/{range}",
    "/diff/{repository}/{name}/{range}",
    "/docs",
    *_under(("", _ORGANIZATION), "/docs/{name}", "/docs/{name}/{rest*}"),
    "/feeds/packages/{file}",
    "/feeds/packages/{repository}/{file}",
    "/feeds/releases.xml",
    "/packages/{name}/badge.svg",
    "/packages/{name}/{rest*}",
    "/packages/{repository}/{name}/badge.svg",
    "/recent.json",
    "/search",
    "/search.json",
    "/setup",
    "/sitemap.xml",
    "/users/{name}",
    "/{path*}",  # the 404 page
)
DOCS_HOST = _under(("", _ORGANIZATION), "/{name}", "/{name}/{rest*}")
NODE_STATE = (
    "/admin",
    "/admin/cluster",
    "/admin/live",
    "/api/admin/cluster",
    "/api/admin/findings",
)
"""Administrators need these during a quorum loss. They show no user data."""

PATTERNS = frozenset((*REPOSITORIES, *API, *PAGES, *DOCS_HOST, *NODE_STATE))
