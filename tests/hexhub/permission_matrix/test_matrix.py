"""The matrix has no difference: on a hub in this process, and on a cluster of real nodes."""

from __future__ import annotations

import asyncio
import re
from collections import defaultdict
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
import pytest_asyncio
from aiohttp import ClientSession, DummyCookieJar

from hexhub.http.routes import Route
from hexhub.local import control_socket
from hexhub.node import app
from tests.hexhub.cli.commands import operated
from tests.hexhub.permission_matrix import admin_routes, routes
from tests.hexhub.permission_matrix.callers import Answer, Caller, Site, World
from tests.hexhub.permission_matrix.routes import Ask
from tests.support import members
from tests.support.polling import until

pytestmark = pytest.mark.asyncio(loop_scope="module")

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
class Asked:
    """A request of the matrix; `again`: the same route at its other address."""

    method: str
    pattern: str
    site: str
    expected: Ask
    again: bool

    def __str__(self) -> str:
        return f"{self.method} {self.pattern}"

    @property
    def path(self) -> str:
        """The address, with what is there for what stands in braces."""
        private = "{repository}" in self.pattern or "{organization}" in self.pattern
        name = "acme" if self.pattern.startswith("/orgs/") else "sec" if private else "pub"
        values = VALUES | {"name": name} | self.expected.path
        path = re.sub(r"\{(\w+)\*?\}", lambda found: values.get(found[1], "x"), self.pattern)
        return path + self.expected.query


def _table(route: Route) -> tuple[str, str, Mapping[str, Ask]]:
    """The part of the hub that answers a route, its name there, and what is expected there."""
    module = route.handler.__module__
    if route.allow.operator:
        path = route.pattern.removeprefix("/api/admin")
        return "admin", f"{route.method} {path}", admin_routes.ADMIN
    if module.startswith("hexhub.sites.api"):
        path = route.pattern.removeprefix("/api") or "/api"
        return "api", f"{route.method} {path}", routes.API
    if module.startswith(("hexhub.sites.repo", "hexhub.sites.git", "hexhub.sites.sources")):
        path = re.sub("^/repo/", "/", route.pattern)
        return "repository", f"{route.method} {path}", routes.REPOSITORY
    if module.startswith("hexhub.sites.hexdocs"):
        return "docs", f"{route.method} {route.pattern}", routes.DOCS
    if module.startswith("hexhub.sites.web"):
        return "pages", f"{route.method} {route.pattern}", routes.PAGES
    return "operation", f"{route.method} {route.pattern}", routes.OPERATION


def _shape(route: Route) -> str:
    """The pattern, whatever its parameters are called."""
    return re.sub(r"\{\w+\*?\}", "{}", route.pattern)


def _asked() -> Iterator[Asked]:
    """Every route with what is expected of it; KeyError for one of which nothing is."""
    seen = set()
    everything = app.router().routes
    sites = defaultdict(set)
    for route in everything:
        sites[route.method, _shape(route)].add(_table(route)[0])
    for route in everything:
        site, name, table = _table(route)
        again = (site, name) in seen
        if again and len(sites[route.method, _shape(route)]) > 1:
            continue  # at the root a page or the registry answers there
        seen.add((site, name))
        yield Asked(route.method, route.pattern, site, table[name], again)
        if site == "api" and name in routes.API_AGAIN:
            yield Asked(route.method, route.pattern, site, routes.API_AGAIN[name], again)


def _in_order() -> list[Asked]:
    """Pages last: wrong passwords are typed there, of which an address has few."""
    return sorted(_asked(), key=lambda asked: asked.site == "pages")


async def test_every_route_says_who_may_call_it_and_is_expected() -> None:
    expected = {
        (site, name)
        for site, table in (
            ("api", routes.API),
            ("admin", admin_routes.ADMIN),
            ("repository", routes.REPOSITORY),
            ("docs", routes.DOCS),
            ("operation", routes.OPERATION),
            ("pages", routes.PAGES),
        )
        for name in table
    }
    there = {_table(route)[:2] for route in app.router().routes}
    assert there - expected == set(), "routes of which the matrix does not know who may call them"
    assert expected - there == set(), "expectations of routes that are no more"
    assert all(route.allow.name for route in app.router().routes)


@asynccontextmanager
async def _here(folder: Path) -> AsyncIterator[World]:
    async with (
        operated(folder, rate_limits=LIMITS) as node,
        ClientSession(cookie_jar=DummyCookieJar()) as session,
    ):
        world = World(Site(session, [node.hub.url], node.data_dir))
        await world.build()
        yield world


@asynccontextmanager
async def _cluster(folder: Path, count: int, workers: int) -> AsyncIterator[World]:
    """Real nodes; with one of them it is alone."""
    started = members.start(
        folder,
        count,
        together=count > 1,
        RATE_LIMITS=LIMITS,
        WORKERS=str(workers),
        HEXHUB_README_PICTURES="false",
    )
    try:
        first = started.nodes[0]
        data_dir = Path(first.environment["DATA_DIR"])
        started.wait_until_healthy()
        until((data_dir / control_socket.NAME).exists, "the operator's socket")
        async with ClientSession(cookie_jar=DummyCookieJar()) as session:
            urls = [node.url for node in started]
            world = World(Site(session, urls, data_dir))
            await world.build()
            yield world
    finally:
        started.stop()
    assert not any("Traceback" in node.log_text() for node in started)


@pytest_asyncio.fixture(
    scope="module",
    loop_scope="module",
    params=[
        "here",
        pytest.param((1, 1), marks=pytest.mark.long, id="node"),
        pytest.param((1, 2), marks=pytest.mark.long, id="node-2-workers"),
        pytest.param((3, 1), marks=pytest.mark.long, id="cluster"),
        pytest.param((3, 2), marks=pytest.mark.long, id="cluster-2-workers"),
    ],
)
async def world(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[World]:
    """A hub with every caller; in the short run one in this process."""
    folder = tmp_path_factory.mktemp("matrix")
    made = _here(folder) if request.param == "here" else _cluster(folder, *request.param)
    async with made as found:
        yield found


@pytest.mark.release
async def test_each_caller_is_let_in_where_it_may_and_nowhere_else(
    world: World, request: pytest.FixtureRequest
) -> None:
    both_addresses = "[node]" in request.node.name
    differences: list[str] = []
    for asked in _in_order():
        if asked.again and not both_addresses:
            continue  # the same handler at another address
        callers = world.browsers if asked.site == "pages" else world.callers
        if asked.site == "admin":
            callers = [*callers, *(each for each in world.browsers if each.name == "operator")]
        if asked.site == "docs":
            callers = [*callers, *world.browsers]
        callers = [caller for caller in callers if asked.expected.tried_by(caller)]
        if asked.expected.again is None:
            found = await asyncio.gather(*(_difference(world, asked, each) for each in callers))
        else:  # what one has changed is put back before the next one asks
            found = [await _difference(world, asked, each) for each in callers]
        differences += filter(None, found)
    assert not differences, "\n".join(differences)


async def _difference(world: World, asked: Asked, caller: Caller) -> str | None:
    """Ask as this caller; what is not as it should be."""
    answer = await _request(world, asked, caller)
    assert answer.status < 500 or answer.status == 503, (asked, caller, answer)
    wanted = asked.expected.who(caller)
    if answer.status < 400 and wanted and asked.expected.again is not None:
        await asked.expected.again(world, caller)
    if _is_let_in(asked, answer, wanted=wanted) == wanted:
        return None
    may, got = "may" if wanted else "may not", f"{answer.status} {answer.location}".rstrip()
    return f"{asked}: {caller.name} {may}, and got {got}"


async def _request(world: World, asked: Asked, caller: Caller) -> Answer:
    expected = asked.expected
    if asked.site == "pages" and asked.method == "POST":
        return await world.site.send(asked.path, caller, expected.fields)
    value = {} if asked.method != "GET" and expected.value is None else expected.value
    if expected.data is not None:
        value = None
    return await world.site.ask(
        asked.method, asked.path, caller.headers, data=expected.data, value=value
    )


def _is_let_in(asked: Asked, answer: Answer, *, wanted: bool) -> bool:
    """Whether an answer is that of somebody who may call this."""
    if asked.site == "admin":
        return answer.status not in (401, 403)
    if answer.status in (302, 303):
        return "/login" not in answer.location
    if answer.status == 404 and not asked.expected.found:
        return wanted  # there is nothing for anybody
    if answer.status == 401 and asked.site == "pages":
        return True  # a wrong password, in a form that anybody may send
    return answer.status not in (401, 403, 404, 405)  # 405: the method is for nobody
