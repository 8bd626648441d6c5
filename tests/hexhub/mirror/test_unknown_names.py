"""A name that the upstream's complete list lacks is not sent to it."""

import asyncio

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
