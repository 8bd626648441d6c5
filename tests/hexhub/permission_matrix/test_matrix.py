"""The permission matrix holds on an in-process hub and on a real cluster."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import pytest_asyncio
from aiohttp import ClientSession, DummyCookieJar

from hexhub.node import app
from hexhub.runtime.local import control_socket
from tests.hexhub.permission_matrix import admin_routes, routes
from tests.hexhub.permission_matrix.callers import Caller, Site, World
from tests.hexhub.permission_matrix.requests import (
    LIMITS,
    MatrixRequest,
    all_requests,
    in_process,
    is_authorized,
    send_request,
    table_of,
)
from tests.support import members
from tests.support.polling import until

pytestmark = pytest.mark.asyncio(loop_scope="module")


async def test_every_route_declares_its_access_and_is_in_the_matrix() -> None:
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
    there = {table_of(route)[:2] for route in app.router().routes}
    assert there - expected == set(), "routes of which the matrix does not know who may call them"
    assert expected - there == set(), "expectations of routes that are no more"
    assert all(route.allow.name for route in app.router().routes)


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
        first.allow_public_packages()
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
    created = in_process(folder) if request.param == "here" else _cluster(folder, *request.param)
    async with created as found:
        yield found


@pytest.mark.release
async def test_each_caller_can_access_exactly_its_permitted_routes(
    world: World, request: pytest.FixtureRequest
) -> None:
    both_addresses = "[node]" in request.node.name
    differences: list[str] = []
    for matrix_request in all_requests():
        if matrix_request.again and not both_addresses:
            continue  # the same handler at another address
        callers = world.browsers if matrix_request.site == "pages" else world.callers
        if matrix_request.site == "admin":
            callers = [*callers, *(each for each in world.browsers if each.name == "operator")]
        if matrix_request.site == "docs":
            callers = [*callers, *world.browsers]
        callers = [caller for caller in callers if matrix_request.expected.tried_by(caller)]
        if matrix_request.expected.again is None:
            found = await asyncio.gather(
                *(_difference(world, matrix_request, each) for each in callers)
            )
        else:  # what one has changed is put back before the next one asks
            found = [await _difference(world, matrix_request, each) for each in callers]
        differences += filter(None, found)
    assert not differences, "\n".join(differences)


async def _difference(world: World, request: MatrixRequest, caller: Caller) -> str | None:
    """Ask as this caller; what is not as it should be."""
    response = await send_request(world, request, caller)
    assert response.status < 500 or response.status == 503, (request, caller, response)
    wanted = request.expected.who(caller)
    if response.status < 400 and wanted and request.expected.again is not None:
        await request.expected.again(world, caller)
    if is_authorized(request, response, wanted=wanted) == wanted:
        return None
    may, got = "may" if wanted else "may not", f"{response.status} {response.location}".rstrip()
    return f"{request}: {caller.name} {may}, and got {got}"
