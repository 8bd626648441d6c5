"""Generates a request for each route of the router, from the tables in `routes`."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from aiohttp import ClientSession, DummyCookieJar

from hexhub.http.routes import Route
from hexhub.node import app
from tests.hexhub.cli.commands import operated
from tests.hexhub.permission_matrix import admin_routes, routes
from tests.hexhub.permission_matrix.callers import Caller, Response, Site, World
from tests.hexhub.permission_matrix.routes import Expectation

VALUES = {
    "version": "1.1.0",
    "who": "boss",
    "key": "spare",
    "organization": "acme",
    "repository": "acme",
    "policy": "strict",
    "range": "1.0.0..1.1.0",
    "act": "retire",
}
LIMITS = "false"


@dataclass(frozen=True)
class MatrixRequest:
    """A request of the matrix. `again` marks the same route at its alternative path."""

    method: str
    pattern: str
    site: str
    expected: Expectation
    again: bool
    url: str | None = None
    """Replaces the generated path and query."""

    def __str__(self) -> str:
        return f"{self.method} {self.pattern}"

    @property
    def path(self) -> str:
        """Return the path, with existing resources in place of its parameters."""
        private = "{repository}" in self.pattern or "{organization}" in self.pattern
        name = "acme" if self.pattern.startswith("/orgs/") else "sec" if private else "pub"
        values = VALUES | {"name": name} | self.expected.path
        path = re.sub(r"\{(\w+)\*?\}", lambda found: values.get(found[1], "x"), self.pattern)
        return self.url or path + self.expected.query


def table_of(route: Route) -> tuple[str, str, Mapping[str, Expectation]]:
    """Return the site that serves a route, the route's name in it, and its expectation."""
    module = route.handler.__module__
    if route.allow.operator:
        path = route.pattern.removeprefix("/api/admin")
        return "admin", f"{route.method} {path}", admin_routes.ADMIN
    if module.startswith("hexhub.sites.api"):
        path = route.pattern.removeprefix("/api") or "/api"
        return "api", f"{route.method} {path}", routes.API
    if module.removeprefix("hexhub.sites.").startswith(("repo", "git", "sources", "client_setup")):
        path = re.sub("^/repo/", "/", route.pattern)
        return "repository", f"{route.method} {path}", routes.REPOSITORY
    if module.startswith("hexhub.sites.hexdocs"):
        return "docs", f"{route.method} {route.pattern}", routes.DOCS
    if module.startswith("hexhub.sites.web"):
        return "pages", f"{route.method} {route.pattern}", routes.PAGES
    return "operation", f"{route.method} {route.pattern}", routes.OPERATION


def _shape(pattern: str) -> str:
    """Return the pattern without its parameter names."""
    return re.sub(r"\{\w+\*?\}", "{}", pattern)


def _matrix_requests() -> Iterator[MatrixRequest]:
    """Return every route with its expectation. Raises KeyError for a route without one."""
    seen = set()
    everything = app.router().routes
    sites = defaultdict(set)
    for route in everything:
        sites[route.method, _shape(route.pattern)].add(table_of(route)[0])
    for route in everything:
        site, name, table = table_of(route)
        again = (site, name) in seen
        if again and len(sites[route.method, _shape(route.pattern)]) > 1:
            continue  # at the root, a page or the registry has this path
        seen.add((site, name))
        yield MatrixRequest(route.method, route.pattern, site, table[name], again)
        if site == "api" and name in routes.API_AGAIN:
            yield MatrixRequest(route.method, route.pattern, site, routes.API_AGAIN[name], again)


def all_requests() -> list[MatrixRequest]:
    """Pages come last: they submit wrong passwords, which are rate limited by IP address."""
    return sorted(_matrix_requests(), key=lambda requested: requested.site == "pages")


@asynccontextmanager
async def in_process(folder: Path, **settings: str) -> AsyncIterator[World]:
    async with (
        operated(folder, rate_limits=LIMITS, **settings) as node,
        ClientSession(cookie_jar=DummyCookieJar()) as session,
    ):
        world = World(Site(session, [node.hub.url], node.data_dir), node.hub)
        await world.build()
        yield world


async def send_request(world: World, request: MatrixRequest, caller: Caller) -> Response:
    expected = request.expected
    if request.site == "pages" and request.method == "POST":
        return await world.site.send(request.path, caller, expected.fields)
    value = {} if request.method != "GET" and expected.value is None else expected.value
    if expected.data is not None:
        value = None
    return await world.site.send_request(
        request.method,
        request.path,
        {**caller.headers, **expected.headers},
        data=expected.data,
        value=value,
    )


def is_authorized(request: MatrixRequest, response: Response, *, wanted: bool) -> bool:
    """Whether a response shows that the caller was authorized."""
    if request.site == "admin":
        return response.status not in (401, 403)
    if response.status in (302, 303):
        return "/login" not in response.location
    if response.status == 404 and not request.expected.found:
        return wanted  # the resource exists for no caller
    if response.status == 401 and request.site == "pages":
        return True  # a wrong password, in a form that anyone may submit
    return response.status not in (401, 403, 404, 405)  # 405: no caller may use the method


def with_input(requested, **changes):
    return replace(requested, expected=replace(requested.expected, **changes))
