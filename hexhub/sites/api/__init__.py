"""The Hex API, one module per resource. Served under `/api` and on unused paths at the root."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from aiohttp.web import BaseRequest

from hexhub.http import negotiation
from hexhub.http.routes import Route
from hexhub.sites.api import (
    approvals,
    audit_logs,
    auth,
    docs,
    hub_config,
    index,
    invitations,
    key_lists,
    keys,
    oauth,
    openapi,
    organizations,
    owners,
    packages,
    policies,
    projects,
    publishing,
    releases,
    repositories,
    retention,
    retirement,
    rules,
    short_urls,
    testing,
    trusted_publishing,
    trusted_publishing_settings,
    upstream,
    users,
    webhooks,
)

RESOURCES = (
    index,
    audit_logs,
    users,
    packages,
    releases,
    retirement,
    docs,
    owners,
    keys,
    auth,
    oauth,
    organizations,
    policies,
    rules,
    webhooks,
    invitations,
    short_urls,
    repositories,
    projects,
    trusted_publishing_settings,
    publishing,
    approvals,
    retention,
    trusted_publishing,
    upstream,
)

ALSO_IN_THE_REGISTRY = ("/packages/{name}", "/repos/{repository}/packages/{name}")
"""At the root these are registry paths, unless the client accepts a Hex API media type."""


def _wants_api(request: BaseRequest) -> bool:
    return negotiation.accepts(request, "application/vnd.hex+erlang", "application/vnd.hex+json")


def _wants_no_page(request: BaseRequest) -> bool:
    return not negotiation.accepts(request, "text/html")


def routes() -> Iterator[Route]:
    """Yield all API routes. See docs/contributing/protocol/api.md#the-api-at-the-root."""
    for resource in RESOURCES:
        yield from resource.routes.under("/api")
    yield from openapi.routes.under("/api")
    yield from hub_config.routes.under("/api")
    yield from testing.routes.under("/api")
    for resource in RESOURCES:
        if resource is index:
            continue
        for route in resource.routes.under("", when=_wants_no_page):
            clashes = route.method == "GET" and route.pattern in ALSO_IN_THE_REGISTRY
            yield replace(route, when=_wants_api) if clashes else route
            if (route.method, route.pattern) == ("GET", "/keys/{key}"):
                yield from key_lists.routes(route)
