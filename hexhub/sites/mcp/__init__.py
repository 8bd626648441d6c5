"""The Model Context Protocol at `/mcp`: assistants read packages, documentation and rules.

This site presents the data of the other sites, so it may import them.
"""

from __future__ import annotations

from collections.abc import Iterator

from hexhub.http.routes import Route
from hexhub.sites.mcp import authorization, endpoint, overview


def routes() -> Iterator[Route]:
    """Yield the MCP, OAuth discovery and `/llms.txt` routes."""
    yield from endpoint.routes.under("")
    yield from authorization.routes.under("")
    yield from overview.routes.under("")
