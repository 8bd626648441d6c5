"""The Model Context Protocol at `/mcp`: assistants read packages, documentation and rules."""

from __future__ import annotations

from collections.abc import Iterator

from hexhub.http.routes import Route
from hexhub.sites.mcp import authorization, endpoint


def routes() -> Iterator[Route]:
    """Yield the MCP and OAuth discovery routes."""
    yield from endpoint.routes.under("")
    yield from authorization.routes.under("")
