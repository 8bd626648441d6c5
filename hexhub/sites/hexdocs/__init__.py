"""HexDocs: serves uploaded package documentation.

These pages contain untrusted HTML and scripts. They always run in a sandbox with an opaque origin,
which receives no cookies and cannot read other pages. That includes `DOCS_HOST`, where all packages
would otherwise share one origin.
"""

from __future__ import annotations

from collections.abc import Iterator

from aiohttp.web import BaseRequest

from hexhub.formats.repository import resource_path
from hexhub.http.routes import Route, Router, segments
from hexhub.sites.hexdocs import pages
from hexhub.sites.hexdocs.access_tokens import SessionLoader

__all__ = ["SessionLoader", "host_router", "routes"]


def _is_no_archive(request: BaseRequest) -> bool:
    """Whether `/docs/X` names a package, and not a repository's archive `N-V.tar.gz`."""
    return resource_path.parse("/".join(segments(request.raw_path)[-2:])) is None


def routes(recognise: SessionLoader) -> Iterator[Route]:
    """Documentation on the hub's own host, under `/docs` and `/repos/R/docs`."""
    docs_routes = pages.routes(recognise)
    yield from docs_routes.under("/docs", when=_is_no_archive)
    yield from docs_routes.under("/repos/{repository}/docs", when=_is_no_archive)


def host_router(recognise: SessionLoader) -> Router:
    """Build the router for `DOCS_HOST`."""
    docs_routes = pages.routes(recognise)
    return Router(
        [
            *pages.top_routes(recognise).under(""),
            *docs_routes.under("/repos/{repository}"),
            *docs_routes.under(""),
        ]
    )
