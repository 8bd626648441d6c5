"""A name that the upstream's complete list lacks is not sent to it."""

import asyncio
from urllib.parse import quote

import pytest

from tests.hexhub.mirror.release_checks import gate, open_world

PATHS = (
    "/packages/ledger",
    "/repo/packages/ledger",
    "/tarballs/ledger-1.0.0.tar",
    "/docs/ledger-1.0.0.tar.gz",
    "/docs/ledger/",
    "/api/packages/ledger",
    "/api/packages/ledger/releases/1.0.0",
)


@pytest.fixture
async def world(tmp_path):
    async with open_world(tmp_path) as world:
        world.upstream.publish("oak", "1.0.0")
        yield world


async def test_no_route_sends_the_name_and_all_share_the_list(world):
    mara = await (await world.start("hub")).hub.user("mara")
    responses = await asyncio.gather(*map(mara.get, PATHS * 5))
    assert {each.status for each in responses} == {404}
    assert await gate(mara, "ledger", "1.0.0") == {"unknown"}
    assert not [path for path in world.upstream.requests if "ledger" in path]
    assert world.upstream.requests["/names"] <= 2


async def test_a_new_upstream_package_installs_once_it_is_listed(world):
    nobody = (await world.start("hub")).hub.nobody
    assert (await nobody.get("/repo/packages/ledger")).status == 404
    world.upstream.publish("ledger", "1.0.0")
    await world.advance(seconds=11)
    assert (await nobody.get("/repo/tarballs/ledger-1.0.0.tar")).status == 200


async def test_a_package_installs_without_the_list(world):
    world.upstream.statuses["/names"] = 404
    assert (await (await world.start("hub")).hub.nobody.get("/packages/oak")).status == 200


@pytest.mark.parametrize(
    ("text", "is_sent"),
    [
        ("falcon_ledger", False),
        ("Falcon_*", False),
        ("falcon_ledger build_tool:mix", False),
        ("name:falcon_ledger", False),
        ("oak depends:hexpm:falcon_ledger", False),
        ("oa", True),
        ("name:hexpm/oak", True),
        ("depends:oak", True),
        ("description:ledger", True),
        ("json parser", True),
    ],
)
async def test_a_search_for_a_name_that_no_listed_package_contains_is_withheld(
    world, text, is_sent
):
    nobody = (await world.start("hub")).hub.nobody
    assert (await nobody.get(f"/api/packages?search={quote(text)}")).status == 200
    assert any(path.startswith("/api/packages") for path in world.upstream.requests) == is_sent
